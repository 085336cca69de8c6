/** Plays the kubelet and the chart's disruption budget on a state, evicts a pod that may go, and makes calls. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../../house/repository.js'
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { type Call, failingCalls, trickle } from './calls.js'
import { drawHarmlessState } from './harmless-states.js'
import { drawState, stop } from './states.js'

function inChart(template: string, pattern: RegExp): string {
  return pattern.exec(readFileSync(join(ROOT, 'examples/deployment/helm/templates', template), 'utf8'))![1]!
}

const ofProbe = (field: string) =>
  inChart('nodes.yaml', new RegExp(`readinessProbe:.*?${field}: (\\S+)`, 's'))
const IS_FOR_READINESS = ofProbe('path').includes('/health/settled?probe=readiness')
const PERIOD_MS = 1_000 * Number(ofProbe('periodSeconds'))
const FAILURES = Number(ofProbe('failureThreshold'))
const SUCCESSES = Number(ofProbe('successThreshold'))
const MAX_UNAVAILABLE = Number(inChart('disruptions.yaml', /maxUnavailable: (\d+)/))
const ROUNDS = 6
/** Longer than it takes until a node reports a sickness that lasts. */
const LASTING_ROUNDS = 40

const isRunning = ({ state, isStopped }: SimHost) => state === 'up' && !isStopped

/** The last pod of a minority stays in service, since the others may be down. Its calls have no promise. */
function isCutOff({ node }: SimHost): boolean {
  const { members } = node!.cluster()
  return (
    2 * members.filter(({ liveness }) => liveness === 'self' || liveness === 'up').length < members.length
  )
}

/** The pods that are ready after each round of probes, if all were before. `between` runs before each round. */
function probeRounds(
  cluster: ScriptedCluster,
  rounds: number,
  between = (_round: number) => {},
): SimHost[][] {
  const pods = cluster.hosts.map((host) => ({ host, isReady: true, against: 0 }))
  return Array.from({ length: rounds }, (_, round) => {
    between(round)
    cluster.wait(PERIOD_MS)
    for (const pod of pods) {
      const passes = isRunning(pod.host) && pod.host.node!.unsettled(IS_FOR_READINESS).length === 0
      pod.against = passes === pod.isReady ? 0 : pod.against + 1
      if (pod.against === (passes ? SUCCESSES : FAILURES)) Object.assign(pod, { isReady: passes, against: 0 })
    }
    return pods.flatMap(({ host, isReady }) => (isReady ? host : []))
  })
}

/** No pod may leave the service for a fault that all pods share, or for hiccups. */
export async function judgeService(seed: number) {
  const { cluster, story } = drawHarmlessState(new Prng(`service ${seed}`))
  const reasons = new Set<string>()
  const rounds = probeRounds(cluster, LASTING_ROUNDS, (round) => {
    trickle(cluster, round)
    for (const { name, node } of cluster.hosts)
      for (const reason of node?.unsettled(IS_FOR_READINESS) ?? []) reasons.add(`${name}: ${reason}`)
  })
  const short = rounds.filter((ready) => ready.length < cluster.hosts.length)
  const counts = [...new Set(short.map(({ length }) => length))]
  const error = `${counts.join(' or ')} pods are ready for ${(short.length * PERIOD_MS) / 1_000} s (${[...reasons].join('; ')})`
  return { story, tested: new Set(['pods stay in service']), errors: short.length > 0 ? [error] : [] }
}

export async function judgeProbes(seed: number) {
  const prng = new Prng(`verdicts ${seed}`)
  const { cluster, story } = drawState(prng)
  const { hosts } = cluster
  const [tested, errors] = [new Set<string>(), [] as string[]]
  const names = (some: readonly SimHost[]) => some.map(({ name }) => name).join(', ')
  const settled = () => hosts.filter((host) => isRunning(host) && host.node!.unsettled().length === 0)

  // As the manual says, a probe knows no bucket's quorums. Nor do the pods of one chart differ in durability.
  const unpromised = story.join().includes('durability os')
    ? /own quorum|atomic|increment|lock/
    : /own quorum/
  const isPromised = ({ kind }: Call) => !unpromised.test(kind)
  const idOf = ({ host, kind, partition }: Call) => `${host.name} ${kind} ${partition}`
  const failedBefore = new Set(failingCalls(cluster, hosts.filter(isRunning), isPromised, 1).map(idOf))

  const settledBefore = settled()
  const ready = probeRounds(cluster, ROUNDS).at(-1)!
  const able = settled().filter((host) => settledBefore.includes(host))
  if (story.length === 0 && ready.length < hosts.length)
    errors.push(`only ${names(ready)} of a healthy cluster are ready`)
  if (able.length > 0) tested.add('a pod stays in service')
  if (able.length > 0 && ready.length === 0) errors.push(`no pod is ready, but ${names(able)} could serve`)

  const without = (going: SimHost) => ready.filter((host) => host !== going)
  const evictable = hosts.filter(
    (host) => isRunning(host) && without(host).length >= hosts.length - MAX_UNAVAILABLE,
  )
  for (const going of prng.shuffled(evictable).slice(0, 1)) {
    tested.add('may be evicted')
    const serving = without(going).filter((host) => !isCutOff(host))
    stop(cluster, going)
    const failing = failingCalls(
      cluster,
      serving,
      (call) => isPromised(call) && !failedBefore.has(idOf(call)),
    )
    const texts = new Set(failing.map(({ kind, host, error }) => `${kind} at ${host.name} (${error})`))
    if (texts.size > 0)
      errors.push(
        `${names(ready)} are ready, so ${going.name} is evicted, and these fail: ${[...texts].join(', ')}`,
      )
  }
  return { story, tested, errors }
}
