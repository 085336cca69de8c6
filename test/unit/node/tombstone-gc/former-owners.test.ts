/** Expired values on members that do not own them, in scripted clusters. */
import test from 'ava'
import { objectClock } from '../../../../src/kernel/index.js'
import type { Found } from '../../../../src/node/1-base/api/requests.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEYS = Array.from({ length: 40 }, (_, at) => `k${at}`)

/** The rows with a value, and with `prefix` '' the hints too. */
function valuesOn(hosts: readonly SimHost[], prefix = 'd'): number {
  const hasValue = ({ disk }: SimHost, name: string) => Buffer.from(disk.get(name)!).includes('expiring')
  return hosts.flatMap((host) =>
    host.disk.keys().filter((name) => name.startsWith(prefix) && hasValue(host, name)),
  ).length
}

/** n4 has joined, and died before the former owners could compare their rows with it and drop them. */
function beforeCleanup() {
  const cluster = ScriptedCluster.formed(4, { n: 3, expiryGraceMs: 400 }, 3)
  const [n1, n2, n3, n4] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const others = [n1, n2, n3]
  const expiryMs = n1.timeMs() + 30_000
  for (const key of KEYS) cluster.write(n1, 'put', key, 'all', { value: Buffer.from('expiring'), expiryMs })
  cluster.filter(({ type }, _, to) => to === n4 && type === 'treeNodes')
  cluster.start([n4])
  cluster.settle()
  cluster.kill([n4])
  cluster.filter()
  cluster.wait(3_000)
  return { cluster, n1, n4, others, expiryMs }
}

test('expired values leave all disks while cleanup waits for a dead owner', (t) => {
  const { cluster, n4, others } = beforeCleanup()
  t.is(valuesOn(others), 3 * KEYS.length)
  t.true(valuesOn([n4]) > KEYS.length / 2)
  cluster.wait(35_000)
  t.is(valuesOn(others, ''), 0)

  cluster.start([n4])
  cluster.until('all rows have gone', () =>
    cluster.hosts.every(({ disk }) => !disk.keys().some((name) => name.startsWith('d'))),
  )
})

test('an outdated row of a former owner loses its value too, and undoes no touch', (t) => {
  const { cluster, n1, n4, others, expiryMs } = beforeCleanup()
  const [short, long] = [KEYS.slice(0, 20), KEYS.slice(20)]
  const touch = (key: string, byMs: number) =>
    cluster.write(n1, 'delete', key, 2, { kind: 'touch', expiryMs: expiryMs + byMs, sloppy: false })
  for (const key of short) touch(key, 1_000)
  for (const key of long) touch(key, 3_600_000)
  cluster.wait(35_000)
  // The owners of a key that n4 does not own have three copies, and those of the others two.
  const ofN4 = long.filter((key) =>
    n4.disk.keys().some((name) => name.startsWith('d') && name.endsWith(`b${key}`)),
  )
  t.is(valuesOn(others), 3 * long.length - ofN4.length)

  cluster.start([n4])
  cluster.settle()
  cluster.wait(10_000)
  t.deepEqual(
    KEYS.filter((key) => cluster.has(n4, key)),
    long,
  )
})

test('a former owner drops an expired value that the owners have replaced', (t) => {
  const { cluster, n1, n4, others } = beforeCleanup()
  for (const key of KEYS) {
    const found = cluster.ask<Found>(n1, (node, deadlineMs, done) =>
      node.get({ bucket: BUCKET, key: Buffer.from(key), deadlineMs }, done),
    )
    cluster.write(n1, 'put', key, 2, { context: objectClock((found as Found).object!), sloppy: false })
  }
  t.true(valuesOn(others) > 0)
  cluster.wait(45_000)
  t.is(valuesOn(others, ''), 0)

  cluster.start([n4])
  cluster.settle()
  t.true(KEYS.every((key) => cluster.has(n4, key) === true))
})
