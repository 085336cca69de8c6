/** An unreadable row blocks a move only while another replica may have it. */
import test from 'ava'
import { UnreadableRows } from '../../../../src/node/4-upkeep/repair/unreadable-rows.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import type { Effect, StateMachine } from '../../../../src/protocol/effects.js'
import { RecoverRowMachine } from '../../../../src/protocol/replica/recover-row.js'
import { ReplicaStatus } from '../../../../src/wire/messages.js'

const PARTITION = 1
const ROW_KEY = Buffer.from('4001016b6b', 'hex')
const RING = { high: 1, low: 2 }
const PLACEMENT = { ring: RING, owners: ['me', 'a', 'b'], holders: ['me', 'a', 'b', 'new'], beyond: [] }
const NOTHING = new Uint8Array(0)

/** A node whose only moving partition has a row that cannot be read. */
class Node {
  readonly trees = new Trees(4, false)
  readonly machines: StateMachine[] = []
  readonly told: unknown[] = []
  readonly unreadableRows: UnreadableRows
  nowMs = 0
  scans = 0
  #ends: ((outcome: unknown) => void)[] = []

  constructor(
    page: { readonly unreadable: boolean; readonly failed?: boolean } = { unreadable: true },
    moving = PARTITION,
  ) {
    const row = page.unreadable ? ('unreadable' as const) : NOTHING
    this.scanTree()
    const ring = {
      moving: new Map([[moving, {}]]),
      partitions: 4,
      holders: Array.from({ length: 4 }, () => PLACEMENT.holders),
      rangeOf: () => ({ from: Uint8Array.of(0x40, 0), to: Uint8Array.of(0x80, 0) }),
      placementOf: () => PLACEMENT,
    }
    this.unreadableRows = new UnreadableRows({
      clock: { monotonicMs: () => this.nowMs },
      log: { warn: (event, fields) => this.told.push([event, fields]) },
      losses: { found: (cause, partitions) => this.told.push([cause, { partitions }]) },
      guard: {
        state: 'open',
        scan: (_range, done) => {
          this.scans++
          done({
            rows: [{ rowKey: ROW_KEY, row }],
            next: undefined,
            damaged: true,
            failed: page.failed === true,
          })
        },
      },
      membership: { self: 'me', state: { changes: [] } as never, ring: ring as never },
      conversations: {
        nextId: () => 7,
        begin: (machine, _nowMs, done) => {
          this.machines.push(machine)
          this.#ends.push(done as (outcome: unknown) => void)
        },
      },
      trees: this.trees,
    })
  }

  /** The tree is built by a scan that meets the row. */
  scanTree(): void {
    this.trees.invalidateAll()
    for (let wish = this.trees.nextScan(); wish !== undefined; wish = this.trees.nextScan())
      this.trees.scanned({ rows: [{ rowKey: ROW_KEY, row: 'unreadable' }], next: undefined })
  }

  tick(): void {
    this.unreadableRows.tick(this.nowMs, () => true)
  }

  end(outcome: 'recovered' | 'nowhere' | 'later'): void {
    this.#ends.pop()!(outcome)
  }
}

test('unreadable rows that no replica has are left behind, and logged', (t) => {
  const node = new Node()
  t.true(node.trees.hasUnreadableRows(PARTITION))
  node.tick()
  t.is(node.machines.length, 1)
  t.true(node.trees.hasUnreadableRows(PARTITION), 'nobody has answered yet')
  node.end('nowhere')
  t.false(node.trees.hasUnreadableRows(PARTITION))
  t.is(node.unreadableRows.leftBehind, 1)
  t.deepEqual(node.told, [
    ['rows-left-behind', { partition: PARTITION, rows: 1 }],
    ['damage', { partitions: [PARTITION] }],
  ])
})

test('an unreadable row in a partition that stays does not block the transfer of others', (t) => {
  const node = new Node({ unreadable: true }, PARTITION + 1)
  node.tick()
  t.is(node.machines.length, 1)
  node.end('nowhere')
  t.false(node.trees.hasUnreadableRows(PARTITION))
})

test('a partition stays marked while a replica that may have the row cannot be asked; it is asked again', (t) => {
  const node = new Node()
  node.tick()
  node.end('later')
  node.tick()
  t.is(node.scans, 1, 'not at once')
  t.true(node.trees.hasUnreadableRows(PARTITION))
  node.nowMs = 5_000
  node.tick()
  t.is(node.scans, 2)
  node.end('recovered')
  t.true(node.trees.hasUnreadableRows(PARTITION), 'the row that came back has its tree built anew')
  t.deepEqual([node.told.length, node.unreadableRows.leftBehind], [0, 0])
})

test('a scan that failed, or shows damage without a row, closes nothing', (t) => {
  for (const page of [{ unreadable: true, failed: true }, { unreadable: false }]) {
    const node = new Node(page)
    node.tick()
    t.deepEqual([node.machines.length, node.trees.hasUnreadableRows(PARTITION)], [0, true])
  }
})

test('a mark from a later scan is not cleared by earlier answers', (t) => {
  const node = new Node()
  node.tick()
  node.scanTree()
  node.end('nowhere')
  t.true(node.trees.hasUnreadableRows(PARTITION))
  t.is(node.unreadableRows.leftBehind, 0)
})

/** The outcome of recovering a row, given these answers. */
function recovered(
  asked: 'majority' | 'everybody',
  answers: Readonly<Record<string, ReplicaStatus | 'damaged'>>,
): unknown {
  const machine = new RecoverRowMachine(7, 'me', ROW_KEY, PLACEMENT, 5_000, asked)
  const out: Effect<never>[] = []
  machine.start(0, out)
  machine.step({ kind: 'row', object: undefined } as never, 0, out)
  const to = out.flatMap((effect) => (effect.kind === 'send' ? [effect.to] : []))
  for (const from of to) {
    const damaged = answers[from] === 'damaged'
    const status = damaged ? ReplicaStatus.unknown : answers[from]
    const message = { type: 'replicaRow', id: 7, status, damaged, incomplete: false, object: NOTHING }
    if (status !== undefined) machine.step({ kind: 'answer', from, message } as never, 1, out)
  }
  machine.expire(5_000, out)
  return out.flatMap((effect) => (effect.kind === 'done' ? [effect.outcome] : []))[0]
}

test('a row is nowhere when a majority of the owners has none, or for a move when nobody at all has any', (t) => {
  const { missing, unknown } = ReplicaStatus
  t.is(recovered('majority', { a: missing, b: missing }), 'nowhere')
  t.is(recovered('everybody', { a: missing, b: missing }), 'later')
  t.is(recovered('everybody', { a: missing, b: unknown, new: missing }), 'later')
  t.is(recovered('everybody', { a: missing, b: missing, new: missing }), 'nowhere')
})

test('an owner whose row is corrupt is not waited for, unlike one that cannot read right now', (t) => {
  const { missing, unknown } = ReplicaStatus
  t.is(recovered('majority', { a: missing, b: 'damaged' }), 'nowhere')
  t.is(recovered('majority', { a: missing, b: unknown }), 'later')
  t.is(recovered('majority', { b: 'damaged' }), 'later')
  t.is(recovered('everybody', { a: 'damaged', b: 'damaged', new: missing }), 'nowhere')
})
