/** Which machine gets the place of n3: each disk, under each name, at each address, asked or not. */
import test from 'ava'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

type Disk = 'its own disk' | 'an old copy' | 'a replaced disk' | 'an empty disk'
type Where = 'its address' | 'another port' | 'another host'
type Outcome = 'takes the place' | 'joins beside it' | RegExp

const ELSEWHERE = /^The member n3 is at n3:7500, .*--replace n3/
const ALIVE = /n3 is alive/
const RENAMED = /belongs to .*n3/

const PLACE = { of: 'n3', weight: true, zone: true }

// biome-ignore format: one case a line
const CASES: readonly (readonly [Disk, name: string, Where, 'asked' | 'unasked', 'stopped' | 'running', Outcome])[] = [
  ...(['its own disk', 'an old copy', 'a replaced disk', 'an empty disk'] as const).flatMap((disk) => [
    [disk, 'n3', 'its address', 'unasked', 'stopped', 'takes the place'] as const,
    [disk, 'n3', 'another port', 'unasked', 'stopped', 'takes the place'] as const,
    [disk, 'n3', 'another host', 'unasked', 'stopped', disk === 'its own disk' ? 'takes the place' : ELSEWHERE] as const,
    [disk, 'n3', 'another host', 'unasked', 'running', disk === 'an empty disk' ? ALIVE : /Another process runs as n3/] as const,
    [disk, 'n4', 'its address', 'unasked', 'stopped', disk === 'an empty disk' ? 'joins beside it' : RENAMED] as const,
    [disk, 'n4', 'another host', 'unasked', 'stopped', disk === 'an empty disk' ? 'joins beside it' : RENAMED] as const,
  ]),
  ['an empty disk', 'n3', 'another host', 'asked', 'stopped', 'takes the place'],
  ['an empty disk', 'n3', 'another host', 'asked', 'running', ALIVE],
  ['an empty disk', 'n4', 'another host', 'asked', 'running', ALIVE],
]

/** Leaves n3 running on a later disk, or a later start, than the one that it returns. */
function diskOf(cluster: ScriptedCluster, n3: SimHost, disk: Disk) {
  const earlier = n3.disk.snapshot()
  if (disk === 'its own disk' || disk === 'an empty disk') return earlier
  cluster.kill([n3])
  if (disk === 'a replaced disk') n3.disk.wipe()
  cluster.wait(5_000)
  cluster.start([n3])
  cluster.settle()
  return earlier
}

for (const [disk, name, where, asked, state, outcome] of CASES)
  test(`${name} with ${disk} of n3 at ${where}, ${asked}, while n3 is ${state}`, (t) => {
    const cluster = ScriptedCluster.formed(3)
    const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
    cluster.write(n1, 'put', 'key')
    const image = diskOf(cluster, n3, disk)
    if (state === 'stopped') cluster.kill([n3])
    cluster.wait(5_000)
    const rival = cluster.makeMachine(name, where === 'another host' ? 'rival' : 'n3')
    if (where === 'another port') rival.move()
    if (disk !== 'an empty disk') rival.disk.restore(image)
    if (asked === 'asked') cluster.optionsOf.set(name, { place: PLACE })
    cluster.start([rival], [n1, n2])
    const seen = (wanted: string) => n1.node!.cluster().members.find((member) => member.name === wanted)
    if (outcome instanceof RegExp) {
      cluster.until('refused', () => cluster.ended.length > 0)
      t.regex(cluster.ended[0]!.message, outcome)
      if (state === 'stopped') cluster.start([n3])
      cluster.settle()
      t.like(seen('n3'), { peerAddress: 'n3:7500', incomplete: false })
      t.is(cluster.ended.length, 1)
      return
    }
    const isIn = () => seen(name)?.liveness === 'up' && seen(name)?.peerAddress === rival.identity.peerAddress
    cluster.until('joined', isIn)
    if (outcome === 'takes the place') cluster.settle([n1, n2, rival])
    const names = n1.node!.cluster().members.map((member) => member.name)
    t.deepEqual(names.sort(), [...new Set(['n1', 'n2', 'n3', name])])
  })
