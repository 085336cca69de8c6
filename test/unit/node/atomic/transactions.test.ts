/** Transactions on whole nodes: what other calls do beside a hold, and who ends the holds of a dead coordinator. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ABSENT, ANY, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import type { TransactionPart } from '../../../../src/common/values/transaction.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { decodeRegister } from '../../../../src/protocol/atomic/register.js'
import { decodeRecord, isRecordRowKey } from '../../../../src/protocol/transactions/record.js'
import type { Message } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

// biome-ignore lint/suspicious/noExplicitAny: each test knows which member of the union it gets
type Any = any

const key = (name: string) => ({ bucket: BUCKET, key: Buffer.from(name) })
const content = (text: string | undefined, ttlMs = 0) => ({
  value: text === undefined ? undefined : Buffer.from(text),
  attributes: NO_ATTRIBUTES,
  ttlMs,
})
const set = (name: string, text: string | undefined, expects = ANY) => ({
  ...key(name),
  expects,
  write: content(text),
})
const put = (text: string, ttlMs = 0) =>
  ({ kind: 'put', expects: ANY, name: undefined, ...content(text, ttlMs) }) as AtomicOperation
const BOTH = [set('y', 'new'), set('x', 'new')]

class Stage {
  readonly cluster: ScriptedCluster
  readonly first: SimHost
  readonly other: SimHost
  timeoutMs = 5_000

  constructor(options: Partial<NodeOptions> = {}) {
    this.cluster = ScriptedCluster.formed(3, options)
    ;[this.other, , this.first] = this.cluster.hosts as [SimHost, SimHost, SimHost]
    for (const name of 'xy') this.call(name, put('old'))
  }

  /** The array gets the outcome. */
  begin(parts: TransactionPart[], name?: string, host = this.first, more = {}): Any[] {
    const outcomes: Any[] = []
    const request = {
      parts,
      operation: name === undefined ? undefined : Buffer.from(name),
      caller: '',
      ...more,
    }
    host.process!.enter('request', () =>
      host.node!.transaction({ ...request, deadlineMs: host.clock.monotonicMs() + this.timeoutMs }, (one) =>
        outcomes.push(one),
      ),
    )
    return outcomes
  }

  run(...given: Parameters<Stage['begin']>): Any {
    const outcomes = this.begin(...given)
    this.cluster.until('answered', () => outcomes.length > 0)
    return outcomes[0]
  }

  call(name: string, operation: AtomicOperation): Any {
    return this.cluster.ask(this.other, (node, deadlineMs, done) =>
      node.atomic({ ...key(name), operation, deadlineMs }, done),
    )
  }

  get(name: string): string | undefined {
    const read = this.call(name, { kind: 'get' })
    return read.status === 'ok' ? read.current?.value.toString() : read.code
  }

  /** A listing ends no hold. */
  listed(): string {
    const range = {
      bucket: atomicBucket(BUCKET),
      prefix: Buffer.of(),
      after: undefined,
      limit: 10,
      values: true,
    }
    const { objects }: Any = this.cluster.ask(this.other, (node, deadlineMs, done) =>
      node.list({ ...range, deadlineMs }, done),
    )
    return objects.map((object: Uint8Array) => decodeRegister(object).state!.value!.toString()).join()
  }

  /** Kills the coordinator as it sends its commit, which then is lost or chosen. */
  dieAtCommit(parts: TransactionPart[], isChosen: boolean, name = 'dies'): void {
    let hasSent = false
    this.cluster.filter((message, from) => {
      if (from !== this.first) return false
      const commits = isCommit(message)
      hasSent ||= commits
      return hasSent && !(commits && isChosen)
    })
    this.begin(parts, name)
    this.cluster.until('sent', () => hasSent)
    this.cluster.wait(50)
    this.cluster.kill([this.first])
    this.cluster.filter()
  }

  get recoveries(): number {
    const running = this.cluster.hosts.flatMap(({ node }) => (node as RotundaNode)?.supervisor.running ?? [])
    return running.reduce((sum, { parts }) => sum + parts.transactions.counts.recoveries, 0)
  }
}

function isCommit(message: Message): boolean {
  if ((message.type !== 'atomicAsk' && message.type !== 'forwardAtomic') || !isRecordRowKey(message.rowKey))
    return false
  const value =
    'object' in message ? decodeRegister(message.object).state?.value : (message.operation as Any).value
  return value !== undefined && decodeRecord(value).state === 'committed'
}

test('a transaction writes all its keys or none, and a repeat gets the first answer', (t) => {
  const stage = new Stage()
  const { version } = stage.call('x', { kind: 'get' }).current
  const stale = [set('y', 'no'), set('x', 'no', version - 1), { ...key('z'), expects: ABSENT }]
  for (const host of [stage.first, stage.other])
    t.like(stage.run(stale, 'stale', host), { result: 'refused', failed: [1] })
  t.is(stage.listed(), 'old,old')

  const parts = [set('y', undefined), { ...key('z'), expects: ABSENT }, set('x', 'new', version)]
  const committed = stage.run(parts, 'fresh')
  t.is(stage.listed(), 'new')
  t.is(committed.written[1], undefined)
  t.is(committed.written[2].version, stage.call('x', { kind: 'get' }).current.version)
  stage.call('x', put('later'))
  t.deepEqual(stage.run(parts, 'fresh', stage.other), committed)
  t.is(stage.get('x'), 'later')
  t.is(stage.run(BOTH, 'fresh').code, 'OPERATION_REUSED')
  t.is(
    stage.run(BOTH, 'fresh', stage.first, { ageMs: limits.transactionRepeatMs + 1 }).code,
    'REPEAT_TOO_LATE',
  )
  t.is(stage.run(BOTH, 'fresh', stage.first, { caller: 'ann' }).result, 'committed')
})

test('transactions that share keys in any order wait for each other, and all commit', (t) => {
  const stage = new Stage()
  const all = Array.from({ length: 30 }, (_, at) => {
    const parts = [...'xyz'].filter((_, place) => place !== at % 4).map((name) => set(name, `${at}`))
    return stage.begin(
      [...parts, { ...key('price'), expects: ABSENT }],
      `t${at}`,
      stage.cluster.hosts[at % 3],
    )
  })
  const snapshot = stage.run([...'yx'].map((name) => ({ ...key(name), expects: ANY, reads: true })))
  stage.cluster.until('answered', () => all.every(({ length }) => length > 0))
  t.deepEqual(new Set(all.map(([one]) => one.result ?? one.code)), new Set(['committed']))
  t.is(snapshot.values.length, 2)
  t.is(stage.recoveries, 0)
})

test('a transaction takes 100 keys and 1 MiB through any node', (t) => {
  const stage = new Stage()
  const parts = Array.from({ length: limits.transactionKeys }, (_, at) => set(`k${at}`, 'v'.repeat(10_485)))
  const outcomes = stage.cluster.hosts.map((host) => stage.run(parts, 'large', host))
  t.is(outcomes[0].written.length, limits.transactionKeys)
  t.deepEqual(outcomes, [outcomes[0], outcomes[0], outcomes[0]])
})

for (const [isChosen, value] of [
  [false, 'old'],
  [true, 'new'],
] as const) {
  const fate = isChosen ? 'after its commit' : 'before its commit'

  test(`calls go on within a second if a coordinator dies ${fate}`, (t) => {
    const stage = new Stage()
    stage.dieAtCommit(BOTH, isChosen)
    const { nowMs } = stage.cluster.timeline
    t.deepEqual(
      [
        stage.get('x'),
        stage
          .call('y', { kind: 'delete', expects: ANY, name: undefined, takes: true })
          .removed.value.toString(),
      ],
      [value, value],
    )
    t.true(stage.cluster.timeline.nowMs - nowMs < 1_000)
    const repeat = stage.run(BOTH, 'dies', stage.other)
    t.is(repeat.result ?? repeat.code, isChosen ? 'committed' : 'TRANSACTION_CONFLICT')
    t.is(stage.get('y'), undefined)
  })

  for (const restarts of [false, true])
    test(`the sweeper ends a transaction whose coordinator dies ${fate}${restarts ? ', after a restart of all' : ''}`, (t) => {
      const stage = new Stage()
      stage.dieAtCommit(BOTH, isChosen)
      t.is(stage.listed(), 'old,old')
      if (restarts) {
        const others = stage.cluster.hosts.filter((host) => host !== stage.first)
        stage.cluster.kill(others)
        stage.cluster.start(others)
      }
      stage.cluster.until('recovered', () => stage.recoveries > 0, restarts ? 20_000 : 8_000)
      stage.cluster.wait(100)
      t.is(stage.listed(), `${value},${value}`)
    })
}

test('one scan finds more open records than the sweeper can note', (t) => {
  const { openTransactions } = limits
  using _ = { [Symbol.dispose]: () => void Object.assign(limits, { openTransactions }) }
  Object.assign(limits, { openTransactions: 0 })
  const stage = new Stage()
  stage.dieAtCommit(BOTH, true)
  stage.cluster.start([stage.first])
  stage.cluster.wait(3_000)
  stage.dieAtCommit([set('v', 'new'), set('w', 'new')], true, 'dies too')
  Object.assign(limits, { openTransactions: 1 })
  const others = stage.cluster.hosts.filter((host) => host !== stage.first)
  stage.cluster.kill(others)
  stage.cluster.start(others)
  stage.cluster.until('both are recovered', () => stage.recoveries > 1, 60_000)
  stage.cluster.wait(100)
  t.is(stage.listed(), 'new,new,new,new')
})

test('a transaction whose time runs out at any step is whole or gone at once', (t) => {
  const stage = new Stage()
  const told = new Set<string>()
  stage.run([set('x', 'first'), set('y', 'first')])
  for (stage.timeoutMs = 2; stage.timeoutMs < 60; stage.timeoutMs += 2) {
    const { result, written } = stage.run([...'xy'].map((name) => set(name, `${stage.timeoutMs}`)))
    stage.cluster.wait(200)
    const [x, y] = stage.listed().split(',')
    t.deepEqual([x, y], [stage.get('x'), x])
    told.add(result ?? `${written} ${x === `${stage.timeoutMs}`}`)
  }
  t.true(told.has('committed') && told.has('maybe true'), [...told].join())
})

test('GC and expiry wait for the holds of a committed transaction', (t) => {
  const stage = new Stage({ expiryGraceMs: 100 })
  stage.call('x', put('old', 300))
  stage.call('y', { kind: 'delete', expects: ANY, name: undefined })
  stage.dieAtCommit(BOTH, true)
  stage.cluster.start([stage.first])
  stage.cluster.wait(15_000)
  t.is(stage.listed(), 'new,new')
})

test('a get passes the hold of a transaction that only reads its key, and a write does not', (t) => {
  const stage = new Stage()
  const { version } = stage.call('x', { kind: 'get' }).current
  stage.dieAtCommit([{ ...key('x'), expects: version }, set('y', 'new')], false)
  t.deepEqual([stage.get('x'), stage.recoveries], ['old', 0])
  t.is(stage.call('x', put('later')).result, 'written')
  stage.cluster.wait(100)
  t.is(stage.recoveries, 1)
})

test('transactions are refused while a member runs 0.11.0', (t) => {
  const stage = new Stage()
  const old = stage.cluster.hosts[1]!
  const restart = (options: Partial<NodeOptions>) => {
    stage.cluster.kill([old])
    stage.cluster.optionsOf.set(old.name, options)
    stage.cluster.start([old])
    stage.cluster.settle()
    stage.cluster.wait(2_000)
  }
  restart({ speaks: { ...SPEAKS, wire: { min: 20, max: 20 } } })
  t.regex(stage.run(BOTH).message, /all members run 0\.12\.0/)
  t.is(stage.listed(), 'old,old')
  restart({})
  t.is(stage.run(BOTH).result, 'committed')
})
