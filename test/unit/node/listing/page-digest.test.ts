/** Pages that other owners confirm by one digest: when that happens, and that it hides no difference. */
import test from 'ava'
import { decodeObject } from '../../../../src/kernel/index.js'
import type { Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Listed, ListRequest, WriteRequest } from '../../../../src/node/1-base/api/requests.js'
import { notedPlacer } from '../../../../src/node/6-features/listing/noted-placer.js'
import { pageDigest } from '../../../../src/protocol/coordinator/page-digest.js'
import { positionAt } from '../../../../src/protocol/indexes/query.js'
import { ALL_TERMS, equalTo, oneOf, termOf } from '../../../../src/protocol/indexes/terms.js'
import type { KeyState } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { objectOf } from '../../../support/model/objects.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const OPTIONS = { gcEveryMs: 0, exchangeEveryMs: 0, cacheBytes: 1 << 22, steadyMs: 0 }
const ALL = 'g/a=1 g/b=1 g/c=1'

/** It has the keys of `ALL`, and an index on their values. */
function filled(cluster = ScriptedCluster.formed(3, OPTIONS), bucket = BUCKET) {
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  let deaf: SimHost | undefined
  let mute: SimHost | undefined
  let answers: string[] = []
  cluster.filter((message, from, to) => {
    if (message.type !== 'keyPage')
      return (
        (to === deaf && /^(replica|hinted)Write$/.test(message.type)) || message.type === 'treeRootsFound'
      )
    if (from !== mute) answers.push(message.isSame ? 'same' : 'keys')
    return from === mute
  })
  /** `without` misses this write. */
  const write = (key: string, more: Partial<WriteRequest>, without?: SimHost) => {
    deaf = without
    const host = without === n1 ? n2 : n1
    cluster.write(host, 'put', key, without ? 'quorum' : 'all', { bucket, wallMs: host.timeMs(), ...more })
  }
  const set = (key: string, v: number, without?: SimHost, expiryMs = 0) =>
    write(key, { kind: 'replace', value: Buffer.from(`{"v":${v}}`), expiryMs }, without)
  const remove = (key: string, without?: SimHost) =>
    write(key, { kind: 'delete', value: Buffer.alloc(0) }, without)
  /** The entries, and how the other members have answered. */
  const list = (more: Partial<ListRequest> = {}, host = n1): [string, string] => {
    answers = []
    const prefix = Buffer.from(more.query ? '' : 'g/')
    const request = { bucket, prefix, after: undefined, limit: 5, values: true, ...more }
    const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
      node.list({ ...request, deadlineMs }, done),
    )
    if (page.status !== 'ok') return [page.code, answers.join()]
    const valueAt = (at: number) =>
      page.objects && JSON.parse(`${Buffer.from(decodeObject(page.objects[at]!).siblings[0]!.value)}`).v
    return [page.keys.map((key, at) => `${Buffer.from(key)}=${valueAt(at) ?? ''}`).join(' '), answers.join()]
  }
  /** As `list`, once the range is cached. */
  const again: typeof list = (more, host) => list(more, host) && list(more, host)
  cluster.ask<Recorded>(n1, (node, deadlineMs, done) =>
    node.changeIndex({ bucket, field: 'v', kind: 'create', deadlineMs }, done),
  )
  for (const key of ['g/a', 'g/b', 'g/c']) set(key, 1)
  cluster.wait(3_000)
  return { cluster, n1, n2, n3, set, remove, list, again, silence: (host: SimHost) => (mute = host) }
}

test('a cached page is confirmed by its digest, also a query and beside deleted and expired keys', (t) => {
  const { cluster, n1, set, remove, list, again } = filled()
  t.deepEqual(list(), [ALL, 'keys'])
  t.deepEqual(list(), [ALL, 'same'])
  t.deepEqual(list({ r: 'all' }), [ALL, 'same,same'])
  t.deepEqual(list({ values: false }), ['g/a= g/b= g/c=', 'same'])
  for (const terms of [equalTo(1), ALL_TERMS])
    t.deepEqual(again({ query: { field: 'v', ...terms } }), [ALL, 'same'])
  t.is(again({ query: { field: 'v', ...oneOf([1, 2]) } })[0], ALL)
  set('g/d', 2, undefined, n1.timeMs() + 2_000)
  remove('g/b')
  t.deepEqual(list(), ['g/a=1 g/c=1 g/d=2', 'same'])
  cluster.wait(3_000)
  t.deepEqual(list(), ['g/a=1 g/c=1', 'same'])
})

test('a page digest hides nothing that one owner has missed', (t) => {
  for (const outdated of [0, 2])
    for (const more of [{}, { query: { field: 'v', ...ALL_TERMS } }]) {
      const { cluster, n1, n2, set, remove, list, again } = filled()
      const without = cluster.hosts[outdated]!
      const request = { ...more, r: 'all' as const }
      const differs = (entries: string) => {
        const [shown, answers] = list(request)
        t.is(shown, entries)
        t.regex(answers, /keys/)
      }
      t.deepEqual(again(request), [ALL, 'same,same'])
      set('g/c', 2, without)
      differs('g/a=1 g/b=1 g/c=2')
      set('g/d', 3, without)
      differs('g/a=1 g/b=1 g/c=2 g/d=3')
      remove('g/a', without)
      differs('g/b=1 g/c=2 g/d=3')
      set('g/b', 1, without, n1.timeMs() + 500)
      cluster.wait(1_000)
      cluster.kill([n2])
      t.is(list(more)[0], 'g/c=2 g/d=3')
    }
})

test('an owner with a damaged row confirms no page, and takes none for its own', (t) => {
  for (const damaged of [0, 2]) {
    const { cluster, n1, again, list } = filled()
    const frail = cluster.hosts[damaged]!
    cluster.kill([frail])
    frail.disk.damaged.set(frail.disk.keys().find((key) => key[0] === 'd' && key.endsWith('g/b'))!, 'flip')
    cluster.start([frail])
    cluster.settle()
    if (frail !== n1) again({ r: 'one', limit: 1 })
    t.regex(list({ r: 'all' })[1], /keys/)
    for (let turn = 0; turn < 4; turn++) t.is(list()[0], ALL)
  }
})

test('a page begins again without a member that does not confirm it', (t) => {
  const { cluster, n2, list, again, silence } = filled()
  again()
  silence(n2)
  const beganMs = cluster.timeline.nowMs
  for (let turn = 0; turn < 4; turn++) t.deepEqual(list(), [ALL, 'same'])
  t.true(cluster.timeline.nowMs - beganMs < 1_000)
})

test('no page digest goes to a member of 0.11.0, or to anybody while partitions move', (t) => {
  const cluster = new ScriptedCluster(4, OPTIONS)
  cluster.optionsOf.set('n3', { speaks: { ...SPEAKS, wire: { min: 20, max: 20 } } })
  const members = cluster.hosts.slice(0, 3)
  cluster.start(members, members)
  cluster.settle(members)
  const { n1, set, list, again } = filled(cluster)
  t.deepEqual(again({ r: 'all' }), [ALL, 'keys,keys'])
  t.deepEqual([list()[1], list()[1]].sort(), ['keys', 'same'])
  cluster.start([cluster.hosts[3]!])
  cluster.until('moving', () => n1.node!.cluster().transfers > 0)
  cluster.wait(1_000)
  set('g/b', 2, n1)
  const [entries, answers] = again()
  t.is(entries, 'g/a=1 g/b=2 g/c=1')
  t.notRegex(answers, /same/)
})

test('on five nodes, the owners of a group confirm its pages to each other', (t) => {
  const { cluster, again } = filled(ScriptedCluster.formed(5, OPTIONS), Buffer.from('b@grouped'))
  const pages = cluster.hosts.map((host) => again({}, host))
  for (const [entries] of pages) t.is(entries, ALL)
  t.is(pages.filter(([, answers]) => answers === 'same').length, 3)
})

test('pageDigest differs with each key, flag and digest, with their order, and with the end', (t) => {
  const state = (key: string, fill: number, more: Partial<KeyState> = {}) => ({
    ...{ key: Buffer.from(key), live: true, digest: Buffer.alloc(16, fill) },
    ...more,
  })
  const lists = [
    [],
    [state('a', 1)],
    [state('a', 1), state('bc', 2)],
    [state('ab', 1), state('c', 2)],
    [state('a', 1), state('bd', 2)],
    [state('a', 2), state('bc', 1)],
    [state('bc', 2), state('a', 1)],
    ...[{ live: false }, { conflict: true }, { digest: Buffer.alloc(0) }].map((more) => [
      state('a', 1, more),
    ]),
  ]
  const digests = lists.flatMap((keys) => [true, false].map((done) => pageDigest({ keys, done }).join()))
  t.is(new Set(digests).size, digests.length)
})

test("a row's mark holds for one query and one entry only", (t) => {
  const [key, object] = [Buffer.from('k'), objectOf('x', { value: '{"v":1,"w":2}' })]
  let [mark, marks] = ['', 0]
  const note = {
    hasMark: (high: number, low: number) => mark === `${high} ${low}`,
    setMark: (high: number, low: number) => ([mark, marks] = [`${high} ${low}`, marks + 1]),
  }
  const at = (value: number) => positionAt(termOf(value), key)
  const placed = (field: string, terms: typeof ALL_TERMS, entry: number, visible = object) => {
    const sent = { key: at(entry), live: true, digest: key, object, note }
    return notedPlacer({ field, ...terms }, false)(key, visible, sent)
  }
  for (let turn = 0; turn < 2; turn++) t.deepEqual(placed('v', ALL_TERMS, 1), at(1))
  t.is(marks, 1)
  t.deepEqual(placed('v', ALL_TERMS, 5), at(1))
  t.deepEqual(placed('w', ALL_TERMS, 1), at(2))
  t.is(placed('v', oneOf([2, 3]), 1), undefined)
  t.deepEqual(placed('v', ALL_TERMS, 1, objectOf('x', { value: '{"v":7}' })), at(7))
})
