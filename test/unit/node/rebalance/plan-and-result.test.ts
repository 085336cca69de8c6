/** Plans every kind of change, makes it on the scripted cluster, and compares. Nodes have the defaults of `rotunda start`. */
import test from 'ava'
import { setting } from '../../../../src/config/settings.js'
import type { Changed, Planned, PlanRequest } from '../../../../src/node/1-base/api/administration.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const ZONE = setting('zone').fallback!
const WEIGHT = Number(setting('weight').fallback)

const CHANGES: { [Kind in PlanRequest['kind']]: readonly (PlanRequest & { kind: Kind })[] } = {
  join: [
    { kind: 'join', member: 'n6' },
    { kind: 'join', member: 'n6', weight: 2, zone: 'b' },
    { kind: 'join', member: 'n6,n7', zone: 'west' },
  ],
  leave: [
    { kind: 'leave', member: 'n2' },
    { kind: 'leave', member: 'n2,n3' },
  ],
  remove: [{ kind: 'remove', member: 'n2' }],
  replace: [{ kind: 'replace', member: 'n2', by: 'n6' }],
  weight: [{ kind: 'weight', member: 'n2', weight: 2 }],
  zone: [{ kind: 'zone', member: 'n2,n3', zone: 'c' }],
  split: [{ kind: 'split' }],
  copies: [
    { kind: 'copies', copies: 2 },
    { kind: 'copies', copies: 4 },
  ],
}

/** Five members, and two machines that may join. */
function formed(zones: string): ScriptedCluster {
  const cluster = new ScriptedCluster(7, { partitions: 32, weight: WEIGHT })
  for (const [at, { name }] of cluster.hosts.entries()) cluster.zones.set(name, zones[at] ?? ZONE)
  const members = cluster.hosts.slice(0, 5)
  cluster.start(members, members)
  cluster.settle(members)
  return cluster
}

const named = ({ hosts }: ScriptedCluster, names: string) =>
  hosts.filter(({ name }) => names.split(',').includes(name))
const nodeOf = ({ hosts }: ScriptedCluster) => hosts[0]!.node as RotundaNode

function make(cluster: ScriptedCluster, request: PlanRequest): void {
  const first = cluster.hosts[0]!
  if (request.kind === 'join') {
    const { kind, member, ...place } = request
    Object.assign(cluster.options, place)
    return cluster.start(named(cluster, member), [first])
  }
  const outcome = cluster.ask<Changed>(first, (node, deadlineMs, done) =>
    node.change({ ...request, deadlineMs }, done),
  )
  if (outcome.status !== 'ok') throw new Error(outcome.message)
  if (request.kind === 'replace') cluster.start(named(cluster, request.by), [first])
}

/** The names of each partition's owners, or of its new ones if it moves. */
function ownersOf(cluster: ScriptedCluster): string[][] {
  const node = nodeOf(cluster)
  const names = new Map(node.cluster().members.map(({ id, name }) => [id, name]))
  return node.ownerLists().map((lists) => lists.at(-1)!.map((id) => names.get(id)!))
}

const matches = test.macro((t, zones: string, request: PlanRequest, earlier?: PlanRequest) => {
  const cluster = formed(zones)
  if (request.kind === 'remove' || request.kind === 'replace') {
    cluster.kill(named(cluster, request.member))
    cluster.wait(5_000)
  }
  if (earlier !== undefined) make(cluster, earlier)
  const before = ownersOf(cluster)
  const plan = nodeOf(cluster).plan(request) as Planned
  t.is(plan.moving > 0, earlier !== undefined)
  make(cluster, request)
  const staying = plan.members.filter(({ after }) => after !== undefined)
  cluster.settle(named(cluster, staying.map(({ name }) => name).join()))
  const then = ownersOf(cluster)
  t.deepEqual([then.length, then[0]!.length], [plan.partitions.after, plan.copies.after])
  // A new node's random id decides whose share is rounded up.
  const rounding = request.kind === 'join' ? 1 : 0
  const isNear = (what: string, planned: number, real: number) =>
    t.true(Math.abs(planned - real) <= rounding, `${what} ${real}, and the plan said ${planned}`)
  const gained = then.flatMap((owners, at) =>
    owners.filter((name) => !before[Math.floor((at * before.length) / then.length)]!.includes(name)),
  )
  for (const { name, after } of plan.members) {
    isNear(`${name} holds`, after?.partitions ?? 0, then.filter((owners) => owners.includes(name)).length)
    const planned = plan.moves.reduce((sum, { to, partitions }) => sum + (to === name ? partitions : 0), 0)
    isNear(`${name} receives`, planned, gained.filter((one) => one === name).length)
  }
  if (zones !== '' || 'zone' in { ...earlier, ...request }) return
  t.is(plan.zones, undefined)
  t.is(plan.warnings !== undefined, plan.copies.after < plan.copies.before)
})

for (const zones of ['', 'aabbc']) {
  const title = (request: PlanRequest) =>
    `the plan of ${Object.values(request).join(' ')} matches its result, ${zones ? 'with' : 'without'} zones`
  for (const request of Object.values(CHANGES).flat()) test(title(request), matches, zones, request)
  for (const request of [...CHANGES.remove, ...CHANGES.replace])
    for (const earlier of [...CHANGES.zone, { kind: 'weight', member: 'n3', weight: 0.3 } as const])
      test(`${title(request)}, during the move to a new ${earlier.kind}`, matches, zones, request, earlier)
}
