/** `rotunda import` and `export` against a real node: entries survive the round trip, and failures are reported. */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http, kv } from '../../../support/processes/http.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'

async function world(t: Parameters<typeof ProcessCluster.start>[0], ...flags: string[]) {
  const { nodes, directory } = await ProcessCluster.start(t, {
    nodes: 1,
    flags: ['--engine', 'memory', ...flags],
  })
  const { url } = nodes[0]!
  const run = (command: string, input = '') => rotunda([...command.split(' '), '--url', url], { input })
  return { url, directory, run }
}

test.serial('lines go in, and come out in the order of their keys', async (t) => {
  const { url, run } = await world(t)
  const lines = [
    '{"key":"a","value":"x","meta":{"colour":"red"},"expiresAt":null}',
    '{"key":"b","versions":[{"value":{"two":2.0},"expiresAt":null},{"value":"1","expiresAt":null}]}',
    ...Array.from(
      { length: 2_500 },
      (_, index) => `{"key":"k${String(index).padStart(4, '0')}","value":${index},"expiresAt":null}`,
    ),
    '{"key64":"_w","value64":"AP8=","expiresAt":null}',
  ]
  const text = `${lines.join('\n')}\n`
  // The second import replaces the stored values, including siblings.
  for (let times = 0; times < 2; times++) {
    const stored = await run('import b -', lines.toReversed().join('\r\n'))
    t.deepEqual([stored.code, stored.stderr], [0, ''])
    t.regex(stored.stdout.toString(), /^Stored 2,503 keys/)
  }
  const exported = await run('export b -')
  t.deepEqual([exported.code, exported.stderr, exported.stdout.toString()], [0, '', text])
  t.is((await http('GET', kv(url, 'b', 'a'))).headers['rotunda-meta-colour'], 'red')
  const some = await run('export b - --prefix k249')
  t.is(some.stdout.toString().split('\n').length - 1, 10)
})

test.serial('of two lines with one key the last one is there, alone', async (t) => {
  const { run } = await world(t)
  const input = Array.from({ length: 50 }, (_, index) => `{"key":"a","value":${index}}`).join('\n')
  t.is((await run('import b -', input)).code, 0)
  t.is((await run('export b -')).stdout.toString(), '{"key":"a","value":49,"expiresAt":null}\n')
})

test.serial('what was not stored is named by its line, and the others are', async (t) => {
  const { run } = await world(t)
  const large = 'x'.repeat(1024 * 1024 + 1)
  const input = `{"key":"a","value":"1"}\n{"key":5}\n\n{"key":"b","value":"${large}"}\n{"key":"c","value":"3"}`
  const ended = await run('import b - --json', input)
  t.is(ended.code, 1)
  t.regex(
    ended.stderr,
    /^rotunda: line 2: .*\nrotunda: line 4: The value has 1048577 bytes.*\n.*--value-bytes\n$/,
  )
  t.like(JSON.parse(ended.stdout.toString()), { stored: 2, notStored: 2 })
  t.is((await run('export b -')).stdout.toString().split('\n').length - 1, 2)
})

test.serial('a directory goes in, and comes out as it was', async (t) => {
  const { url, directory, run } = await world(t)
  const [from, to] = [join(directory, 'from'), join(directory, 'to')]
  mkdirSync(join(from, 'css'), { recursive: true })
  writeFileSync(join(from, 'index.html'), '<p>ä')
  writeFileSync(join(from, 'css', 'page.css'), '')
  writeFileSync(join(from, 'latin.txt'), Buffer.of(0xe4))
  t.is((await run(`import site ${from} --under v2/`)).code, 0)
  const page = await http('GET', kv(url, 'site', 'v2/index.html'))
  t.is(page.headers['content-type'], 'text/html; charset=utf-8')
  t.is(
    (await http('GET', kv(url, 'site', 'v2/latin.txt'))).headers['content-type'],
    'application/octet-stream',
  )
  await http('PUT', kv(url, 'site', '../up'), { body: 'x' })
  const ended = await run(`export site ${to}/`)
  t.is(ended.code, 1)
  t.regex(ended.stderr, /^rotunda: \.\.\/up: it is not a valid file name.*\n$/)
  t.deepEqual(readdirSync(to, { recursive: true }).map(String).sort(), [
    'v2',
    ...['css', join('css', 'page.css'), 'index.html', 'latin.txt'].map((name) => join('v2', name)),
  ])
  t.is(readFileSync(join(to, 'v2', 'index.html'), 'utf8'), '<p>ä')
})

test.serial('an expiry is set, extended, shown, exported and imported', async (t) => {
  const { url, directory, run } = await world(t)
  const expiry = async (bucket: string, key = 'a') =>
    String((await http('GET', kv(url, bucket, key))).headers['rotunda-expires'])
  await run('put b a x --ttl 30m')
  const [version] = JSON.parse((await run('get b a --json')).stdout.toString()).versions
  t.is(Date.parse(version.expiresAt) - Date.parse(version.writtenAt), 30 * 60_000)
  const { expiresAt } = JSON.parse((await run('touch b a --ttl 1.5d --json')).stdout.toString())
  t.is(Math.round((Date.parse(expiresAt) - Date.now()) / 3_600_000), 36)
  t.true((await run('explain b a')).stdout.includes(`, expires ${expiresAt.slice(0, 10)}`))

  const line = (await run('export b -')).stdout.toString()
  t.deepEqual(JSON.parse(line), { key: 'a', value: 'x', expiresAt })
  const others =
    '{"key":"old","value":"x","expiresAt":"2020-01-01"}\n{"key":"odd","value":"x","expiresAt":60}'
  const imported = await run('import c -', line + others)
  t.regex(imported.stderr, /line 3: its expiresAt wants a day .*\nrotunda: 1 key had expired already/)
  t.is(await expiry('c'), expiresAt)
  t.like(await run('touch c old --ttl 1h'), {
    code: 1,
    stderr: 'rotunda: nothing is stored at c/old, or it has expired\n',
  })
  for (const unusable of ['touch b a', 'touch b a --ttl none', 'put b a x --ttl 0', 'put b a x --ttl 1M'])
    t.is((await run(unusable)).code, 2, unusable)

  const older = await run('import c - --json', '{"key":"a","value":"old","expiresAt":"2020-01-01"}')
  t.like(JSON.parse(`${older.stdout}`), { stored: 0, expired: 1, notStored: 0 })
  t.is(await expiry('c'), expiresAt)

  const [table, files] = [join(directory, 'd.csv'), join(directory, 'files/')]
  await run(
    'import d -',
    `{"key":"a","value":{"n":1},"expiresAt":"${expiresAt}"}\n{"key":"b","value":{"n":2}}`,
  )
  t.like(await run(`export d ${table}`), { code: 0, stderr: '' })
  await http('PUT', `${url}/v1/buckets/saved`, { body: '{"ttlSeconds":3600}' })
  await run(`import untouched ${table} --key-field key`)
  // As a spreadsheet saves it, with a new row.
  await run('import saved - --key-field key', `${readFileSync(table, 'utf8').replaceAll('"', '')}c,3,\r\n`)
  t.is(`${(await run('export untouched -')).stdout}`, `${(await run('export d -')).stdout}`)
  t.deepEqual([await expiry('saved'), await expiry('saved', 'b')], [expiresAt, 'undefined'])
  t.regex(await expiry('saved', 'c'), /^2/)
  const toFiles = await run(`export d ${files}`)
  t.deepEqual([toFiles.code, readdirSync(files)], [1, ['b']])
  t.regex(toFiles.stderr, /a: it expires.*--drop-expiry/)
  t.deepEqual(
    [(await run(`export d ${files} --drop-expiry`)).code, readdirSync(files).sort()],
    [0, ['a', 'b']],
  )

  // Only a permanent key, of a bucket with a time to live.
  await run('put saved b {"n":2} --content-type application/json --ttl none')
  await run(`export saved ${table} --prefix b`)
  t.like(await run(`import saved ${table} --key-field key`), { code: 0, stderr: '' })
  t.is(await expiry('saved', 'b'), 'undefined')
  const permanent = await run(`export saved ${files} --prefix b`)
  t.is(permanent.code, 1)
  t.regex(permanent.stderr, /b: it never expires.*--drop-expiry/)
  await run(`export saved ${table} --prefix b --drop-expiry`)
  for (const from of [`${table} --key-field key`, `${files} --prefix b`])
    t.regex((await run(`import saved ${from}`)).stderr, /1 key without expiresAt got the ttlSeconds of saved/)
})

test.serial('commands for plain keys are refused where only atomic keys are', async (t) => {
  const { url, directory, run } = await world(t)
  const file = join(directory, 'b.ndjson')
  const line = '{"key":"k","value":1}'
  writeFileSync(file, line)
  await run('atomic create b k 1')
  const writes = ['put b k 2', 'change b k {"set":{"n":1}}', `import b ${file}`]
  for (const command of [...writes, 'delete b k', 'clear b', `export b ${file}`]) {
    const { code, stderr } = await run(command)
    t.is(code, 1, command)
    t.regex(stderr, /^rotunda: .*(--atomic|rotunda atomic).*--plain.*\n$/, command)
  }
  t.deepEqual([(await http('GET', kv(url, 'b', 'k'))).status, readFileSync(file, 'utf8')], [404, line])
  t.is((await run('put b k 2 --plain')).code, 0)
  t.is((await run(`import b ${file}`)).code, 0)
  const deleted = await run('delete b k')
  t.deepEqual([deleted.code, /the atomic key b\/k is still there/.test(deleted.stderr)], [0, true])
  t.is((await run('clear b --plain')).code, 0)
})

test.serial('the lines of an older export come in, and the import says what they cannot tell', async (t) => {
  const { url, run } = await world(t)
  await http('PUT', `${url}/v1/buckets/b`, { body: '{"ttlSeconds":3600,"sloppy":false}' })
  const { code, stderr } = await run(
    'import b -',
    '{"key":"a","versions":[{"value":"closed"},{"value":"open"}]}',
  )
  t.is(code, 0)
  t.regex(
    stderr,
    /^rotunda: 1 key without expiresAt got the ttlSeconds of b.*curl -X PUT -d '{"r":null,"w":null,"sloppy":false,"resolve":null,"ttlSeconds":null}'.*\n.*before 0\.7\.0.*\n$/,
  )
  const exported = await run('export b -')
  t.regex(`${exported.stdout}`, /"closed","expiresAt":"2.*"open","expiresAt":"2/)
  t.regex(exported.stderr, /-d '{"r":null,"w":null,"sloppy":false,"resolve":null,"ttlSeconds":3600}'/)
})

test.serial('a copy names the tokens that do not reach it', async (t) => {
  const { url, directory, run } = await world(t, '--require-auth=false')
  const create = async (name: string, scope: string) =>
    `${(await run(`token create ${name} --scope ${scope} --secret-file ${join(directory, 'secret')}`)).stdout}`.trim()
  const [admin, shop] = await Promise.all([create('root', 'admin'), create('shop', 'read:b,write=b')])
  const said = async (token: string, command: string) =>
    (await rotunda([...command.split(' '), '--url', url], { env: { ROTUNDA_TOKEN: token } })).stderr
  await run('put b a x')
  await run(`backup ${join(directory, 'backup')}`)
  t.regex(
    await said(admin, 'export b -'),
    /^rotunda: the token shop may not reach.* --scope read=NEW,write=NEW\n$/,
  )
  t.regex(await said(shop, 'export b -'), /^rotunda: tokens for b may not reach.*rotunda token create.*\n$/)
  t.regex(
    await said(admin, `restore ${join(directory, 'backup')} --bucket b --into b@grouped`),
    /^rotunda: the token shop does not reach b@grouped.* --scope write=b@grouped\n$/,
  )
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

onPosix('the folder of an export of DynamoDB is refused with the command that imports it', async (t) => {
  const { url, directory, run } = await world(t)
  const data = join(directory, 'AWSDynamoDB', '0169', 'data')
  mkdirSync(data, { recursive: true })
  writeFileSync(join(data, '..', 'manifest-files.json'), '{}')
  for (const id of 'ab')
    writeFileSync(join(data, `${id}.json.gz`), gzipSync(`{"Item":{"id":{"S":"${id}"}}}\n`))
  const { code, stderr } = await run(
    `import b ${join(directory, 'AWSDynamoDB')} --key-field id --dialect dynamodb`,
  )
  t.is(code, 2)
  const command = /find .*/
    .exec(stderr)![0]
    .replace('rotunda import BUCKET', `"${process.execPath}" "${LAUNCHER}" import --url ${url} b`)
    .replace(/NAME$/, 'id')
  t.is(spawnSync('sh', ['-c', command], { env: cleanEnvironment() }).status, 0)
  t.is(`${(await run('list b')).stdout}`, 'a\nb\n')
})

onPosix('an export that does not fit says so in one line, and leaves no part of a file', async (t) => {
  const { url, directory, run } = await world(t)
  const value64 = randomBytes(100_000).toString('base64')
  await run('import b -', [...'abcdefgh'].map((key) => JSON.stringify({ key, value64 })).join('\n'))
  const cwd = join(directory, 'exports')
  mkdirSync(cwd)
  // With one key the only write is cut short, and no later one fails.
  for (const to of ['b.gz', 'b.gz --prefix a', 'b.ndjson', './', '- --prefix a >../redirected']) {
    // The limit acts like a full disk, and needs no root.
    const command = `ulimit -f 8; "${process.execPath}" "${LAUNCHER}" export --url ${url} b ${to}`
    const { status, stderr } = spawnSync('sh', ['-c', command], {
      cwd,
      env: cleanEnvironment(),
      encoding: 'utf8',
    })
    t.is(status, 1, to)
    t.regex(stderr, /^rotunda: (b\.\w+|.*exports.a|standard output) would be larger than .*\n$/, to)
    t.deepEqual(readdirSync(cwd), [], to)
  }
})

test.serial('records of a table work as documents, and come out as CSV without formulas', async (t) => {
  const { directory, run } = await world(t)
  const table = 'id;note;n\na;=1+1;-1,5\nb;"x, ""y""";9007199254740993\na;again;1\n'
  const { code, stderr } = await run('import b - --key-field id --numbers n', table)
  t.is(code, 1)
  t.regex(
    stderr,
    /^.*--types n:text\nrotunda: line 4: its key "a" is also that of line 2\n.*--key-field.*\n$/,
  )
  await run('change b a', '{"increment":{"n":1},"add":{"@tags":["new"]}}')
  const file = join(directory, 'b.CSV')
  t.is((await run(`export b ${file} --reverse`)).code, 0)
  t.deepEqual(readFileSync(file, 'utf8').split('\r\n'), [
    `\ufeffkey,"id","note","n","'@tags"`,
    'b,b,"x, ""y""",9007199254740993,',
    `a,a,'=1+1,-0.5,"[""new""]"`,
    '',
  ])
  t.like(await run(`import copy ${file} --key-field key`), { code: 0, stderr: '' })
  const valueIn = async (bucket: string) => JSON.parse((await run(`get ${bucket} a`)).stdout.toString())
  t.deepEqual(await valueIn('copy'), await valueIn('b'))
  t.regex((await run(`export b ${join(directory, 'b.xlsx')}`)).stderr, /writes no \.xlsx files.*\.csv/)
  t.false(readdirSync(directory).includes('b.xlsx'))
})

test.serial(
  '--atomic imports, exports and clears atomic keys, and commands without it point to them',
  async (t) => {
    const { directory, run } = await world(t)
    const lines = `{"key":"a","value":{"n":1},"expiresAt":null}\n{"key":"b","value":"x","expiresAt":"${new Date(Date.now() + 86_400_000).toISOString()}"}\n`
    t.like(await run('import b - --atomic', lines), { code: 0, stderr: '' })
    for (const command of ['get b a', 'delete b a', 'list b', 'clear b', 'export b -'])
      t.regex((await run(command)).stderr, /atomic key/, command)
    t.is((await run('export b - --atomic')).stdout.toString(), lines)
    const backup = join(directory, 'backup')
    await run(`backup ${backup}`)
    t.is((await run('clear b --atomic')).stdout.toString(), 'Deleted 2 keys of b.\n')
    t.is((await run(`export b --atomic --from ${backup}`)).stdout.toString(), lines)
  },
)
