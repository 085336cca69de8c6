/** How often requests are sent again while one owner keeps saying that it has another ring. */
import test from 'ava'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const OTHER_RING = { high: 1, low: 2 }

/** n2 answers "stale" to everything, and n3 is silent. Returns the requests that each has been sent. */
function sentDuring(request: (cluster: ScriptedCluster, host: SimHost) => void): number[] {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 0 })
  const [host, stale, silent] = cluster.hosts as [SimHost, SimHost, SimHost]
  const sent = new Map<SimHost, number>()
  cluster.filter((message, _from, to, send) => {
    if (message.type !== 'replicaRead' && message.type !== 'replicaWrite') return false
    sent.set(to, (sent.get(to) ?? 0) + 1)
    Object.assign(message, { ring: OTHER_RING })
    if (to === stale) send()
    return true
  })
  request(cluster, host)
  return [sent.get(stale)!, sent.get(silent)!]
}

test('a read goes to the stale owner ever more slowly, and to the silent one once', (t) => {
  const [toStale, toSilent] = sentDuring((cluster, host) => t.is(cluster.has(host, 'k'), 'TIMEOUT'))
  t.true(toStale! > 5 && toStale! < 20, `${toStale}`)
  t.is(toSilent, 1)
})

test('a write does the same', (t) => {
  const [toStale, toSilent] = sentDuring((cluster, host) =>
    t.throws(() => cluster.write(host, 'put', 'k'), { message: /TIMEOUT/ }),
  )
  t.true(toStale! > 5 && toStale! < 20, `${toStale}`)
  t.is(toSilent, 1)
})
