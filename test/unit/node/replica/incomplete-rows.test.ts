/** Rows that were written over unreadable ones, as a node finds them on its disk after a restart. */

import test from 'ava'
import { setIncomplete } from '../../../../src/kernel/index.js'
import { Replica } from '../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { Publisher, type PublisherDeps } from '../../../../src/node/6-features/watch/publisher.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import type { WatchRows } from '../../../../src/wire/messages.js'
import { openGate } from '../../../support/scripted/fake-node.js'
import { rowKeyOf, World } from '../storage/storage-world.js'

const [WHOLE, MARKED] = [rowKeyOf('whole'), rowKeyOf('marked')]
const hex = (rowKey: Uint8Array) => Buffer.from(rowKey).toString('hex')

function restarted() {
  const before = new World()
  before.open()
  const row = before.row('part')
  setIncomplete(row, true)
  before.write({ type: 'row', rowKey: MARKED, row, isNew: true })
  before.put('whole', 'all')
  before.timeline.run()
  before.close()
  const world = new World(before.disk)
  const report = world.open()
  const suspects: string[] = []
  const quiet = () => {}
  const deps = {
    guard: world.guard,
    scheduler: world.timeline.scheduler,
    log: { debug: quiet, info: quiet, warn: quiet, error: quiet },
    hintBytes: 1 << 20,
    unusedEntries: 16,
    tombstoneBytes: 1 << 20,
    unseen: new UnseenRanges(true),
    lost: 'nothing',
  } as const
  const replica = new Replica(deps, new ActorSource('00'.repeat(8), 1), true, new Trees(4, true), {
    keyEffect: (effect) => effect.kind === 'suspect' && suspects.push(hex(effect.rowKey)),
    hintEffect: quiet,
    wake: quiet,
  })
  return { world, report, replica, suspects }
}

test('every read reports an incomplete row for recovery, from the disk or from the cache', (t) => {
  const { world, replica, suspects } = restarted()
  const reads = [
    () => replica.read(MARKED, () => {}),
    () => replica.read(MARKED, () => {}),
    () => replica.readMany([WHOLE, MARKED], () => {}),
  ]
  for (const read of reads) {
    read()
    world.timeline.run()
    t.deepEqual(suspects.splice(0), [hex(MARKED)])
  }
})

test('a scan reports an incomplete row for recovery, and does not count it as damage', (t) => {
  const { world } = restarted()
  t.false(world.scan()().damaged)
  t.deepEqual([world.incomplete.map(hex), world.guard.stats.rowsDamaged], [[hex(MARKED)], 0])
})

test('an incomplete row keeps a page of a watch from counting only if the member owns it', (t) => {
  for (const owner of ['self', 'other']) {
    const { world, report, replica } = restarted()
    const answers: WatchRows[] = []
    const digest = { high: 1, low: 2 }
    const own = { incarnation: '0'.repeat(16), session: '1'.repeat(16), incomplete: false }
    const ring = { digest, members: [], moving: new Map(), holdersOf: () => [owner] }
    const deps = {
      clock: { monotonicMs: () => 0 },
      bugs: { report: t.fail },
      guard: world.guard,
      replica,
      membership: { self: 'self', own, ring, gate: openGate(), state: { facts: [] } },
      changeLogBytes: 1_000,
      watchPageKeys: 10,
      isConnected: () => true,
      reply: (_to: string, answer: WatchRows) => answers.push(answer),
    }
    const publisher = new Publisher(deps as unknown as PublisherDeps, { own, report, hasRows: true } as never)
    const range = { bucket: Buffer.from('bucket'), prefix: Buffer.alloc(0), exact: false }
    const scan = {
      type: 'watchScan',
      id: 1,
      ring: digest,
      range,
      after: range.prefix,
      maxBytes: 1_000,
    } as const
    publisher.handlers.watchScan!('asker', scan)
    world.timeline.run()
    t.deepEqual(
      answers.map(({ rows, incomplete }) => [rows.length, incomplete]),
      [[2, owner === 'self']],
    )
  }
})
