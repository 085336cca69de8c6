/** Cleanup transfers and drops unowned rows, including those that appear after its scan. */

import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { digestOf } from '../../../../src/kernel/index.js'
import { Replica } from '../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { Cleanup, type CleanupDeps } from '../../../../src/node/4-upkeep/rebalance/cleanup.js'
import { NOT_BEGUN } from '../../../../src/protocol/anti-entropy/exchange.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { Governor } from '../../../../src/protocol/background/governor.js'
import type { StateMachine } from '../../../../src/protocol/effects.js'
import { removalOf } from '../../../../src/protocol/hints/expiry.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { objectOf, putRow } from '../../../support/model/objects.js'
import { B, C, FakeNode, keyIn } from '../../../support/scripted/fake-node.js'
import { Disk } from '../storage/scripted-engine.js'
import { nameOf, rowKeyOf, World } from '../storage/storage-world.js'

const PARTITIONS = 4
const PIECE_BYTES = 4_096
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
  /** By default its trees prove nothing, so it sends each row to the owners. */
  hasWholeTrees = false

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
          effect.operation.done?.(effect.fault)
      },
      hintEffect: quiet,
      wake: quiet,
    })
    const leavesOutRows = this.trees.leavesOutRows.bind(this.trees)
    this.trees.leavesOutRows = (partition) => !this.hasWholeTrees || leavesOutRows(partition)
    const holders = () => this.holders
    const ring = {
      partitions: PARTITIONS,
      get holders() {
        return Array.from({ length: PARTITIONS }, holders)
      },
      holdersOf: holders,
      partitionOf: (rowKey: Uint8Array) => rowKey[0]! >> 6,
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
    const throttle = { pieceBytes: PIECE_BYTES, countCleanedUp: quiet, mayCleanUp: () => true }
    const deps = { clock, log, guard, membership: { self: 'me', ring }, conversations, throttle }
    this.cleanup = new Cleanup({
      ...deps,
      replica: this.replica,
      trees: this.trees,
      governor: new Governor(0, limits.background),
    } as unknown as CleanupDeps)
  }

  /** A row arrives from an owner or a coordinator. */
  merge(actor = 'x', more = {}): void {
    const object = objectOf(actor, { value: 'of k', ...more })
    const merge = { kind: 'merge', conversation: 0, peer: '', messageId: 0, object, completes: true } as const
    this.replica.submit(rowKeyOf(KEY), merge)
  }

  /** Ends up to `count` comparisons with owners, and returns those owners. */
  compare(count = OTHERS.length, outcome = {}): string {
    const { handOver } = this.cleanup
    let peers = ''
    while (peers.length < count) {
      const chunk = handOver.next(0, () => true)
      if (chunk === undefined) break
      handOver.ended(chunk, { ...NOT_BEGUN, result: 'repaired', ...outcome }, 0)
      peers += chunk.peer
    }
    return peers
  }

  get hasRow(): boolean {
    return this.world.disk.rows.has(nameOf(KEY))
  }

  commit(): void {
    this.replica.flush()
    this.world.timeline.run()
  }

  /** Ticks for some seconds, and rebuilds a tree in which an unreadable row was overwritten. */
  ticks(): void {
    for (let second = 0; second < 5; second++) {
      this.world.timeline.advance(1_000)
      this.cleanup.tick()
      this.commit()
      for (let wish = this.trees.nextScan(); wish !== undefined; wish = this.trees.nextScan())
        this.trees.scanned(this.world.scan()())
    }
  }
}

/** A node whose first scan has found nothing. */
function looked(disk?: Disk): Node {
  const node = new Node(disk)
  node.cleanup.tick()
  return node
}

test('a row whose write ends only after the node has looked is passed on and dropped', (t) => {
  const node = new Node()
  node.merge()
  node.world.timeline.run()
  node.cleanup.tick()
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
  node.cleanup.tick()
  node.merge()
  node.world.timeline.run()
  node.commit()
  t.true(node.cleanup.isClean)
  node.ticks()
  t.true(node.world.disk.rows.has(nameOf(KEY)))
  t.is(node.transferred.length, 0)
})

/** A node with one unowned row, whose trees cover all its rows. */
function withRow(): Node {
  const node = new Node()
  node.hasWholeTrees = true
  node.merge()
  node.world.timeline.run()
  node.commit()
  node.ticks()
  return node
}

test('a row is dropped without being sent once every owner has been compared with', (t) => {
  const node = withRow()
  t.is(node.compare(2), 'ab')
  node.ticks()
  t.true(node.hasRow)
  t.is(node.compare(), 'c')
  node.ticks()
  t.deepEqual([node.hasRow, node.transferred.length, node.cleanup.isClean], [false, 0, true])
})

test('a write, a lost connection or another owner makes the comparison void', (t) => {
  const changes: [string, (node: Node) => void][] = [
    [
      'abc',
      (node) => {
        node.merge('y')
        node.world.timeline.run()
        node.commit()
      },
    ],
    ['b', (node) => node.cleanup.handOver.distrust('b')],
    [
      'abd',
      (node) => {
        node.holders = ['a', 'b', 'd']
        node.cleanup.rescan()
      },
    ],
  ]
  for (const [again, change] of changes) {
    const node = withRow()
    node.compare()
    change(node)
    node.ticks()
    t.true(node.hasRow)
    t.is(node.compare(), again)
    node.ticks()
    t.false(node.hasRow)
  }
})

test('after a doubtful comparison, or one that cannot end in time, the row is sent before it is dropped', (t) => {
  for (const outcome of [{ doubtful: true }, { result: 'late' }]) {
    const node = withRow()
    node.compare(1, outcome)
    node.ticks()
    t.deepEqual([node.hasRow, node.transferred.length], [false, 1])
  }
})

test('a page of rows to send is no larger than a piece of the throttle', (t) => {
  const node = withRow()
  const { guard } = node.world
  const scan = guard.scan.bind(guard)
  guard.scan = (range, done) => {
    t.is(range.maxBytes, PIECE_BYTES)
    scan(range, done)
  }
  node.compare(1, { doubtful: true })
  node.ticks()
})

test('a partition whose page keeps failing leaves turns to the others, and is tried again', (t) => {
  const node = new FakeNode()
  const row = putRow(new Uint8Array(0), 'x', { value: 'v' })
  node.ring.setOwners([B], [C])
  for (const partition of [0, 1]) node.trees.committed(keyIn(partition), undefined, row)
  node.trees.leavesOutRows = () => true
  const cleanup = new Cleanup(node.deps({}))
  const tried = Array.from({ length: 4 }, () => {
    node.tick(cleanup, 1_000)
    const partition = node.ring.partitionOf(node.scans[0]!.range.from)
    node.scanned({ rows: [{ rowKey: keyIn(partition), row }] })
    node.begun.pop()!.done('failed')
    return partition
  })
  t.deepEqual(tried, [0, 1, 0, 1])
})

test('the removal of an expired value keeps the proof of its partition, unless it brings another value', (t) => {
  const expiry = { expiryMs: 10, newest: false }
  const expired = objectOf('x', { value: 'of k', expiryMs: 5 })
  const comparedAfter = (left: Uint8Array) => {
    const node = new Node()
    node.hasWholeTrees = true
    node.merge('x', { expiryMs: 5 })
    node.ticks()
    node.compare(2)
    node.replica.submit(rowKeyOf(KEY), { kind: 'drop', digest: digestOf(expired), ticket: 0, expiry, left })
    node.commit()
    node.ticks()
    return node.compare().length
  }
  t.is(comparedAfter(removalOf(expired, expiry).left), 1)
  t.is(comparedAfter(objectOf('y', { value: 'another' })), 3)
})
