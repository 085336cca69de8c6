/** Updates, removals and deletes whose read no longer holds when they reach their node. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { readContext } from '../../../../src/kernel/index.js'
import type { Failure, Written } from '../../../../src/node/1-base/api/requests.js'
import type { Change, JsonObject } from '../../../../src/protocol/documents/change.js'
import { decodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import { DocumentReplica, exchange, START_MS } from '../../../support/model/document-replica.js'
import { storedObject } from '../../../support/model/stored-documents.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const USER = { email: 'a@example.com', plan: 'free', tags: ['new', 'trial'] }
const VISIT = { increment: { visits: 1 } }
const REFUSED = { code: 'DOCUMENT_CHANGED' } as const
const CUT_OFF = { isInformed: false }
const EXPIRY_MS = START_MS + 500

/** A user on two replicas, and the updates of a client that has read it. */
function user(expiryMs?: number) {
  const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
  a.write([{ change: { set: USER }, expiryMs }])
  exchange(a, b)
  const read = { seen: a.shown[0]!.seen!, ...(expiryMs && { expiresAt: new Date(expiryMs).toISOString() }) }
  const updateTo = (to: JsonObject): Change => ({ update: { from: USER, to, ...read } })
  return { a, b, updateTo, upgrade: updateTo({ ...USER, plan: 'pro' }) }
}

test('an update is refused after a delete, also by a node that is cut off', (t) => {
  for (const isInformed of [true, false]) {
    const { a, upgrade } = user()
    a.delete()
    t.like(a.write([{ change: upgrade }], { isInformed }), [REFUSED])
    t.is(a.json, undefined)
  }
})

test('an update adds no fragment to what has begun since the delete, or beside it', (t) => {
  for (const order of ['after', 'beside', 'in one write']) {
    const { a, b, upgrade } = user()
    a.delete()
    if (order !== 'in one write') (order === 'after' ? a : b).change(VISIT)
    exchange(a, b)
    const changes = order === 'in one write' ? [VISIT, upgrade] : [upgrade]
    t.like(a.write(changes.map((change) => ({ change }))).at(-1), REFUSED, order)
    t.deepEqual(a.json, { visits: 1 })
  }
})

test('an update is refused after tombstone GC, but not where the first change may be on its way', (t) => {
  const { upgrade } = user()
  const [early, late, cutOff] = ['c', 'd', 'e'].map((name) => new DocumentReplica(name))
  late!.nowMs = cutOff!.nowMs = START_MS + limits.gcAfterMs + 1
  t.is(early!.change(upgrade), undefined)
  t.like(late!.change(upgrade), REFUSED)
  t.deepEqual(cutOff!.write([{ change: upgrade }], CUT_OFF), [undefined])
})

test('an update is not refused for a delete before its read, nor for other writes since', (t) => {
  const writes = [
    () => {},
    (replica: DocumentReplica) => replica.change({ replaceAll: { name: 'A' } }),
    (replica: DocumentReplica) => replica.put('{"name":"A"}'),
    (replica: DocumentReplica) => replica.touch(START_MS + 10 * limits.gcAfterMs),
  ]
  for (const write of writes) {
    const { a, b } = user(START_MS + 5 * limits.gcAfterMs)
    a.delete()
    b.change(VISIT)
    exchange(a, b)
    const seen = a.shown[0]!.seen!
    a.nowMs += 2 * limits.gcAfterMs
    write(a)
    t.is(a.change({ update: { from: {}, to: { plan: 'pro' }, seen } }), undefined)
    t.like(a.json, { plan: 'pro' })
  }
})

test('the read of a node of 0.3.0, which names no beginning, also shows the delete', (t) => {
  const { a } = user()
  const seen = a.shown[0]!.seen!.replace(/\.\w+$/, '')
  t.is(a.change({ update: { from: {}, to: { name: 'A' }, seen } }), undefined)
  a.delete()
  t.like(a.change({ update: { from: {}, to: { plan: 'pro' }, seen } }), REFUSED)
})

test('an update that only removes succeeds after a delete, and writes nothing', (t) => {
  const { a, updateTo } = user()
  a.delete()
  const { row } = a
  t.is(a.change(updateTo({ email: USER.email, tags: ['new'] })), undefined)
  t.is(a.row, row)
})

test('an update of an expired document leaves it missing, and is refused if it names a new expiry', (t) => {
  const { a, upgrade } = user(EXPIRY_MS)
  a.nowMs = EXPIRY_MS + 1
  t.is(a.change(upgrade), undefined)
  t.like(a.write([{ change: upgrade, expiryMs: 0 }]), [REFUSED])
  t.is(a.json, undefined)
})

test('a removal creates no document, whether that is deleted, expired or unknown', (t) => {
  const [deleted, expired, unknown] = [user().a, user(EXPIRY_MS).a, new DocumentReplica('c')]
  deleted.delete()
  expired.nowMs = EXPIRY_MS + 1
  const removals = [
    { set: { plan: null } },
    { set: { a: { b: null } } },
    { remove: { tags: ['new'] }, add: {} },
  ]
  for (const replica of [deleted, expired, unknown]) {
    for (const change of removals) t.is(replica.change(change), undefined)
    t.is(replica.json, undefined)
    replica.write([{ change: VISIT }, { change: { set: { visits: null } } }])
    t.deepEqual(replica.json, {})
  }
})

test('a delete is refused if a change has replaced one of the versions that it read', (t) => {
  const { a, b } = user()
  for (const side of [a, b]) side.change(VISIT)
  a.merge(b.object)
  const context = readContext(a.object)
  b.change(VISIT)
  a.merge(b.object)
  t.like(a.delete({ context }), REFUSED)
  t.like(a.json, { visits: 3 })
})

test('a delete with a context is refused after the first change of a put, and not after another put', (t) => {
  for (const isChanged of [true, false]) {
    const replica = new DocumentReplica('a')
    replica.put('{"n":1}')
    const context = readContext(replica.object)
    if (isChanged) replica.change(VISIT)
    else replica.put('{"n":2}')
    t.is(replica.delete({ context })?.code, isChanged ? REFUSED.code : undefined)
  }
})

test('the retry of a delete with a context succeeds beside a concurrent change', (t) => {
  const { a, b } = user()
  const context = readContext(a.object)
  a.delete({ context, name: 'checkout' })
  b.change(VISIT)
  exchange(a, b)
  t.is(b.delete({ context, name: 'checkout' }), undefined)
  t.deepEqual(b.json, { visits: 1 })
})

test('through any node, only the last of the sets that share a write gets a context that covers it', (t) => {
  const cluster = ScriptedCluster.formed(4)
  // Until latencies are measured, the first owner may look distant, and forwarded sets go to several owners.
  cluster.wait(5_000)
  for (const { node, clock, name } of cluster.hosts) {
    const outcomes: (Written | Failure)[] = []
    const changes = [{ set: { n: null } }, ...[1, 2, 3].map((n) => ({ replaceAll: { n } }))]
    for (const [at, change] of changes.entries()) {
      const request = {
        ...{ bucket: BUCKET, key: Buffer.from(name), change, maxValueBytes: limits.valueBytes },
        ...{
          w: undefined,
          sloppy: undefined,
          operation: undefined,
          expiryMs: undefined,
          returnObject: false,
        },
        ...{ wallMs: clock.wallMs(), deadlineMs: clock.monotonicMs() + 5_000 },
      }
      node!.changeDocument(request, (outcome) => {
        outcomes[at] = outcome
      })
    }
    cluster.until('all are answered', () => Object.keys(outcomes).length === changes.length)
    t.deepEqual(
      outcomes.map((outcome) => outcome.status === 'ok' && Number(outcome.context.length > 0)),
      [0, 0, 0, 1],
    )
  }
})

const HEARTBEAT = { change: { set: { online: true }, ...VISIT }, mustExist: true }

test('create: false is refused if the document is deleted, expired or unknown', (t) => {
  const [deleted, expired, unknown] = [user().a, user(EXPIRY_MS).a, new DocumentReplica('c')]
  deleted.delete()
  expired.nowMs = EXPIRY_MS + 1
  for (const change of [VISIT, { set: { plan: null } }, { replaceAll: USER }]) {
    for (const replica of [deleted, expired, unknown]) {
      t.like(replica.write([{ change, mustExist: true }]), [{ code: 'NOT_FOUND' }])
      t.is(replica.json, undefined)
    }
    t.deepEqual(user().a.write([{ change, mustExist: true }]), [undefined])
  }
  const refusals = unknown.write([HEARTBEAT, { change: VISIT }, HEARTBEAT])
  t.deepEqual(
    refusals.map((refusal) => refusal?.code),
    ['NOT_FOUND', undefined, undefined],
  )
})

const BEGINNINGS: Record<string, (replica: DocumentReplica) => unknown> = {
  'a set': (replica) => replica.change({ replaceAll: USER }),
  'a put': (replica) => replica.put(JSON.stringify(USER)),
  '0.4.0': (replica) => replica.merge(storedObject('0.4.0: a user')),
  'a change after a delete': (replica) => [
    replica.change(VISIT),
    replica.delete(),
    replica.change({ set: USER }),
  ],
}

test('a delete wins over a concurrent update, also after a later change', (t) => {
  for (const [name, begin] of Object.entries(BEGINNINGS))
    for (const hasDocument of [true, false])
      for (const isHealedFirst of [true, false]) {
        const [a, b] = [new DocumentReplica('a'), new DocumentReplica('b')]
        const where = JSON.stringify({ name, hasDocument, isHealedFirst })
        begin(a)
        if (hasDocument) exchange(a, b)
        const { seen } = a.shown[0]!
        const change = {
          update: { from: USER, to: { contact: { email: USER.email } }, ...(seen && { seen }) },
        }
        t.deepEqual(b.write([{ change }], CUT_OFF), [undefined])
        a.delete()
        if (isHealedFirst) exchange(a, b)
        t.is(a.json, undefined, where)
        a.change(VISIT)
        exchange(a, b)
        t.like(b.change(change), REFUSED, where)
        t.deepEqual(b.json, { visits: 1 }, where)
      }
})

test('a delete takes the conditional increments of a long partition, and leaves the ordinary ones', (t) => {
  const { a, b } = user()
  for (let count = 0; count < 50; count++)
    b.write([HEARTBEAT, { change: VISIT }], { ...CUT_OFF, keptNames: 2 })
  a.delete()
  exchange(a, b)
  t.deepEqual(a.json, { visits: 50 })
  for (const side of [a, b]) side.write([HEARTBEAT])
  exchange(a, b)
  t.deepEqual(a.json, { online: true, visits: 52 })
})

test('an update does not lose to a delete before its read, even through a node that has missed it', (t) => {
  const { a, b } = user()
  b.write([HEARTBEAT])
  a.delete()
  a.change({ set: { name: 'new' } })
  b.write([{ change: { update: { from: {}, to: { plan: 'pro' }, seen: a.shown[0]!.seen! } } }], CUT_OFF)
  exchange(a, b)
  t.deepEqual(a.json, { name: 'new', plan: 'pro' })
})

test('a second delete of the old document takes nothing from the new one, and a set wins over no change', (t) => {
  const { a, b } = user()
  for (const side of [a, b]) side.delete()
  a.write([{ change: { set: { name: 'new' } } }, HEARTBEAT])
  exchange(a, b)
  t.deepEqual(a.json, { name: 'new', online: true, visits: 1 })
  a.write([HEARTBEAT])
  b.change({ replaceAll: {} })
  exchange(a, b)
  t.deepEqual(a.json, { online: true, visits: 1 })
})

test('conditional changes add one writer for each node, whatever deletes and restarts come between', (t) => {
  const { a, b } = user()
  const rounds = (between: () => void) => {
    for (let round = 0; round < 30; round++) {
      between()
      a.delete()
      a.change(VISIT)
      for (let beat = 0; beat < 3; beat++) {
        exchange(a, b)
        for (const side of [a, b]) side.write([HEARTBEAT])
      }
      exchange(a, b)
    }
    t.like(a.json, { visits: 7 })
    const { writers, terms } = decodeDocument(a.versions[0]!.value)
    return [writers.length, terms.length]
  }
  t.deepEqual(
    rounds(() => {}),
    [4, 4],
  )
  t.deepEqual(
    rounds(() => {
      b.restart()
      b.write([HEARTBEAT])
      exchange(a, b)
    }),
    [4, 14],
  )
})

test('conditional changes that share a write are settled only by the next one', (t) => {
  const { a } = user()
  const unsettled = () =>
    decodeDocument(a.versions[0]!.value).terms.map(({ seen, settled }) => seen - settled)
  for (const count of [3, 2]) {
    a.write(Array.from({ length: count }, () => HEARTBEAT))
    t.is(Math.max(...unsettled()), count)
  }
})

test('a conditional write that its node lost in a crash counts once when it turns up', (t) => {
  const { a, b } = user()
  a.write([HEARTBEAT])
  const { row } = a
  for (let count = 0; count < 3; count++) a.write([HEARTBEAT])
  b.merge(a.object)
  a.row = row
  a.restart()
  for (let count = 0; count < 2; count++) a.write([HEARTBEAT])
  exchange(a, b)
  t.like(a.json, { visits: 6 })
})

test('an attempt that loses to a delete does not undo its repeat on the new document', (t) => {
  const heartbeat = { ...HEARTBEAT, operation: Buffer.from('once') }
  for (const meetsDeleteFirst of [false, true]) {
    const { a, b } = user()
    a.delete()
    const deleted = a.object
    a.change({ set: { plan: 'new' } })
    t.deepEqual(b.write([heartbeat], CUT_OFF), [undefined])
    if (meetsDeleteFirst) {
      b.merge(deleted)
      b.change({ set: { plan: 'new' } })
    }
    t.deepEqual(a.write([heartbeat]), [undefined])
    exchange(a, b)
    a.write([heartbeat])
    for (const { json } of [a, b]) t.deepEqual(json, { plan: 'new', online: true, visits: 1 })
  }
})
