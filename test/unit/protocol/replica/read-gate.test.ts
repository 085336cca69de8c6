/** The gate beside a model that remembers every moment. */
import test from 'ava'
import { ReadGate } from '../../../../src/protocol/replica/read-gate.js'
import { Prng } from '../../../generated/sim/prng.js'

type Role = 'owner' | 'holder' | 'none'

const KEYS = [0, 64, 128, 192].map((first) => Uint8Array.of(first, 0))

function ringOf(roles: readonly Role[]) {
  return {
    roles,
    partitions: roles.length,
    owners: roles.map((role) => (role === 'owner' ? ['self'] : [])),
    holders: roles.map((role) => (role === 'none' ? [] : ['self'])),
    partitionOf: (rowKey: Uint8Array) => Math.floor((rowKey[0]! * roles.length) / 256),
  }
}

test('the gate counts a read exactly if nothing in its time speaks against it', (t) => {
  const seen = new Set<string>()
  for (let seed = 0; seed < 300; seed++) {
    const prng = new Prng(`gate ${seed}`)
    let now = { ring: ringOf(['owner', 'none']), isWhole: prng.chance(0.7) }
    const gate = new ReadGate('self', now.ring, now.isWhole)
    const moments = [{ ...now, ticket: gate.ticket() }]
    for (let step = 0; step < 8; step++) {
      if (prng.chance(0.3)) {
        now = { ...now, isWhole: prng.chance(0.7) }
        gate.setWhole(now.isWhole)
      } else {
        const roles = now.ring.roles.flatMap((role) =>
          now.ring.partitions < 4 && step === 4 ? [role, role] : role,
        )
        now = {
          ...now,
          ring: ringOf(roles.with(prng.below(roles.length), prng.pick(['owner', 'holder', 'none']))),
        }
        gate.place(now.ring)
      }
      moments.push({ ...now, ticket: gate.ticket() })
    }
    for (const [at, { ticket }] of moments.entries()) {
      const since = moments.slice(at)
      const wasWhole = since.every(({ isWhole }) => isWhole)
      const counts = KEYS.map((key) => {
        const roles = since.map(({ ring }) => ring.roles[ring.partitionOf(key)])
        const isMove = (role: Role | undefined, step: number) =>
          step > 0 && role !== roles[step - 1] && role !== 'holder'
        return wasWhole && !roles.some(isMove)
      })
      const said = [
        gate.wasWhole(ticket),
        gate.countsAll(ticket),
        ...KEYS.map((key) => gate.counts(ticket, key)),
      ]
      t.deepEqual(said, [wasWhole, counts.every(Boolean), ...counts], `seed ${seed}, moment ${at}`)
      seen.add(`${said.slice(0, 3)}`)
    }
  }
  t.is(seen.size, 4)
})
