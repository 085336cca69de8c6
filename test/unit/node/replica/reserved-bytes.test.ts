/** Admitted writes count against free space until they reach the disk, wherever they are queued. */

import test from 'ava'
import * as fc from 'fast-check'
import { limits } from '../../../../src/common/limits.js'
import { CODES } from '../../../../src/kernel/index.js'
import { Replica, type ReplicaListener } from '../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { cases } from '../../../support/full-run.js'
import { objectOf } from '../../../support/model/objects.js'
import { nameOf, rowKeyOf, World } from '../storage/storage-world.js'

const MIN_FREE_BYTES = 10_000
const VALUE = 'v'.repeat(1_000)

const MERGE = { kind: 'merge', conversation: 0, peer: '', messageId: 0 } as const
const KEEP = { kind: 'keep', conversation: 0, peer: '', messageId: 0, targets: ['a'.repeat(32)] } as const

function replicaUpon(
  world: World,
  told: (effect: Parameters<ReplicaListener['keyEffect' | 'hintEffect']>[0]) => void = () => {},
): Replica {
  const { guard, timeline } = world
  const quiet = () => {}
  const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
  const caps = {
    hintBytes: 1 << 20,
    unusedEntries: 16,
    tombstoneBytes: 1 << 20,
    unseen: new UnseenRanges(true),
  }
  const stores = { guard, scheduler: timeline.scheduler, log, ...caps, lost: 'nothing' } as const
  const listener = { keyEffect: told, hintEffect: told, wake: quiet }
  return new Replica(stores, new ActorSource('00'.repeat(8), 1), true, new Trees(4, true), listener)
}

function freeSpaceFor(world: World, values: number): void {
  world.disk.freeBytes = MIN_FREE_BYTES + values * VALUE.length
  world.timeline.advance(limits.storageMeasureMs)
}

const MiB = 1024 * 1024

/** A world that was started again over these rows, of which it knows nothing yet. */
function restartedWith(sizes: readonly number[]): World {
  const before = new World()
  before.open()
  for (const [key, bytes] of sizes.entries()) before.put(`${key}`, 'v'.repeat(bytes))
  before.timeline.run()
  before.close()
  const world = new World(before.disk)
  world.open()
  world.timeline.run()
  return world
}

function lookups(world: World): number[] {
  return world.engine.calls.filter((call) => call.startsWith('getMany')).map((call) => Number(call.slice(8)))
}

test('lookups stay small after a large row, however many small rows follow', (t) => {
  const world = restartedWith([MiB - 1_000])
  world.readNow('0')
  for (let key = 0; key < 100; key++) world.readNow(`absent ${key}`)
  world.engine.calls.length = 0
  for (let key = 0; key < 80; key++) world.read(`row ${key}`)
  world.timeline.run()
  t.deepEqual(lookups(world), [32, 32, 16])

  world.engine.calls.length = 0
  let answers = 0
  for (let key = 0; key < 80; key++) world.guard.readRecord('fallback', rowKeyOf(`${key}`), () => answers++)
  world.timeline.run()
  t.deepEqual([answers, lookups(world)], [80, [32, 32, 16]])

  t.is(world.guard.rowsAtOnce, 64)
  world.guard.bounds.saw(8 * MiB)
  t.is(world.guard.rowsAtOnce, 8)
})

test('while the disk waits, key queues hold only so many bytes of the rows that they replace', (t) => {
  const world = restartedWith(Array.from({ length: 48 }, () => MiB - 1_000))
  let committed = 0
  const replica = replicaUpon(world, (effect) => {
    if (effect.kind === 'committed' && effect.fault === undefined) committed++
  })
  for (let key = 0; key < 48; key++)
    replica.submit(rowKeyOf(`${key}`), { ...MERGE, object: objectOf('x', { value: VALUE }) })
  for (let turn = 0; turn < 2; turn++) {
    world.timeline.run()
    replica.flush()
    world.timeline.run()
    t.is(committed, turn === 0 ? 32 : 48)
  }
  t.true(replica.isIdle)
})

test('writes that wait for their row count against the bytes of the commit queue', (t) => {
  const world = World.opened()
  world.disk.freeBytes = 2 ** 40
  world.timeline.advance(limits.storageMeasureMs)
  const replica = replicaUpon(world)
  const object = new Uint8Array(MiB)
  let taken = 0
  for (; taken < 1_000 && replica.refusal(() => false) === undefined; taken++)
    replica.submit(rowKeyOf('hot'), { ...MERGE, object })
  t.is(taken, limits.storageQueueBytes / MiB)
  t.is(
    replica.refusal(() => false),
    'overloaded',
  )
})

test('many writes of one turn are admitted only as far as there is free space, rows and hints alike', (t) => {
  const world = new World(undefined, { minFreeBytes: MIN_FREE_BYTES })
  world.open()
  const replica = replicaUpon(world)
  world.timeline.run()
  const never = () => false
  freeSpaceFor(world, 10)
  let taken = 0
  for (; taken < 100 && replica.refusal(never) === undefined; taken++) {
    const object = objectOf('x', { value: VALUE })
    if (taken % 2 === 0) replica.submit(rowKeyOf(`row ${taken}`), { ...MERGE, object })
    else replica.hints.submit(rowKeyOf(`hint ${taken}`), { ...KEEP, object })
  }
  t.is(taken, 10)
  t.is(replica.hints.refusal(1, false), 'full')
  world.timeline.run()
  replica.flush()
  world.timeline.run()
  t.is(world.guard.reservedBytes, 0)
  t.is(replica.refusal(never), undefined)
})

test('rows that were acknowledged from memory count beside those admitted since', (t) => {
  const world = new World(undefined, { minFreeBytes: MIN_FREE_BYTES, durability: 'buffered' })
  world.open()
  const replica = replicaUpon(world)
  world.timeline.run()
  freeSpaceFor(world, 10)
  const object = objectOf('x', { value: VALUE })
  let taken = 0
  const takeSome = (most: number) => {
    for (let left = most; left > 0 && replica.refusal(() => false) === undefined; left--, taken++)
      replica.submit(rowKeyOf(`row ${taken}`), { ...MERGE, object })
    world.timeline.run()
    replica.flush()
    world.timeline.run()
  }
  takeSome(6)
  t.is(world.guard.stats.bufferedRows, 6)
  takeSome(100)
  t.is(taken, 10)
})

/** Every way in which an operation can end must release its bytes exactly once. */
type Step =
  | {
      readonly do: 'write' | 'merge' | 'drop' | 'keep' | 'write hint' | 'release'
      readonly key: number
      readonly nth: number
    }
  | { readonly do: 'flush' | 'run' | 'hold' | 'let go' | 'fail batch' | 'break reads' | 'retire' }
  | { readonly do: 'wait'; readonly ms: number }

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      do: fc.constantFrom('write', 'merge', 'drop', 'keep', 'write hint', 'release'),
      key: fc.nat(2),
      nth: fc.nat(19),
    }),
  },
  { weight: 8, arbitrary: fc.record({ do: fc.constantFrom('flush', 'run') }) },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constantFrom('hold', 'let go', 'fail batch', 'break reads', 'retire') }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('wait'), ms: fc.nat(500) }) },
)

test('no bytes stay reserved once idle, whatever failed on the way', async (t) => {
  const ends = new Set<string>()
  const durability = fc.constantFrom('fsync', 'buffered')
  const history = fc.property(fc.array(step, { maxLength: 60, size: 'max' }), durability, (steps, mode) => {
    const world = new World(undefined, { minFreeBytes: MIN_FREE_BYTES, durability: mode })
    world.open()
    const replica = replicaUpon(world, (effect) => {
      if (effect.kind === 'committed') ends.add(`${effect.operation.kind} ${effect.fault}`)
      else if (effect.kind === 'applied') ends.add(`applied ${Math.min(1, effect.code)}`)
    })
    world.timeline.run()
    for (const each of steps) {
      take(world, replica, each)
      if (world.guard.reservedBytes < 0) return false
    }
    letGo(world)
    world.engine.brokenKeys.clear()
    for (let turn = 0; turn < 10; turn++) {
      replica.flush()
      world.timeline.advance(1_000)
    }
    return replica.isIdle && world.guard.reservedBytes === 0
  })
  await t.notThrowsAsync(fc.assert(history, { numRuns: cases(300) }))
  // The run has covered the cases that matter.
  const met = ['write undefined', 'write unavailable', 'merge undefined', 'keep undefined', 'drop refused']
  for (const end of [...met, `applied ${CODES.ALREADY}`, `applied ${CODES.BAD_CONTEXT}`])
    t.true(ends.has(end), `${end}: ${[...ends]}`)
})

const NOTHING = new Uint8Array(0)

/** Some writes repeat an operation that the row has already, and some have an invalid context. */
function newWrite(nth: number) {
  const operation = Buffer.from(`${nth % 4}`)
  const context = nth % 5 === 0 ? Buffer.from('no context') : NOTHING
  const write = {
    ...{ tombstone: false, incomplete: false, wallMs: 1, attributes: NOTHING, operationIsClients: true },
    ...{ operation, value: Buffer.from(VALUE) },
  }
  return { kind: 'write', conversation: 0, write, context } as const
}

function letGo({ engine }: World): void {
  engine.holdBatches = false
  engine.holdReads = false
  engine.release()
  engine.releaseReads()
}

function take(world: World, replica: Replica, each: Step): void {
  const { engine, timeline } = world
  switch (each.do) {
    case 'write':
      return replica.submit(rowKeyOf(`${each.key}`), newWrite(each.nth))
    case 'merge':
      return replica.submit(rowKeyOf(`${each.key}`), { ...MERGE, object: objectOf('x', { value: VALUE }) })
    case 'drop':
      return replica.submit(rowKeyOf(`${each.key}`), { kind: 'drop', digest: new Uint8Array(16), ticket: 1 })
    case 'keep':
      return replica.hints.submit(rowKeyOf(`${each.key}`), {
        ...KEEP,
        object: objectOf('x', { value: VALUE }),
      })
    case 'write hint':
      return replica.hints.submit(rowKeyOf(`${each.key}`), { ...newWrite(each.nth), targets: KEEP.targets })
    case 'release':
      return replica.hints.submit(rowKeyOf(`${each.key}`), {
        kind: 'release',
        conversation: 0,
        target: KEEP.targets[0],
        number: 1,
      })
    case 'flush':
      return replica.flush()
    case 'run':
      return timeline.run()
    case 'wait':
      return timeline.advance(each.ms)
    case 'hold':
      engine.holdBatches = true
      engine.holdReads = true
      return
    case 'let go':
      return letGo(world)
    case 'fail batch':
      engine.failBatches.push({ kind: 'io', keeps: 'nothing' })
      return
    case 'break reads':
      engine.brokenKeys.add(nameOf('1'))
      return
    case 'retire':
      return replica.retire()
    default:
      each satisfies never
  }
}
