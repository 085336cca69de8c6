/** Cleanup transfers and drops unowned rows, including those that appear after its scan. */

import test from 'ava'
import { Cleanup, type CleanupDeps } from '../../../../src/node/rebalance/cleanup.js'
import { Replica } from '../../../../src/node/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/replica/tombstones.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import type { StateMachine } from '../../../../src/protocol/effects.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { objectOf } from '../../../model/objects.js'
import { Disk } from '../storage/scripted-engine.js'
import { nameOf, rowKeyOf, World } from '../storage/storage-world.js'

const PARTITIONS = 4
const KEY = 'k'
const OTHERS = ['a', 'b', 'c']

/** A node with storage. The test sets the owners of its partitions. */
class Node {
  readonly world: World
  readonly trees = new Trees(PARTITIONS, true)
  readonly replica: Replica
  readonly cleanup: Cleanup
  readonly transferred: StateMachine[] = []
  holders: readonly string[] = OTHERS

  constructor(disk = new Disk()) {
    this.world = new World(disk)
    this.world.open()
    const { guard, timeline } = this.world
    const { clock, scheduler } = timeline
    const quiet = () => {}
    const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
    const caps = {
      hintBytes: 1 << 20,
      unusedEntries: 16,
      tombstoneBytes: 1 << 20,
      unseen: new UnseenRanges(true),
    }
    const stores = { guard, scheduler, log, ...caps, lost: 'nothing' } as const
    this.replica = new Replica(stores, new ActorSource('00'.repeat(8), 1), true, this.trees, {
      keyEffect: (effect) => {
        if (effect.kind === 'committed' && effect.operation.kind === 'drop')
          this.cleanup.dropFinished(effect.operation.ticket, effect.fault === undefined)
      },
      hintEffect: quiet,
      wake: quiet,
    })
    const holders = () => this.holders
    const ring = {
      partitions: PARTITIONS,
      get holders() {
        return Array.from({ length: PARTITIONS }, holders)
      },
      holdersOf: holders,
      rangeOf: () => ({ from: new Uint8Array(0), to: undefined }),
      placementOf: () => ({ ring: { high: 1, low: 2 }, owners: OTHERS, beyond: [] }),
    }
    const conversations = {
      nextId: () => 1,
      begin: (machine: StateMachine, _nowMs: number, done: (outcome: unknown) => void) => {
        this.transferred.push(machine)
        done('held')
      },
    }
    const throttle = { pieceBytes: 1 << 20, countCleanedUp: quiet }
    const deps = { clock, log, guard, membership: { self: 'me', ring }, conversations, throttle }
    this.cleanup = new Cleanup({
      ...deps,
      replica: this.replica,
      trees: this.trees,
    } as unknown as CleanupDeps)
  }

  /** A row arrives from an owner or a coordinator. */
  merge(): void {
    const object = objectOf('x', { value: 'of k' })
    const merge = { kind: 'merge', conversation: 0, peer: '', messageId: 0, object, completes: true } as const
    this.replica.submit(rowKeyOf(KEY), merge)
  }

  commit(): void {
    this.replica.flush()
    this.world.timeline.run()
  }

  /** Ticks for some seconds, and rebuilds a tree in which an unreadable row was overwritten. */
  ticks(): void {
    for (let second = 0; second < 5; second++) {
      this.world.timeline.advance(1_000)
      this.cleanup.tick(() => true)
      this.commit()
      for (let wish = this.trees.nextScan(); wish !== undefined; wish = this.trees.nextScan())
        this.trees.scanned(this.world.scan()())
    }
  }
}

/** A node whose first scan has found nothing. */
function looked(disk?: Disk): Node {
  const node = new Node(disk)
  node.cleanup.tick(() => true)
  return node
}

test('a row whose write ends only after the node has looked is passed on and dropped', (t) => {
  const node = new Node()
  node.merge()
  node.world.timeline.run()
  node.cleanup.tick(() => true)
  t.true(node.cleanup.isClean, 'nothing is on the disk yet')
  node.commit()
  t.true(node.world.disk.rows.has(nameOf(KEY)))
  t.false(node.cleanup.isClean)
  node.ticks()
  t.deepEqual(
    node.transferred.map(({ rowKey }) => rowKey),
    [Buffer.from(rowKeyOf(KEY))],
  )
  t.false(node.world.disk.rows.has(nameOf(KEY)))
  t.true(node.cleanup.isClean)
  t.is(node.cleanup.dropped, 1)
})

test('so is one that could not be read, and was fetched after its partition had moved away', (t) => {
  const disk = new Disk()
  disk.rows.set(nameOf(KEY), Uint8Array.of(1, 2, 3))
  const node = looked(disk)
  t.true(node.cleanup.isClean)
  node.merge()
  node.world.timeline.run()
  node.commit()
  t.false(node.cleanup.isClean)
  node.ticks()
  t.false(disk.rows.has(nameOf(KEY)))
  t.deepEqual([node.transferred.length, node.cleanup.dropped, node.cleanup.isClean], [1, 1, true])
})

test('a row that this node owns stays, and makes it look for nothing', (t) => {
  const node = new Node()
  node.holders = ['me', 'a']
  node.cleanup.tick(() => true)
  node.merge()
  node.world.timeline.run()
  node.commit()
  t.true(node.cleanup.isClean)
  node.ticks()
  t.true(node.world.disk.rows.has(nameOf(KEY)))
  t.is(node.transferred.length, 0)
})
