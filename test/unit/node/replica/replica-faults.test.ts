/** What a replica must keep right when its storage fails and is opened again. */
import test from 'ava'
import { digestOf, liveCount } from '../../../../src/kernel/index.js'
import { Replica } from '../../../../src/node/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/replica/tombstones.js'
import { EngineError } from '../../../../src/ports/engine.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import type { KeyOperation } from '../../../../src/protocol/replica/key-operation.js'
import { objectOf } from '../../../model/objects.js'
import { FIELDS, NOTHING } from '../../protocol/state-machines.js'
import { rowKeyOf, World } from '../storage/storage-world.js'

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
