/** What a replica must keep right when its storage fails and is opened again. */
import test from 'ava'
import { digestOf, liveCount } from '../../../../src/kernel/index.js'
import { DiskStallMonitor } from '../../../../src/node/2-local/replica/disk-stall-monitor.js'
import { Replica } from '../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { EngineError } from '../../../../src/ports/engine.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import type { KeyOperation } from '../../../../src/protocol/replica/key-operation.js'
import { objectOf } from '../../../support/model/objects.js'
import { FakeNode } from '../../../support/scripted/fake-node.js'
import { FIELDS, NOTHING } from '../../protocol/state-machines.js'
import { nameOf, rowKeyOf, World } from '../storage/storage-world.js'

const actors = () => new ActorSource('00'.repeat(8), 1)

function opened(world = new World()) {
  world.open()
  const quiet = () => {}
  const deps = {
    guard: world.guard,
    scheduler: world.timeline.scheduler,
    log: { debug: quiet, info: quiet, warn: quiet, error: quiet },
    hintBytes: 1 << 20,
    unusedEntries: 16,
    tombstoneBytes: 1 << 20,
    unseen: new UnseenRanges(false),
    lost: 'nothing',
  } as const
  const usedActors: string[] = []
  const faults: unknown[] = []
  const replica = new Replica(deps, actors(), false, new Trees(4, true), {
    keyEffect: (effect) => {
      if (effect.kind === 'applied') usedActors.push(String(effect.actor?.join()))
      if (effect.kind === 'committed') faults.push(effect.fault)
    },
    hintEffect: quiet,
    wake: quiet,
  })
  const submit = (key: string, operation: KeyOperation) => {
    replica.submit(rowKeyOf(key), operation)
    world.timeline.run()
    replica.flush()
    world.timeline.run()
  }
  return { world, replica, submit, usedActors, faults }
}

test('a replica that is renewed twice in one incarnation gives no actor out twice', (t) => {
  const { replica, submit, usedActors } = opened()
  for (const key of ['one', 'two']) {
    submit(key, { kind: 'write', conversation: 1, write: FIELDS, context: NOTHING })
    replica.renew(actors())
  }
  t.is(new Set(usedActors).size, 2)
})

test('a tombstone is no longer counted after a failed write has dropped it all the same', (t) => {
  const { world, replica, submit } = opened()
  const object = objectOf('x', { tombstone: true })
  submit('k', { kind: 'merge', conversation: 0, peer: 'p', messageId: 1, object, completes: false })
  t.is(replica.tombstones.count, 1)
  world.engine.failBatches.push({ kind: 'io', keeps: 'all' })
  submit('k', { kind: 'drop', digest: digestOf(object), ticket: 0, mayWait: false })
  t.is(replica.tombstones.count, 0)
})

test('a write is refused if its row cannot be read for a passing reason', (t) => {
  const { world, replica, submit, faults } = opened(new World(undefined, { cacheBytes: 0 }))
  t.plan(2)
  const write = { ...FIELDS, value: Buffer.from('first') }
  const merge = () =>
    submit('k', { kind: 'merge', conversation: 0, peer: '', messageId: 0, object: objectOf('x', {}) })
  submit('k', { kind: 'write', conversation: 1, write, context: NOTHING })
  const { getMany } = world.engine
  world.engine.getMany = (_, fail) =>
    world.timeline.soon(() => fail(new EngineError('io', 'too many open files'), []))
  merge()
  world.engine.getMany = getMany
  merge()
  t.deepEqual(faults, [undefined, 'unavailable', undefined])
  replica.readOwn(rowKeyOf('k'), ({ object }) => t.is(liveCount(object!), 2))
  world.timeline.run()
})

const mergeOf = (object: Uint8Array, more = {}) =>
  ({ kind: 'merge', conversation: 0, peer: '', messageId: 0, object, ...more }) as const

test('a replica is empty, idle and drained only without rows, hints and waiting writes', (t) => {
  const merge = mergeOf(objectOf('x', {}))
  for (const isHint of [false, true]) {
    const { world, replica } = opened()
    world.timeline.run()
    const facts = () => [
      replica.isEmpty,
      replica.isIdle,
      replica.isBusy(rowKeyOf('k')),
      replica.hints.isEmpty,
    ]
    t.deepEqual(facts(), [true, true, false, true])
    if (isHint) replica.hints.submit(rowKeyOf('k'), { ...merge, kind: 'keep', targets: ['b'.repeat(32)] })
    else replica.submit(rowKeyOf('k'), merge)
    const isDrained = replica.submitBarrier()
    t.deepEqual([...facts(), isDrained()], [false, false, true, !isHint, isHint])
    world.timeline.run()
    replica.flush()
    world.timeline.run()
    t.deepEqual([...facts(), isDrained()], [false, true, false, !isHint, true])
    replica.retire()
    t.deepEqual(
      [replica.refusal(() => true), replica.wouldRefuse(true), replica.hints.refusal(0, false)],
      Array(3).fill('unavailable'),
    )
  }
})

test('a failed commit is shown to no watch, but cleanup hears that it may be there', (t) => {
  const { world, replica, submit, faults } = opened()
  const heard: string[] = []
  replica.onCommitted = () => heard.push('committed')
  replica.onWritten = () => heard.push('written')
  for (const actor of 'xy') submit('k', mergeOf(objectOf(actor, { expiryMs: 5 })))
  t.deepEqual([heard.splice(0).length, replica.expiryIndex.newEntries], [4, 1])
  world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
  submit('other', mergeOf(objectOf('x', {})))
  t.deepEqual([heard, faults.at(-1)], [['written'], 'unavailable'])
})

test('in a buffered mode, a drop or a durable merge fails with its batch', (t) => {
  const object = objectOf('x', { tombstone: true })
  const other = objectOf('y', {})
  const cases = [
    [mergeOf(other), undefined],
    [mergeOf(other, { durable: true }), 'unavailable'],
    [{ kind: 'drop', digest: digestOf(object), ticket: 0 }, 'unavailable'],
  ] as const
  for (const [operation, fault] of cases) {
    const { world, replica, submit, faults } = opened(new World(undefined, { durability: 'buffered' }))
    submit('k', mergeOf(object))
    t.false(replica.isDurable(rowKeyOf('k')))
    world.engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
    submit('k', operation)
    t.deepEqual(faults, [undefined, fault])
  }
})

test('a drop is refused if its row is damaged, or has no expired value', (t) => {
  const { world, submit, faults } = opened(new World(undefined, { cacheBytes: 0 }))
  const object = objectOf('x', { value: 'v', expiryMs: 50 })
  const drop = { kind: 'drop', digest: digestOf(object), ticket: 0 } as const
  submit('k', mergeOf(object))
  submit('k', { ...drop, expiry: { expiryMs: 10, newest: false } })
  world.engine.brokenKeys.add(nameOf('k'))
  submit('k', { ...drop, isElsewhere: true })
  t.deepEqual(faults, [undefined, 'refused', 'refused'])
})

test('DiskStallMonitor logs each stall and its end once', (t) => {
  const { guard, log, logged } = new FakeNode()
  const monitor = new DiskStallMonitor(guard as never, log)
  for (const stalledMs of [0, 1, 2, 0, 0]) {
    Object.assign(guard, { stalledMs })
    monitor.tick()
  }
  t.deepEqual(logged, ['storage-stalled', 'storage-moves-again'])
})
