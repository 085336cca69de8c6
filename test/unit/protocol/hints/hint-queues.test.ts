import test from 'ava'
import { CODES, makeRowKey, rowObject } from '../../../../src/kernel/index.js'
import { removalOf } from '../../../../src/protocol/hints/expiry.js'
import type { HintCommit, HintEffect, HintOperation } from '../../../../src/protocol/hints/hint-queues.js'
import { HintQueues } from '../../../../src/protocol/hints/hint-queues.js'
import type { FallbackRecord } from '../../../../src/protocol/hints/record.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { objectOf, valuesOf } from '../../../support/model/objects.js'
import { FIELDS } from '../state-machines.js'

const NOTHING = new Uint8Array(0)
const KEY = makeRowKey(Buffer.from('b'), Buffer.from('k'))
const A = 'a'.repeat(32)
const B = 'b'.repeat(32)

class Scene {
  readonly queues = new HintQueues(new ActorSource('11'.repeat(8), 1), () => undefined)
  readonly out: HintEffect[] = []
  record: FallbackRecord | undefined | 'unreadable'

  submit(operation: HintOperation): void {
    this.queues.submit(KEY, operation, this.out)
    for (const effect of this.out.splice(0)) {
      if (effect.kind === 'read-record') this.queues.recordRead(effect.queue, this.record, this.out)
      else this.out.push(effect)
    }
  }

  /** Flushes, and lets the batch end well. */
  commit(): HintCommit | undefined {
    const [commit] = this.queues.flush()
    if (commit === undefined) return undefined
    this.record = commit.record.targets.length > 0 ? commit.record : undefined
    this.queues.committed(commit, undefined, this.out)
    return commit
  }

  outcomes(): string[] {
    const faults = this.out.flatMap((effect) => (effect.kind === 'committed' ? [effect.fault ?? 'ok'] : []))
    this.out.length = 0
    return faults
  }
}

function keep(object: Uint8Array, ...targets: string[]): HintOperation {
  return { kind: 'keep', conversation: 1, peer: '', messageId: 0, object, targets }
}

function release(target: string, number: number): HintOperation {
  return { kind: 'release', conversation: 2, target, number }
}

const valuesIn = (record: FallbackRecord) => valuesOf(rowObject(record.row))

test('hints of one key are merged, and none is acknowledged before its commit', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  scene.submit(keep(objectOf('y', { value: 'two' }), B))
  t.deepEqual(scene.outcomes(), [])
  const commit = scene.commit()!
  t.deepEqual(valuesIn(commit.record), ['one', 'two'])
  t.deepEqual(commit.record.targets, [A, B])
  t.deepEqual(scene.outcomes(), ['ok', 'ok'])
})

test('a replayed hint is removed, and the last one takes its record with it', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A, B))
  const { number } = scene.commit()!.record
  scene.submit(release(A, number))
  const first = scene.commit()!
  t.deepEqual(first.gone, [A])
  t.deepEqual(first.record.targets, [B])
  t.deepEqual(valuesIn(first.record), ['one'])
  scene.submit(release(B, number))
  const last = scene.commit()!
  t.deepEqual([last.gone, last.record.targets, last.record.row.length], [[B], [], 0])
})

test('a hint stays if its key was written again during the replay', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  const { number } = scene.commit()!.record
  scene.submit(keep(objectOf('y', { value: 'two' }), A))
  scene.submit(release(A, number))
  const commit = scene.commit()!
  t.deepEqual(commit.gone, [])
  t.deepEqual(commit.record.targets, [A])
  t.deepEqual(scene.outcomes(), ['ok', 'ok', 'ok'])
})

test('replaying a record that was damaged meanwhile does not remove the hint that replaced it', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  const { number } = scene.commit()!.record
  scene.record = undefined
  scene.submit(keep(objectOf('y', { value: 'two' }), A))
  t.not(scene.commit()!.record.number, number)
  scene.submit(release(A, number))
  t.is(scene.commit(), undefined)
  t.deepEqual(scene.record, { ...(scene.record as unknown as FallbackRecord), targets: [A] })
})

test('replaying a record from before a restart does not remove the hint that replaced it', (t) => {
  const scene = new Scene()
  scene.queues.sawNumber(7)
  for (const value of ['a', 'b', 'c', 'd', 'e', 'f', 'g']) scene.submit(keep(objectOf(value, { value }), A))
  scene.submit(release(A, 7))
  t.deepEqual(scene.commit()!.record.targets, [A])
})

test('an owner stores a hint without a row, and gives it a new number with each write', (t) => {
  const scene = new Scene()
  scene.submit(keep(NOTHING, A))
  const first = scene.commit()!.record
  t.is(first.row.length, 0)
  scene.submit(keep(NOTHING, A))
  scene.submit(release(A, first.number))
  t.deepEqual(scene.commit()!.record.targets, [A])
})

test('a repeated hint is not written again, but waits for the commit of the first', (t) => {
  const scene = new Scene()
  const object = objectOf('x', { value: 'one' })
  scene.submit(keep(object, A))
  const [commit] = scene.queues.flush()
  scene.submit(keep(object, A))
  t.deepEqual(scene.outcomes(), [])
  t.deepEqual(scene.queues.flush(), [])
  scene.queues.committed(commit!, undefined, scene.out)
  t.deepEqual(scene.outcomes(), ['ok', 'ok'])
  t.is(scene.queues.size, 0)
})

test('a fallback writes under a fresh actor, and keeps a hint for each owner', (t) => {
  const scene = new Scene()
  const write = {
    tombstone: false,
    incomplete: false,
    wallMs: 1,
    operation: NOTHING,
    operationIsClients: false,
    attributes: NOTHING,
    value: Buffer.from('mine'),
  }
  scene.submit({ kind: 'write', conversation: 1, write, context: NOTHING, targets: [A, B] })
  const first = scene.out.find((effect) => effect.kind === 'applied')!
  const { number, targets } = scene.commit()!.record
  t.deepEqual(targets, [A, B])
  scene.submit(release(A, number))
  scene.submit(release(B, number))
  scene.commit()
  scene.out.length = 0
  scene.submit({ kind: 'write', conversation: 1, write, context: NOTHING, targets: [A] })
  const second = scene.out.find((effect) => effect.kind === 'applied')!
  t.true(first.kind === 'applied' && second.kind === 'applied' && first.actor !== undefined)
  if (first.kind !== 'applied' || second.kind !== 'applied') return
  t.not(Buffer.compare(first.actor!, second.actor!), 0, 'the row with the first one is gone')
})

test('an unreadable hint record is never overwritten', (t) => {
  const scene = new Scene()
  scene.record = 'unreadable'
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  t.deepEqual(scene.outcomes(), ['unavailable'])
  t.deepEqual(scene.queues.flush(), [])
  t.is(scene.queues.size, 0)
})

test('a failed commit fails every hint operation that builds on it', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  const [commit] = scene.queues.flush()
  scene.submit(keep(objectOf('y', { value: 'two' }), A))
  scene.queues.committed(commit!, 'unavailable', scene.out)
  t.deepEqual(scene.outcomes(), ['unavailable', 'unavailable'])
  t.deepEqual(scene.queues.flush(), [])
})

test('bytes that are no object are refused', (t) => {
  const scene = new Scene()
  scene.submit(keep(Buffer.from('rubbish'), A))
  t.deepEqual(scene.outcomes(), ['refused'])
  t.deepEqual(scene.queues.flush(), [])
})

test('removing the last hint of a key and adding a new one in the same turn makes two commits', (t) => {
  const scene = new Scene()
  scene.submit(keep(objectOf('x', { value: 'one' }), A))
  const { number } = scene.commit()!.record
  t.deepEqual(scene.outcomes(), ['ok'])
  scene.submit(release(A, number))
  scene.submit(keep(objectOf('y', { value: 'two' }), A, B))
  const commits = scene.queues.flush()
  t.deepEqual(
    commits.map(({ before, record, gone }) => [before.targets, record.targets, gone]),
    [
      [[A], [], [A]],
      [[], [A, B], []],
    ],
  )
  t.deepEqual(valuesIn(commits[1]!.record), ['two'])
  t.deepEqual(scene.outcomes(), [])
  for (const commit of commits) scene.queues.committed(commit, undefined, scene.out)
  t.deepEqual(scene.outcomes(), ['ok', 'ok'])
  t.is(scene.queues.size, 0)
})

test('an expired value leaves its hint, which stays only if the value has replaced another', (t) => {
  const expiry = { expiryMs: 10, newest: false }
  const value = { value: 'v', expiryMs: 5 }
  const [once, twice] = [objectOf('x', value), objectOf('x', value, value)]
  const cases = [
    [once, once, []],
    [twice, twice, [A]],
    [once, undefined, [A]],
    [NOTHING, twice, [A]],
  ] as const
  for (const [hinted, owned, targets] of cases) {
    const scene = new Scene()
    scene.submit(keep(hinted, A))
    const before = scene.commit()
    scene.submit({ kind: 'expire', ticket: 1, expiry, left: owned ? removalOf(owned, expiry).left : NOTHING })
    const { record, gone } = scene.commit() ?? before!
    t.deepEqual(
      [record.targets, gone.length, record.row.length > 0],
      [targets, 1 - targets.length, targets.length > 0 && hinted !== NOTHING],
    )
    if (record.row.length > 0) t.deepEqual(valuesOf(rowObject(record.row)), [])
    t.deepEqual([scene.outcomes(), scene.queues.operations], [['ok', 'ok'], 0])
  }
})

test('a repeated hint or write adds its new targets, and a refused write adds none', (t) => {
  const object = objectOf('x', { value: 'v' })
  const writeWith = (code: number) =>
    ({
      kind: 'write',
      conversation: 1,
      write: { ...FIELDS, deriver: { derive: () => code } },
      context: NOTHING,
      targets: [A, B],
    }) as const
  for (const [operation, targets] of [
    [keep(object, A, B), [A, B]],
    [writeWith(CODES.ALREADY), [A, B]],
    [writeWith(CODES.TOO_MANY_SIBLINGS), undefined],
  ] as const) {
    const scene = new Scene()
    scene.submit(keep(object, A))
    scene.commit()
    scene.submit(operation)
    if (operation.kind === 'write') t.like(scene.out.at(-1), { kind: 'applied', object })
    t.deepEqual([scene.commit()?.record.targets, scene.queues.operations], [targets, 0])
  }
})
