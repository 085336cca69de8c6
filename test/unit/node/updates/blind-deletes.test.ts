/** A delete without a context beside the exact updates of a plain key. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { readContext } from '../../../../src/kernel/index.js'
import type { Failure, WriteRequest, Written } from '../../../../src/node/1-base/api/requests.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { NO_ATTRIBUTES } from '../../../support/scripted/scripted-cluster.js'
import { KEY, STALE, said, world } from './world.js'

const DELETE = { kind: 'delete', value: new Uint8Array(0) } as const
/** Long enough for a read to ask another owner. */
const STEP_MS = 60

/** A request whose messages pass step by step: it begins, it reads, it writes. `slow` gets none of them in time. */
interface Racer {
  readonly host: SimHost
  readonly slow: SimHost
  readonly request: Partial<WriteRequest>
}

/** All ways to mix `left` steps of the first racer with `right` steps of the second. */
function orders(left: number, right: number): number[][] {
  if (left === 0 && right === 0) return [[]]
  const first = left > 0 ? orders(left - 1, right).map((rest) => [0, ...rest]) : []
  return [...first, ...(right > 0 ? orders(left, right - 1).map((rest) => [1, ...rest]) : [])]
}

/** Plays an update and a delete. `release` delivers the messages that are still held after both have answered. */
function race({ cluster }: ReturnType<typeof world>, racers: readonly [Racer, Racer], order: number[]) {
  const steps = [0, 0]
  const outcomes: (Written | Failure)[] = []
  let held: { isDue(): boolean; send(): void }[] = []
  cluster.filter((message, _from, to, send) => {
    if (message.type !== 'replicaRead' && message.type !== 'replicaWrite') return false
    const at = message.ballot === undefined ? 1 : 0
    const isDue = () => to !== racers[at].slow && steps[at]! > (message.type === 'replicaRead' ? 1 : 2)
    return !isDue() && held.push({ isDue, send }) > 0
  })
  for (const at of order) {
    const { host, request } = racers[at]!
    const write = {
      ...KEY,
      kind: 'put',
      value: Buffer.from('{"n":1}'),
      attributes: NO_ATTRIBUTES,
      context: undefined,
      operation: undefined,
      preferred: '',
      returnObject: false,
      wallMs: host.timeMs(),
      deadlineMs: host.clock.monotonicMs() + 5_000,
      ...request,
    } as const
    if (steps[at]!++ === 0)
      host.process!.enter('request', () => host.node!.write(write, (outcome) => (outcomes[at] = outcome)))
    const due = held.filter(({ isDue }) => isDue())
    held = held.filter((message) => !due.includes(message))
    for (const { send } of due) send()
    cluster.wait(STEP_MS)
  }
  cluster.until('answered', () => outcomes[0] !== undefined && outcomes[1] !== undefined)
  cluster.filter()
  const release = () => {
    for (const { send } of held) send()
    cluster.wait(STEP_MS)
  }
  return { outcomes: outcomes.map(said), release }
}

/** A world whose `first` owner coordinates the updates. */
function racing() {
  const it = world('plain', 3, { n: 0 }, { gcAfterMs: 3_600_000 })
  let first = it.a
  it.cluster.filter((message, from) => {
    if (message.type === 'replicaWrite') first = from
    return false
  })
  it.update(it.a, { n: 0 }, { w: 'all' })
  it.cluster.filter()
  const but = (host: SimHost) => it.cluster.hosts.filter((other) => other !== host)
  const shown = (host: SimHost, r: 1 | 2 | 'all' = 'all') => it.values(it.get(host, r).object)
  return { ...it, first, but, shown }
}

for (const start of ['a put', 'an update', 'siblings', 'its own first attempt'] as const)
  test(`a blind delete leaves nothing of a concurrent update after ${start}, in any order of their steps`, (t) => {
    const it = racing()
    const { cluster, first, but, get, put, update, shown } = it
    const { hosts } = cluster
    let [round, bothResolved] = [0, 0]
    // The update's other two owners are alike, so it is enough that one of them is slow.
    for (const host of hosts)
      for (const slow of but(host))
        for (const order of orders(3, 3)) {
          const name = `update-${round++}~`
          put(first, { n: 0 }, { kind: 'replace', w: 'all' })
          if (start === 'an update') update(first, { n: -1 }, { w: 'all' })
          if (start === 'siblings') put(host, { n: -1 }, { w: 'all' })
          const read = get(first, 'all')
          const isRepeat = start === 'its own first attempt'
          if (isRepeat) update(first, { n: 1 }, { name, read, w: 'all' })
          const request = {
            ifUnchanged: true,
            context: readContext(read.object!),
            operation: Buffer.from(name),
            ageMs: isRepeat ? 1 : undefined,
          }
          const updater = { host: hosts[round % 3]!, slow: but(first)[0]!, request }
          const { outcomes, release } = race(it, [updater, { host, slow, request: DELETE }], order)
          const what = `round ${round}: ${order.join('')} through ${host.name}`
          t.is(outcomes[1], 'ok', what)
          if (outcomes[0] === 'ok') bothResolved++
          t.deepEqual(shown(hosts[(round >> 2) % 3]!, 2), [], what)
          release()
          for (const owner of hosts) t.deepEqual(shown(owner, 1), [], what)
        }
    t.true(bothResolved > round / 4, `${bothResolved} of ${round}`)
  })

test('a delete with a context leaves the update that it has not seen', (t) => {
  const it = racing()
  const [host, slow] = it.but(it.first) as [SimHost, SimHost]
  const context = readContext(it.get(host, 'all').object!)
  const updater = { host, slow, request: { ifUnchanged: true, context } }
  const { outcomes, release } = race(
    it,
    [updater, { host, slow, request: { ...DELETE, context } }],
    [1, 0, 0, 0, 1, 1],
  )
  release()
  t.deepEqual([outcomes, it.shown(host)], [['ok', 'ok'], [{ n: 1 }]])
})

/** Only `a` has the tombstone of a delete, and is cut off. */
function withFailedDelete(more: Partial<WriteRequest> = {}) {
  const it = racing()
  const { cluster, a, b, c, put } = it
  cluster.filter(({ type }, from) => type === 'replicaWrite' && from === a)
  const deadlineMs = a.clock.monotonicMs() + 500
  const outcome = said(put(a, null, { ...DELETE, deadlineMs, ...more }))
  cluster.cut([a], [b, c])
  cluster.wait(5_000)
  cluster.filter()
  if (outcome === 'ok') throw new Error('the delete has reached another owner')
  return it
}

test('a late tombstone leaves a key that was created again, and its updates', (t) => {
  const { b, put, update, heal } = withFailedDelete()
  t.is(said(put(b, null, DELETE)), 'ok')
  t.deepEqual([update(b, { n: 1 }), update(b, { n: 2 })], ['ok', 'ok'])
  t.deepEqual(heal(), [{ n: 2 }])
})

test('a late tombstone leaves the updates of a later set', (t) => {
  const { b, put, update, heal } = withFailedDelete()
  t.deepEqual([said(put(b, { n: 1 }, { kind: 'replace' })), update(b, { n: 2 })], ['ok', 'ok'])
  t.deepEqual(heal(), [{ n: 2 }])
})

test('a late tombstone leaves an update that has merged a later put', (t) => {
  const { b, put, update, heal } = withFailedDelete()
  t.deepEqual([said(put(b, { n: 1 })), update(b, { n: 2 })], ['ok', 'ok'])
  t.deepEqual(heal(), [{ n: 2 }])
})

test('a late tombstone leaves an update that cannot have overlapped its delete', (t) => {
  const { cluster, b, update, heal } = withFailedDelete()
  cluster.wait(2 * limits.maxTimeoutMs)
  t.is(update(b, { n: 1 }), 'ok')
  t.deepEqual(heal(), [{ n: 1 }])
})

test('a tombstone takes over the roots that an earlier one has ended', (t) => {
  const { a, b, put, update, heal } = withFailedDelete()
  const { context } = put(b, { n: 5 }, { w: 1, key: Buffer.from('other') }) as Written
  t.is(said(put(a, null, { ...DELETE, context, w: 1 })), 'ok')
  t.deepEqual([update(b, { n: 1 }), update(b, { n: 2 })], ['ok', 'ok'])
  t.deepEqual(heal(), [])
})

test('an update is stale if a delete has ended the version that it has read', (t) => {
  const { b, get, update, heal } = withFailedDelete()
  t.is(update(b, { n: 1 }), 'ok')
  const read = get(b, 2)
  t.deepEqual(heal(), [])
  t.is(update(b, { n: 2 }, { read }), STALE)
})
