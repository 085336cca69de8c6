import test from 'ava'
import { PrunableFingerprints } from '../../../../src/node/2-local/replica/prunable-fingerprints.js'
import type { Membership } from '../../../../src/protocol/membership/membership.js'

const AFTER_MS = 60_000
const WALL_MS = 1_800_000_000_000

/** Three members; those in `away` are not up. */
function world() {
  const away = new Set<string>()
  const membership = { self: 'a', ring: { members: ['a', 'b', 'c'] } } as unknown as Membership
  const peers = { isUp: (id: string) => !away.has(id) } as ConstructorParameters<
    typeof PrunableFingerprints
  >[0]['peers']
  return {
    away,
    prunable: new PrunableFingerprints({ membership, peers, afterMs: AFTER_MS }),
  }
}

test('old versions count as replicated everywhere only after all members have been up for a while', (t) => {
  const { prunable, away } = world()
  const known = () => prunable.at(WALL_MS)?.beforeMs
  prunable.tick(0)
  t.is(known(), 0)
  prunable.tick(AFTER_MS)
  t.is(known(), WALL_MS - AFTER_MS)
  prunable.away()
  t.is(known(), 0, 'at once when one has gone')
  away.add('b')
  prunable.tick(3 * AFTER_MS)
  away.delete('b')
  prunable.tick(4 * AFTER_MS)
  t.is(known(), 0, 'it is back, and may still hand over what it kept')
  prunable.tick(5 * AFTER_MS)
  t.is(known(), WALL_MS - AFTER_MS)
})
