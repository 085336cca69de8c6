/** Compares what `ok-to-stop`, the doctor and the dashboard say about a state with what calls then get. */
import { limits } from '../../../src/common/limits.js'
import { verdictOf } from '../../../src/dashboard/verdict.js'
import { findingsOf } from '../../../src/diagnostics/checks.js'
import { isUp } from '../../../src/diagnostics/members.js'
import { judgeStop } from '../../../src/diagnostics/quorums/ok-to-stop.js'
import { type Ask, surveyMembers, type View } from '../../../src/diagnostics/survey.js'
import type { ClusterView } from '../../../src/node/1-base/api/cluster-view.js'
import { clusterJson, ringJson } from '../../../src/server/http/routes/cluster.js'
import type { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { Prng } from '../sim/prng.js'
import { type Call, failingCalls } from './calls.js'
import { drawState, stop } from './states.js'

/** Longer than any time for which a node remembers calls. */
const QUIET_MS = 70_000

type Claim = 'healthy' | 'ok to stop' | 'all is well' | 'clients are served'

export interface Judged {
  readonly story: readonly string[]
  /** The claims that were put to the test. */
  readonly tested: ReadonlySet<Claim>
  readonly errors: readonly string[]
}

/** `isQuiet`: the questions follow a minute without calls. */
export async function judge(seed: number, isQuiet = seed % 3 === 0): Promise<Judged> {
  const prng = new Prng(`verdicts ${seed}`)
  const { cluster, story } = drawState(prng)
  const running = () => cluster.hosts.filter(({ state, isStopped }) => state === 'up' && !isStopped)
  const [tested, errors] = [new Set<Claim>(), [] as string[]]
  const expectNone = (claim: Claim, by: string, calls: readonly Call[]) => {
    tested.add(claim)
    const texts = new Set(calls.map(({ kind, host, error }) => `${kind} at ${host.name} (${error})`))
    if (texts.size > 0) errors.push(`"${claim}" ${by}, but these fail: ${[...texts].join(', ')}`)
  }

  // One try is enough to show that a call works.
  const tryAll = () => failingCalls(cluster, running(), () => true, 1)
  let failing = tryAll()
  const isHealthy = story.length === 0
  if (isQuiet) {
    story.push('then a minute without calls')
    cluster.wait(QUIET_MS)
  }
  const hasFailed = (call: Call) =>
    failing.some(
      ({ host, kind, partition }) => host === call.host && kind === call.kind && partition === call.partition,
    )
  const stillFailing = (isClaimed: (call: Call) => boolean) =>
    failingCalls(cluster, running(), (call) => hasFailed(call) && isClaimed(call))

  const asked = prng.shuffled(running())[0]
  if (asked === undefined) return { story, tested, errors }
  const { own, ask } = lookThrough(cluster, asked)
  const survey = await surveyMembers(own, ask)
  if (typeof survey === 'string') return { story, tested, errors }
  const findings = findingsOf(survey)
  const { mood, meaning } = verdictOf(own.cluster, ringJson(asked.node!.ring()), findings, survey)
  const spared: SimHost[] = []
  for (const host of running()) {
    const request = { members: [host.name], zones: [] }
    const verdict = await judgeStop(request, own, asked.node!.ownerLists(), ask, asked.node!.savedBuckets())
    if (verdict.okToStop) spared.push(host)
    else if (isHealthy) errors.push(`a healthy cluster cannot spare a member: ${verdict.reasons}`)
  }

  // Only after the questions, which these calls would help to answer.
  if (isQuiet) failing = tryAll()
  const by = `says ${asked.name}`
  if (isHealthy) {
    expectNone('healthy', 'says the seed', failing)
    errors.push(...findings.map(({ problem }) => `the doctor finds in a healthy cluster: ${problem}`))
    errors.push(
      ...cluster.logged('condition-began').map((name) => `${name} logs a condition in a healthy cluster`),
    )
  }
  if (mood === 'well')
    expectNone(
      'all is well',
      by,
      stillFailing(() => true),
    )
  if (/^(Clients are served|Each key has)/.test(meaning)) {
    // The sentence is about the members that it shows as up, and about the cluster's own R and W.
    const up = survey.members.filter(isUp).map(({ name }) => name)
    const isClaimed = ({ host, kind }: Call) => up.includes(host.name) && !kind.endsWith('own quorum')
    expectNone('clients are served', by, stillFailing(isClaimed))
  }
  for (const going of prng.shuffled(spared).slice(0, 1)) {
    stop(cluster, going)
    expectNone(
      'ok to stop',
      `${by} of ${going.name}`,
      failingCalls(cluster, running(), (call) => !hasFailed(call)),
    )
  }
  return { story, tested, errors }
}

/** The host's own view, and those that it fetches from the other members at the same moment. */
export function lookThrough({ timeline }: ScriptedCluster, host: SimHost): { own: View; ask: Ask } {
  const askedMs = timeline.nowMs
  const timed = (view: ClusterView): View => ({
    cluster: clusterJson(view, null),
    askedMs,
    answeredMs: timeline.nowMs,
  })
  const own = timed(host.node!.cluster())
  const views = new Map<string | undefined, View | undefined>()
  const deadlineMs = host.clock.monotonicMs() + limits.defaultTimeoutMs
  for (const { id: member } of own.cluster.members)
    host.process!.enter('request', () =>
      host.node!.view({ member, deadlineMs }, (outcome) =>
        views.set(member, outcome.status === 'ok' ? timed(outcome.cluster) : undefined),
      ),
    )
  timeline.runUntil(askedMs + limits.defaultTimeoutMs, () => views.size === own.cluster.members.length)
  return { own, ask: async (member) => views.get(member) }
}
