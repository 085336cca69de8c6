/** Which URLs the HTTP transport asks first in a cluster of several zones. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import type { Platform } from '../../../src/client/platform.js'
import { HttpTargets } from '../../../src/client/transport/http-targets.js'
import type { Fields } from '../../../src/client/transport/target.js'

const FIELDS = { op: 'get', bucket: 'b', key: 'k' }

/** The hosts are named after their zones, and west is `westMs` away. */
function twoSites(given: string | undefined, westMs = 40) {
  const state = { nowMs: 0, lost: '' }
  const platform: Partial<Platform> = {
    monotonicMs: () => state.nowMs,
    later: () => ({ cancel() {} }),
    async fetch(url) {
      const zone = new URL(url).hostname
      if (zone === state.lost) throw new Error('no answer in time')
      state.nowMs += zone === 'west' ? westMs : 1
      return new Response('{}', { headers: { 'Rotunda-Api': '1', 'Rotunda-Zone': zone } })
    },
  }
  const urls = ['east:1', 'east:2', 'west:1', 'west:2'].map((host) => `http://${host}`)
  const targets = new HttpTargets(platform as Platform, urls, undefined, given)
  /** The zones in which the next calls begin. */
  async function zonesAsked(
    calls: number,
    fieldsOf: (call: number) => Fields = () => FIELDS,
  ): Promise<string[]> {
    const zones = new Set<string>()
    for (let call = 0; call < calls; call++) {
      const target = targets.choose({ fields: fieldsOf(call), isWrite: false, tried: [] })
      zones.add(new URL(target.address).hostname)
      await new Promise((resolve) => target.ask(FIELDS, resolve))
      await nextTurn()
    }
    return [...zones]
  }
  return { state, zonesAsked }
}

for (const given of ['east', undefined])
  test(`calls stop beginning in a lost zone, and return to it, with zone ${given}`, async (t) => {
    const { state, zonesAsked } = twoSites(given)
    await zonesAsked(12)
    t.deepEqual(await zonesAsked(4), ['east'])
    state.lost = 'east'
    await zonesAsked(4)
    t.deepEqual(await zonesAsked(4), ['west'])
    state.lost = ''
    state.nowMs += 5_000
    await zonesAsked(2)
    t.deepEqual(await zonesAsked(4), ['east'])
  })

test('equally near zones share the keys, but not the calls of one key, nor local calls', async (t) => {
  const { zonesAsked } = twoSites(undefined, 1)
  const spread = (call: number) => ({ ...FIELDS, key: `k${call}` })
  await zonesAsked(20, spread)
  t.is((await zonesAsked(20, spread)).length, 2)
  t.is((await zonesAsked(8)).length, 1)
  t.is((await zonesAsked(20, (call) => ({ ...spread(call), r: 'local' }))).length, 1)
})
