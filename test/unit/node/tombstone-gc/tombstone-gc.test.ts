/** Tombstone GC obeys the background rate limit in its scans, and in the start and size of its rounds. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { TombstoneGc, type TombstoneGcDeps } from '../../../../src/node/4-upkeep/tombstone-gc/tombstone-gc.js'
import { Governor } from '../../../../src/protocol/background/governor.js'
import type { Effect } from '../../../../src/protocol/effects.js'
import { GcHistory } from '../../../../src/protocol/tombstone-gc/history.js'
import { GcWatchList } from '../../../../src/protocol/tombstone-gc/watch-list.js'
import { objectOf } from '../../../support/model/objects.js'
import { openGate } from '../../../support/scripted/fake-node.js'

const SELF = 'me'
const GONE = objectOf('x', { tombstone: true })

/** The only member, first owner of more tombstones than any round takes. */
function coordinator() {
  const governor = new Governor(0, limits.background)
  const asked: number[] = []
  const scans: boolean[] = []
  let nowMs = 0
  const graves = Array.from({ length: 2 * limits.gcKeys }, (_, index) => ({
    rowKey: makeRowKey(Buffer.from('b'), Buffer.from(`k${index}`)),
    isLive: false,
    sinceMs: 0,
  }))
  const deps = {
    governor,
    trees: { stale: 0 },
    everyMs: 10,
    afterMs: 0,
    pruneAfterMs: 0,
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs, earliestMs: () => nowMs },
    random: { below: () => 0, bytes: () => new Uint8Array(8) },
    log: { debug: () => {} },
    peers: { isUp: () => true },
    begun: new GcHistory('0'.repeat(16), true, 1),
    progress: { tell: () => {} },
    conversations: { nextId: () => 1, rowKeys: () => [] },
    guard: {
      stats: { freeBytes: -1 },
      state: 'open',
      write: () => {},
      slices: { run: (_: string, slice: () => unknown) => slice() },
    },
    membership: {
      self: SELF,
      confirmed: true,
      digest: new Uint8Array(16),
      gate: openGate(),
      ring: { ownersOf: () => [SELF], holdersOf: () => [SELF] },
      state: { changes: [{ kind: 'join', member: SELF }], facts: [{ id: SELF, incomplete: false }] },
    },
    replica: {
      expiryIndex: { nextExpiryMs: Number.POSITIVE_INFINITY },
      gcWatchList: new GcWatchList(),
      tombstones: {
        count: graves.length,
        prunable: 0,
        kindOf: () => 'tombstone',
        nowMs: 0,
        tick: (_: number, isAllowed: () => boolean) => scans.push(isAllowed()),
        due: ({ maxKeys }: { maxKeys: number }) => graves.slice(0, maxKeys),
        has: () => true,
        forget: () => {},
      },
      readMany: (keys: readonly Uint8Array[], done: (rows: unknown[]) => void) =>
        done(keys.map(() => ({ object: GONE, known: true, incomplete: false }))),
    },
    perform: ({ message }: Extract<Effect, { kind: 'send' }>) => {
      if (message.type === 'gcAsk') asked.push(message.keys.length)
    },
  }
  const tombstoneGc = new TombstoneGc(deps as unknown as TombstoneGcDeps)
  const tick = (ms: number) => {
    nowMs += ms
    governor.tick(nowMs)
    tombstoneGc.tick(nowMs)
  }
  return { governor, asked, scans, tick }
}

test('no round begins while tombstone GC owes units, and one does once they are paid off', (t) => {
  const { governor, asked, tick } = coordinator()
  governor.spend('reaping', governor.rateLimit)
  for (let ms = 0; ms < 450; ms += 25) tick(25)
  t.is(asked.length, 0)
  for (let ms = 0; ms < 600; ms += 25) tick(25)
  t.is(asked.length, 1)
})

test('the search for tombstones obeys the budget of scans, and holds up no round', (t) => {
  const { governor, asked, scans, tick } = coordinator()
  governor.spend('trees', governor.rateLimit)
  for (let ms = 0; ms < 450; ms += 25) tick(25)
  t.deepEqual([asked.length, scans.includes(true)], [1, false])
  for (let ms = 0; ms < 600; ms += 25) tick(25)
  t.true(scans.includes(true))
})

test('a round takes no more keys than the rate limit allows, and is paid for', (t) => {
  const { governor, asked, tick } = coordinator()
  tick(25)
  t.is(asked.length, 1)
  t.true(asked[0]! <= Math.max(32, governor.rateLimit / 4), `${asked[0]} keys`)
  t.true(asked[0]! >= 32)
  t.true(governor.spentBy('reaping') >= asked[0]! / 16)
})
