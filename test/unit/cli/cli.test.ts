/** The commands that ask a node, each as a real process, against a plain HTTP server that answers as a node would. */
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../support/processes/run.js'
import { scratchFolder } from '../../support/scratch.js'
import { errorBody, isOneLine, json, node, ofNode } from './answering-server.js'

const directory = scratchFolder()

const everyByte = Buffer.from(Array.from({ length: 256 }, (_, index) => index))

test('get prints the bytes of the value and nothing else', async (t) => {
  const { url, asked } = await node({ status: 200, body: everyByte, headers: { 'Rotunda-Context': 'token' } })
  const ended = await rotunda(['get', 'carts', 'ali/ce ü', '--url', url, '--r', 'one', '--timeout', '700'])
  t.deepEqual([ended.code, ended.stderr], [0, ''])
  t.deepEqual(ended.stdout, everyByte)
  t.is(asked[0]!.url, '/v1/kv/carts/ali%2Fce%20%C3%BC?r=one&timeout=700')
  const shown = await rotunda(['get', 'carts', 'alice', '--show-context'], { env: { ROTUNDA_URL: url } })
  t.deepEqual(shown.stdout, everyByte)
  t.is(shown.stderr, 'context: token\n')
})

test('keys that URL parsers swallow go in base64url', async (t) => {
  const { url, asked } = await node({ status: 200, headers: ofNode, body: 'x' })
  await rotunda(['get', '..', '.', '--url', url])
  t.is(asked[0]!.url, '/v1/kv64/Li4/Lg')
})

test('the path of the URL stays before that of the key', async (t) => {
  const { url, asked } = await node({ status: 200, headers: ofNode, body: 'x' })
  await rotunda(['get', 'b', 'k', '--url', `${url}/rotunda/`])
  t.is(asked[0]!.url, '/rotunda/v1/kv/b/k')
})

test('get of nothing: one line, exit code 1', async (t) => {
  const headers = { ...json, Vary: 'Accept' }
  const { url } = await node({ status: 404, headers, body: errorBody('NOT_FOUND') })
  isOneLine(
    t,
    await rotunda(['get', 'b', 'k', '--url', url]),
    1,
    /nothing is stored at b\/k; "rotunda list b"/,
  )
  isOneLine(t, await rotunda(['get', 'b', 'k\n\u001b[31m', '--url', url]), 1, /b\/k\\n\\u001b/)
})

test('get of several versions prints none, and says how to see them', async (t) => {
  const versions = {
    bucket: 'b',
    key: 'k',
    context: 'token',
    versions: [{ value: 'YQ==' }, { value: 'Yg==' }],
  }
  const { url, asked } = await node({ status: 300, headers: json, body: JSON.stringify(versions) })
  isOneLine(
    t,
    await rotunda(['get', 'b', 'k', '--url', url]),
    1,
    /b\/k has 2 siblings.*--versions.*--context/,
  )
  const every = await rotunda(['get', 'b', 'k', '--url', url, '--versions'])
  t.deepEqual(JSON.parse(every.stdout.toString()), versions)
  t.is(every.code, 0)
  t.is(asked[1]!.url, '/v1/kv/b/k?versions=true')
  t.is(asked[1]!.headers.accept, 'application/json')
})

test('put sends the argument, a file, or standard input, byte for byte', async (t) => {
  const { url, asked } = await node({ status: 204, headers: { 'Rotunda-Context': 'token' } })
  const file = join(directory, 'value')
  writeFileSync(file, everyByte)
  const to = ['put', 'b', 'k', '--url', url]
  for (const ended of [
    await rotunda([...to, 'grüße']),
    await rotunda([...to, '--file', file]),
    await rotunda(to, { input: everyByte }),
    await rotunda([...to, '']),
  ]) {
    t.deepEqual([ended.code, ended.stdout.toString(), ended.stderr], [0, '', ''])
  }
  const puts = asked.filter(({ method }) => method !== 'HEAD')
  t.deepEqual(
    puts.map(({ body }) => body),
    [Buffer.from('grüße'), everyByte, everyByte, Buffer.alloc(0)],
  )
  t.deepEqual(
    puts.map(({ headers }) => headers['content-length']),
    ['7', '256', '256', '0'],
  )
})

test('put sends what the write is to know, and prints the context when asked', async (t) => {
  const { url, asked } = await node({ status: 204, headers: { 'Rotunda-Context': 'token' } })
  const flags =
    '--context=seen --content-type=text/plain --meta=colour=red --meta=size=5 --operation=op-1 --w=all'
  const plain = await rotunda(['put', 'b', 'k', 'v', '--url', url, '--show-context', ...flags.split(' ')])
  t.is(plain.stdout.toString(), 'token\n')
  const { headers, method } = asked[0]!
  t.is(method, 'PUT')
  t.like(headers, {
    'rotunda-context': 'seen',
    'content-type': 'text/plain',
    'rotunda-meta-colour': 'red',
    'rotunda-meta-size': '5',
    'rotunda-operation': 'op-1',
  })
  t.is(asked[0]!.url, '/v1/kv/b/k?w=all')
  const forPrograms = await rotunda(['put', 'b', 'k', 'v', '--url', url, '--json'])
  t.deepEqual(JSON.parse(forPrograms.stdout.toString()), { context: 'token' })
})

test('leave sends --one-copy only if it is given', async (t) => {
  const { url, asked } = await node({ status: 200, headers: json, body: '{"recorded":true,"moving":0}' })
  for (const flags of [[], ['--one-copy']]) await rotunda(['leave', 'n2', '--url', url, ...flags])
  t.deepEqual(
    asked.filter(({ method }) => method === 'POST').map(({ body }) => `${body}`),
    ['{"member":"n2"}', '{"member":"n2","oneCopy":true}'],
  )
})

test('delete asks for it, with and without context', async (t) => {
  const { url, asked } = await node({ status: 204, headers: { 'Rotunda-Context': 'token' } })
  t.is((await rotunda(['delete', 'b', 'k', '--url', url])).code, 0)
  t.is((await rotunda(['delete', 'b', 'k', '--url', url, '--context', 'seen'])).code, 0)
  t.deepEqual(
    asked.map(({ method, headers }) => [method, headers['rotunda-context']]),
    [
      ['HEAD', undefined],
      ['DELETE', undefined],
      ['DELETE', 'seen'],
    ],
  )
})

const speaks = { wire: [20, 20], storage: [1, 1] }
const cluster = {
  clusterId: 'c', self: 'b', n: 3, r: 2, w: 2, q: 4, ringDigest: 'd', pendingHints: 0, tombstones: 2, transfers: 0,
  versions: { wire: 20, storage: 1 }, refused: [], reapingStoppedBy: [{ id: 'a', name: 'n1', reason: 'away' }],
  members: [
    { id: 'a', name: 'n1', address: '127.0.0.1:7400', peerAddress: '127.0.0.1:7500', zone: 'east', weight: 1, status: 'member', liveness: 'down', incomplete: false, speaks },
    { id: 'b', name: 'longer-name', address: '127.0.0.1:7401', peerAddress: '127.0.0.1:7501', zone: 'west', weight: 2.5, status: 'member', liveness: 'self', incomplete: true, speaks },
  ],
} // biome-ignore format: one row a member
const ring = { q: 4, n: 3, ringDigest: 'd', members: cluster.members, partitions: [[0, 1], [0, 1], [1], [1, 0]] } // biome-ignore format: one row

test('status and ring: aligned tables, or the JSON as it came', async (t) => {
  const { url } = await node((path) => ({
    status: 200,
    headers: json,
    body: JSON.stringify(path.endsWith('/ring') ? ring : cluster),
  }))
  const status = await rotunda(['status', '--url', url])
  t.is(
    status.stdout.toString(),
    [
      '2 members as longer-name sees them; N 3, R 2, W 2, 4 partitions, wire 20, storage 1',
      'Copies of each key: 0 to 1 in east, 1 in west',
      '2 tombstones; tombstone GC waits for n1 (unreachable)',
      '',
      'NAME         ADDRESS         ZONE  WEIGHT  STATUS  LIVENESS        PARTITIONS',
      'longer-name  127.0.0.1:7401  west     2.5  member  up, rebuilding           4',
      'n1           127.0.0.1:7400  east       1  member  down                     3',
      '',
    ].join('\n'),
  )
  const table = await rotunda(['ring', '--url', url])
  t.is(
    table.stdout.toString(),
    [
      '4 partitions on 2 members, owners in order; ring d',
      '',
      'longer-name  (1)',
      '  2',
      'longer-name n1  (1)',
      '  3',
      'n1 longer-name  (2)',
      '  0–1',
      '',
    ].join('\n'),
  )
  t.deepEqual(JSON.parse((await rotunda(['status', '--url', url, '--json'])).stdout.toString()), cluster)
  t.deepEqual(JSON.parse((await rotunda(['ring', '--url', url, '--json'])).stdout.toString()), ring)
})

test('a plan in words, and the request that it is; changes of the cluster', async (t) => {
  const share = (partitions: number, due: number) => ({ partitions, due })
  const plan = {
    change: 'join',
    q: { before: 64, after: 64 },
    n: { before: 2, after: 2 },
    moving: 0,
    moves: [
      { from: 'n1', to: 'n3', partitions: 21, bytes: 2_100_400 },
      { from: 'longer-name', to: 'n3', partitions: 22, bytes: null },
    ],
    movedPartitions: 43,
    movedBytes: 4_301_000,
    bytesKnownOf: 64,
    members: [
      {
        name: 'longer-name',
        receivesBytes: 0,
        roomBytes: 9e9,
        before: share(64, 64),
        after: share(42, 42.667),
      },
      { name: 'n3', before: null, after: share(43, 42.667) },
    ],
  }
  const seen: string[] = []
  const { url } = await node((path) => {
    seen.push(path)
    const isPlan = path.includes('/plan')
    const body = isPlan ? plan : { recorded: true, moving: isPlan ? 0 : 3, q: 128, n: 5 }
    return { status: 200, headers: json, body: JSON.stringify(body) }
  })
  const shown = await rotunda(['ring', 'plan', 'join', 'n3', '--weight', '2', '--url', url])
  t.is(
    shown.stdout.toString(),
    [
      '43 copies of partitions would move: about 4.30 MB, estimated from the 64 partitions that the asked node holds.',
      '',
      'FROM         TO  PARTITIONS  BYTES, ABOUT',
      'n1           n3          21  2.10 MB',
      'longer-name  n3          22  unknown',
      '',
      'NAME         PARTITIONS NOW  TARGET NOW  THEN  TARGET THEN  RECEIVES  ROOM',
      'longer-name              64          64    42         42.7  0 B       9.00 GB',
      'n3                        0           0    43         42.7  unknown   unknown',
      'BYTES is what is sent. RECEIVES is the disk space that it takes, with keys and after compression.',
      '',
      'The fullest member holds 1.000 of its target now, 1.008 then.',
      '',
    ].join('\n'),
  )
  const asJson = await rotunda(['ring', 'plan', 'zone', 'n 1', 'a/b', '--json', '--url', url])
  t.deepEqual(JSON.parse(asJson.stdout.toString()), plan)
  const split = await rotunda(['ring', 'split', '--url', url])
  t.is(
    split.stdout.toString(),
    'There are 128 partitions. 3 partitions are moving to other owners; "rotunda status" shows the progress.\n',
  )
  const copies = await rotunda(['ring', 'copies', '5', '--url', url])
  t.regex(copies.stdout.toString(), /^The replication factor N is 5\. 3 partitions are/)
  t.deepEqual(seen, [
    '/v1/cluster/plan?change=join&weight=2&member=n3',
    '/v1/cluster/plan?change=zone&member=n+1&zone=a%2Fb',
    '/v1/cluster/split',
    '/v1/cluster/plan?change=copies&copies=5',
    '/v1/cluster/copies',
  ])
  for (const [args, about] of [
    [['copies', 'many'], /COPIES must be a whole number/],
    [['plan', 'burn', 'n1'], /CHANGE is one of/],
    [['plan', 'weight', 'n1'], /takes member and weight/],
    [['plan', 'split', 'n1'], /takes nothing more/],
  ] as const) {
    const { code, stderr } = await rotunda(['ring', ...args, '--url', url])
    t.is(code, 2)
    t.regex(stderr, about)
  }
})

for (const command of ['remove n3', 'replace n3 n4', 'ring copies 1'])
  test(`${command} changes nothing if the node cannot plan it`, async (t) => {
    const { url, asked } = await node({ status: 503, headers: json, body: errorBody('OVERLOADED') })
    isOneLine(t, await rotunda([...command.split(' '), '--url', url]), 1, /OVERLOADED/)
    t.deepEqual([...new Set(asked.map(({ method }) => method))], ['GET'])
  })

test("a node's refusal is one line with its numbers and what to do next", async (t) => {
  const { url } = await node({
    status: 503,
    headers: json,
    body: errorBody('QUORUM_UNMET', { needed: 2, got: 1, n: 3 }),
  })
  const about =
    /QUORUM_UNMET: A sentence \(needed 2, got 1, n 3\); see which nodes are up with "rotunda status"/
  isOneLine(t, await rotunda(['put', 'b', 'k', 'v', '--url', url]), 1, about)
  isOneLine(t, await rotunda(['get', 'b', 'k', '--url', url]), 1, about)
})

test('what the node calls a bad argument is one: exit code 2', async (t) => {
  const { url } = await node({ status: 400, headers: json, body: errorBody('BAD_CONTEXT') })
  isOneLine(t, await rotunda(['put', 'b', 'k', 'v', '--context', 'x', '--url', url]), 2, /BAD_CONTEXT/)
})

test('unusable arguments: one line, exit code 2', async (t) => {
  isOneLine(t, await rotunda([]), 2, /name a command: dev, start/)
  isOneLine(t, await rotunda(['strat']), 2, /unknown command "strat"; the nearest known one is start/)
  isOneLine(t, await rotunda(['frobnicate']), 2, /unknown command "frobnicate"/)
  isOneLine(t, await rotunda(['rm', 'b', 'k']), 2, /unknown command "rm"; the nearest known one is delete/)
  isOneLine(
    t,
    await rotunda(['--json', 'status']),
    2,
    /the command goes before its flags: rotunda COMMAND --json/,
  )
  isOneLine(t, await rotunda(['ring', 'spilt']), 2, /unknown command "ring spilt"; .* ring split/)
  isOneLine(t, await rotunda(['put', 'b', 'k', 'v', '–json']), 2, /"–json" begins with a dash/)
  isOneLine(t, await rotunda(['put', 'b', 'k', 'v', '--file', 'x']), 2, /not from both/)
  isOneLine(t, await rotunda(['put', 'b', 'k', 'v', '--replace', '--context', 'x']), 2, /not both/)
  isOneLine(t, await rotunda(['start']), 2, /needs --name/)
  isOneLine(t, await rotunda(['status', '--url', 'ftp://x']), 2, /--url wants a node's URL/)
})

test('a file that cannot be read: one line, exit code 1', async (t) => {
  isOneLine(
    t,
    await rotunda(['put', 'b', 'k', '--file', join(directory, 'absent')]),
    1,
    /absent does not exist$/m,
  )
})

test('help and version are answers, not errors', async (t) => {
  for (const args of [['--help'], ['help'], ['get', '--help'], ['start', '-h']]) {
    const ended = await rotunda(args)
    t.deepEqual([ended.code, ended.stderr], [0, ''])
    t.regex(ended.stdout.toString(), /Usage: rotunda/)
  }
  t.regex((await rotunda(['--version'])).stdout.toString(), /^\d+\.\d+\.\d+\n$/)
})

test('a reader that closes early is no fault', async (t) => {
  const { url } = await node({ status: 200, headers: ofNode, body: Buffer.alloc(4 * 1024 * 1024, 'x') })
  const child = spawn(process.execPath, [LAUNCHER, 'get', 'b', 'k', '--url', url], {
    env: cleanEnvironment(),
  })
  child.stdout.once('data', () => child.stdout.destroy())
  let complaint = ''
  child.stderr.on('data', (part: Buffer) => {
    complaint += part.toString()
  })
  const code = await new Promise((resolve) => child.once('exit', resolve))
  t.deepEqual([code, complaint], [0, ''])
})

test('clusters are remembered for this user alone, with no secret', async (t) => {
  const { url, asked } = await node({ status: 200, headers: ofNode, body: 'x' })
  const home = mkdtempSync(join(directory, 'home-'))
  const env = { XDG_CONFIG_HOME: home, APPDATA: home }
  writeFileSync(join(directory, 'token'), 'rotunda_secret', { mode: 0o600 })
  const run = (line: string) => rotunda(line.split(' '), { env })
  const added = await run(`cluster add prod --url ${url} --token-file ${join(directory, 'token')}`)
  t.deepEqual([added.code, added.stderr], [0, ''])
  const path = join(home, 'rotunda', 'clusters.json')
  t.false(readFileSync(path, 'utf8').includes('rotunda_secret'))
  if (process.platform !== 'win32') t.is(statSync(path).mode & 0o777, 0o600)
  t.is((await run('get b k --cluster prod')).stdout.toString(), 'x')
  t.is(asked[0]!.headers.authorization, 'Bearer rotunda_secret')
  t.is((await run('cluster use prod')).code, 0)
  t.is((await run('get b k')).stdout.toString(), 'x')
  const ofOther = { ...env, ROTUNDA_URL: 'http://127.0.0.1:1', ROTUNDA_TOKEN: 'rotunda_other' }
  isOneLine(t, await rotunda(['clear', 'b'], { env: ofOther }), 2, /name different clusters/)
  await rotunda(['get', 'b', 'k', '--url', url], { env: ofOther })
  t.deepEqual([asked.length, asked[2]!.headers.authorization], [3, undefined])
  t.regex((await run('cluster list')).stdout.toString(), /^NAME .*\nprod +http:.* in use\n$/)
  t.is((await run('cluster remove prod')).code, 0)
  t.deepEqual(JSON.parse((await run('cluster list --json')).stdout.toString()), [])
  isOneLine(t, await run('cluster use prod'), 2, /no cluster is called "prod" here/)
  isOneLine(t, await run(`cluster add prod --url http://a:b@127.0.0.1:1`), 2, /has a password in it/)
  isOneLine(t, await run('cluster'), 2, /cluster needs a subcommand: cluster add, /)
})
