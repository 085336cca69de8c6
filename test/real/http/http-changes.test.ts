/** The HTTP routes that change the whole cluster, and plans for any change. */
import test from 'ava'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { TestServer } from '../../support/model/test-server.js'

let server: TestServer
test.before(async () => {
  server = await TestServer.start()
})
test.after.always(() => server.close())

function asked(): object {
  const { deadlineMs, ...request } = server.database.changes.at(-1)!
  const given = Object.entries(request).filter(([, value]) => value !== undefined)
  return { ...Object.fromEntries(given), hasDeadline: Number.isFinite(deadlineMs) }
}

test.serial('a split takes the number of partitions, or none; a change of N takes the number', async (t) => {
  const split = await server.post('/v1/cluster/split', '{"partitions":1024}')
  t.is(split.status, 200)
  t.deepEqual(split.json, { recorded: true, moving: 0, q: 256, n: 3 })
  t.deepEqual(asked(), { kind: 'split', partitions: 1024, hasDeadline: true })
  t.is((await server.post('/v1/cluster/split', '{}')).status, 200)
  t.deepEqual(asked(), { kind: 'split', hasDeadline: true })
  t.is((await server.post('/v1/cluster/copies', '{"copies":5}')).status, 200)
  t.deepEqual(asked(), { kind: 'copies', copies: 5, hasDeadline: true })
})

test.serial('a change of a member names it, and says what is to be', async (t) => {
  for (const [kind, body] of [
    ['leave', { member: 'n1', force: false, oneCopy: false, cancel: true }],
    ['remove', { member: 'n1', force: true, loseData: true }],
    ['replace', { member: 'n1', by: 'n9', force: false, loseData: false }],
    ['weight', { member: 'n1', weight: 2.5, force: true }],
    ['zone', { member: 'n1', zone: '', force: true }],
  ] as const) {
    t.is((await server.post(`/v1/cluster/${kind}`, JSON.stringify(body))).status, 200, kind)
    t.deepEqual(asked(), { kind, ...body, hasDeadline: true })
  }
})

test.serial('whatever changes the cluster or a bucket refuses pages of other origins', async (t) => {
  // Routes that always need a token would fail before the Origin check.
  const routes = ROUTES.filter(
    ({ method, path, needs }) =>
      ['POST', 'PUT', 'DELETE'].includes(method) && !path.includes('{key}') && needs !== 'operator',
  )
  t.true(routes.length > 8)
  const { length } = server.database.changes
  for (const { method, path } of routes) {
    const target = path.replace('{bucket}', 'b')
    for (const origin of ['https://evil.example', 'null', 'http://127.0.0.1.evil.example']) {
      // As a form of any page may send it.
      const headers = { origin, 'content-type': 'text/plain' }
      const { status, json } = await server.send(method, target, { body: '{"member":"n1"}', headers })
      t.is(status, 403, `${method} ${target}`)
      t.is(json.error.code, 'FORBIDDEN')
    }
  }
  t.is(server.database.changes.length, length)
  const own = { origin: `http://127.0.0.1:${server.port}` }
  const leave = { body: '{"member":"n1"}', headers: own }
  t.is((await server.send('POST', '/v1/cluster/leave', leave)).status, 200)
})

for (const [path, body, about] of [
  ['leave', '[]', /JSON object, like {"member":"n2"}/],
  ['leave', '{}', /member is the name or the id/],
  ['leave', '{"member":""}', /member is the name or the id/],
  ['leave', '{"member":"n1","weight":2}', /leave takes no "weight"/],
  ['leave', '{"member":"n1","__proto__":{}}', /leave takes no "__proto__"/],
  ['replace', '{"member":"n1"}', /by is the name of the new machine/],
  ['replace', '{"member":"n1","by":"a b"}', /by is the name of the new machine/],
  ['weight', '{"member":"n1","weight":"2"}', /weight is a number from/],
  ['weight', '{"member":"n1","weight":0}', /weight is a number from/],
  ['zone', `{"member":"n1","zone":"${'é'.repeat(40)}"}`, /zone is a text of at most 64 bytes/],
  ['zone', '{"member":"n1","zone":"a\\nb"}', /without control characters/],
  ['leave', '{"member":"n1","basis":""}', /basis is the 16 hex digits/],
  ['split', '', /JSON object/],
  ['split', '{"partitions":"8"}', /partitions is a whole number/],
  ['split', '{"partitions":1.5}', /partitions is a whole number/],
  ['split', '{"copies":3}', /not "copies"/],
  ['copies', '{}', /copies is the replication factor N/],
  ['copies', '{"copies":null}', /copies is a whole number/],
] as const)
  test(`${path} does not take ${body === '' ? 'an empty body' : body}`, async (t) => {
    const { status, json } = await server.post(`/v1/cluster/${path}`, body)
    t.is(status, 400)
    t.regex(json.error.message, about)
  })

test.serial(
  'a plan says what would move, in partitions and bytes, and how the members would be loaded',
  async (t) => {
    const { status, json } = await server.get('/v1/cluster/plan?change=join&member=n%204&weight=2.5&zone=a')
    t.is(status, 200)
    t.deepEqual(server.database.plans.at(-1), { kind: 'join', member: 'n 4', weight: 2.5, zone: 'a' })
    t.deepEqual(json, {
      change: 'join',
      basis: '0123456789abcdef',
      q: { before: 256, after: 256 },
      n: { before: 3, after: 3 },
      moving: 0,
      moves: [
        { from: 'n1', to: 'n2', partitions: 3, bytes: 3_500_000 },
        { from: 'n1', to: null, partitions: 2, bytes: null },
      ],
      movedPartitions: 3,
      movedBytes: 3_500_000,
      bytesKnownOf: 256,
      members: [
        {
          name: 'n1',
          before: { partitions: 256, due: 256 },
          after: { partitions: 253, due: 128 },
          receivesBytes: null,
          roomBytes: null,
        },
        {
          name: 'n2',
          before: null,
          after: { partitions: 3, due: 128 },
          receivesBytes: 3_600_000,
          roomBytes: 9e9,
        },
      ],
    })
    for (const [query, wanted] of [
      ['change=replace&member=n1&by=n9', { kind: 'replace', member: 'n1', by: 'n9' }],
      ['change=zone&member=n1&zone=rack+b%2B', { kind: 'zone', member: 'n1', zone: 'rack b+' }],
      ['change=zone&member=n1&zone=', { kind: 'zone', member: 'n1', zone: '' }],
      ['change=split', { kind: 'split' }],
      ['change=split&partitions=64', { kind: 'split', partitions: 64 }],
      ['change=copies&copies=5', { kind: 'copies', copies: 5 }],
    ] as const) {
      t.is((await server.get(`/v1/cluster/plan?${query}`)).status, 200, query)
      t.deepEqual(server.database.plans.at(-1), wanted)
    }
    t.is((await server.head('/v1/cluster/plan?change=split')).status, 200)
  },
)

for (const [query, about] of [
  ['', /change must be one of/],
  ['change=burn', /change/],
  ['change=join', /needs the parameter member/],
  ['change=join&member=', /member is the name/],
  ['change=replace&member=n1', /needs the parameter by/],
  ['change=leave&member=n1&weight=2', /leave takes no parameter weight/],
  ['change=weight&member=n1&weight=heavy', /weight is a number/],
  ['change=weight&member=n1&weight=', /weight is a number/],
  ['change=copies&copies=16', /copies/],
  ['change=leave&member=n1', /The last member cannot leave or be removed/],
  ['change=leave&member=n1&colour=red', /colour/],
] as const)
  test(`no plan for ${query === '' ? 'nothing' : query}`, async (t) => {
    const { status, json } = await server.get(`/v1/cluster/plan?${query}`)
    t.is(status, 400)
    t.regex(json.error.message, about)
  })
