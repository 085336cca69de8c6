/** Last uses and expiry warnings of API tokens, on the scripted cluster. */
import test from 'ava'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { idOf, type TokenRecord } from '../../../../src/protocol/tokens/tokens.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

const monitorOf = ({ node }: SimHost) => (node as RotundaNode).tokenMonitor!

function setUp(size: number) {
  const cluster = ScriptedCluster.formed(size)
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const nowMs = Math.floor(n1.clock.wallMs())
  const change = (kind: 'add' | 'revoke', record: TokenRecord) => {
    cluster.ask(n1, (node, deadlineMs, done) => node.changeToken({ kind, record, deadlineMs }, done))
    return record
  }
  const add = (name: string, ageMs = 0, leftMs = DAY_MS) => {
    const hash = Buffer.from(name).toString('hex').padEnd(64, '0')
    return change('add', {
      hash,
      name,
      madeMs: nowMs - ageMs,
      endsMs: nowMs + leftMs,
      revoked: false,
      grants: [],
    })
  }
  /** n1 hears of a use at another member. */
  const hear = (token: TokenRecord, agoMs: number) =>
    monitorOf(n1).lastUses.handlers.tokensUsed!('', {
      type: 'tokensUsed',
      id: 0,
      uses: [{ id: idOf(token), atMs: nowMs - agoMs }],
    })
  return { cluster, n1, n2, n3, hourMs: nowMs - (nowMs % HOUR_MS), change, add, hear }
}

test('the last use of a token outlives its node, a crash of all, and a network partition', (t) => {
  const { cluster, n1, n2, n3, hourMs, add } = setUp(3)
  const [shop, idle] = [add('shop'), add('idle')]
  cluster.cut([n3], [n1, n2])
  monitorOf(n1).lastUses.mark(shop)
  cluster.wait(10_000)
  t.deepEqual(
    [monitorOf(n3).lastUses.hourOf(shop), monitorOf(n3).lastUses.unheard],
    [undefined, ['n1', 'n2']],
  )
  cluster.kill(cluster.hosts)
  cluster.cut([n3], [n1, n2], false)
  cluster.start([n2, n3])
  cluster.wait(5_000)
  const { lastUses } = monitorOf(n3)
  t.deepEqual([lastUses.hourOf(shop), lastUses.hourOf(idle), lastUses.unheard], [hourMs, undefined, ['n1']])
})

test('a token costs one write for each hour in which it is used', (t) => {
  const { cluster, n1, add, hear } = setUp(1)
  const shop = add('shop')
  hear(shop, HOUR_MS)
  cluster.wait(5_000)
  const commits = () => (n1.node as RotundaNode).measurements().get('storage_commits_total')!
  const before = commits()
  for (let use = 0; use < 50; use++, cluster.wait(300)) monitorOf(n1).lastUses.mark(shop)
  t.is(commits() - before, 1)
})

test('a use by a clock far ahead hides no real one', (t) => {
  const { n1, hourMs, add, hear } = setUp(1)
  const shop = add('shop')
  const shown = [-DAY_MS, HOUR_MS, -DAY_MS, DAY_MS].map((agoMs) => {
    hear(shop, agoMs)
    return monitorOf(n1).lastUses.hourOf(shop)
  })
  t.deepEqual(shown, [undefined, ...Array(3).fill(hourMs - HOUR_MS)])
})

test('only a token in use is reported before its expiry, until it is revoked', (t) => {
  const { cluster, n1, change, add, hear } = setUp(1)
  // In days: its age, the time left, and the time since its last use.
  const cases = {
    monthly: [300, 13, 30],
    early: [300, 15, 0],
    dropped: [300, 1, 50],
    short: [7, 2, 0],
    young: [1, 2, 0],
    once: [7, 1, 7],
  } as const
  for (const [name, [age, left, idle]] of Object.entries(cases))
    hear(add(name, age * DAY_MS, left * DAY_MS), idle * DAY_MS)
  add('unused', 300 * DAY_MS)
  cluster.wait(5_000)
  t.like(cluster.linesOf('condition-began').at(-1)?.fields, {
    condition: 'token-expiring',
    detail: 'short, monthly',
  })
  for (const token of monitorOf(n1).expiring) change('revoke', token)
  t.deepEqual(monitorOf(n1).report().expiring, [])
})

test('an expired token is reported while clients send it, also days later', (t) => {
  const { cluster, n1, add } = setUp(1)
  const monitor = monitorOf(n1)
  for (const hash of [add('old', 9 * DAY_MS, -3 * DAY_MS).hash, add('valid').hash, 'unknown'])
    monitor.refused(hash)
  monitor.servedWithoutToken('wrapped', '10.0.0.1')
  t.like(monitor.report(), { expiring: [{ name: 'old', isRefused: true }], mistakes: [{ from: '10.0.0.1' }] })
  t.is(monitor.counts.expired, 1)
  cluster.wait(70_000)
  t.deepEqual(monitor.report(), { expiring: [], mistakes: [] })
})
