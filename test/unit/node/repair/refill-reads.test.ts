/** A lookup that finds nothing during a refill, and returns only after the refill has brought the row and ended. */
import test from 'ava'
import { liveCount } from '../../../../src/kernel/index.js'
import type { Found } from '../../../../src/node/1-base/api/requests.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

test('a read that is held across the end of a refill does not count', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [holder, , wiped] = cluster.hosts as [SimHost, SimHost, SimHost]
  const isRefilling = () => wiped.node?.health().warnings.join().includes('being refilled') === true
  cluster.write(holder, 'put', 'k')
  cluster.kill([wiped])
  wiped.disk.wipe()
  const pages: (() => void)[] = []
  cluster.filter(({ type }, _from, _to, send) => type === 'rangeRows' && pages.push(send) > 0)
  cluster.start([wiped])
  cluster.until('refilling', () => isRefilling() && pages.length > 0)

  // The others answer only after the lookup, so the read ends with that if it counts.
  const lookups: (() => void)[] = []
  const answers: (() => void)[] = []
  cluster.filter(({ type }, _from, _to, send) => type === 'replicaRow' && answers.push(send) > 0)
  let read: Found | undefined
  wiped.disk.holdRead = (tell) => lookups.push(tell)
  wiped.process!.enter('request', () =>
    wiped.node!.get(
      { bucket: BUCKET, key: Buffer.from('k'), r: 1, deadlineMs: wiped.clock.monotonicMs() + 30_000 },
      (outcome) => {
        read = outcome as Found
      },
    ),
  )
  cluster.wait(20)
  wiped.disk.holdRead = undefined
  t.is(lookups.length, 1)

  for (const send of pages) send()
  cluster.until('refilled', () => !isRefilling())
  lookups[0]!()
  cluster.wait(20)
  t.is(read, undefined)
  for (const send of answers) send()
  cluster.until('answered', () => read !== undefined)
  t.is(liveCount(read!.object!), 1)
})
