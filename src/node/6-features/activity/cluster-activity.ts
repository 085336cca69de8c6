/** Asks every process of the cluster what its clients do, and adds it up. */
import type { ActivitySummary } from '../../../common/status/activity-json.js'
import type { HotSpotJson } from '../../../common/status/cluster-json.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import type { Activity, ActivitySource, ThreadLoad } from '../../1-base/api/administration.js'
import type { MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { Peers } from '../../2-local/peers/peers.js'
import { ActivityTally, callerRows } from './tally.js'

interface ClusterActivityDeps {
  readonly membership: Pick<Membership, 'self' | 'state'>
  readonly peers: Pick<Peers, 'isConnected'>
  readonly memberProxy: Pick<MemberProxy, 'pass'>
  source(): ActivitySource | undefined
  thread(): ThreadLoad
}

interface Report extends ActivitySummary {
  readonly hotSpot: HotSpotJson | undefined
}

export class ClusterActivity {
  readonly #deps: ClusterActivityDeps

  constructor(deps: ClusterActivityDeps) {
    this.#deps = deps
  }

  /** For the status, which every token may read: without subject and key. */
  get publicHotSpot(): HotSpotJson | undefined {
    const spot = this.#hotSpot
    return spot && { ...spot, key: undefined, caller: spot.caller && { ...spot.caller, subject: undefined } }
  }

  /** This process's answer to another one. */
  encodeOwn(): Uint8Array {
    return Buffer.from(JSON.stringify(this.#own()))
  }

  /** Processes that have not answered by the deadline are named in `problems`. */
  survey(deadlineMs: number, done: (activity: Activity) => void): void {
    const { self, state } = this.#deps.membership
    const others = presentMembers(state).filter(({ id }) => id !== self)
    const reports = [this.#own()]
    const problems: string[] = []
    if (others.length === 0) done(activityOf(reports, problems))
    for (const { id, name } of others)
      this.#ask(id, deadlineMs, (report) => {
        if (typeof report === 'string') problems.push(`${name} ${report}, so its clients are left out.`)
        else reports.push(report)
        if (reports.length + problems.length > others.length) done(activityOf(reports, problems))
      })
  }

  get #hotSpot(): HotSpotJson | undefined {
    return this.#deps.source()?.hotSpot(this.#deps.thread())
  }

  #own(): Report {
    return { ...(this.#deps.source()?.lastMinute() ?? new ActivityTally().summary()), hotSpot: this.#hotSpot }
  }

  /** A suspected process is asked too: it may be the overloaded one. */
  #ask(id: string, deadlineMs: number, done: (report: Report | string) => void): void {
    const { peers, memberProxy } = this.#deps
    if (!peers.isConnected(id)) done('is down')
    else
      memberProxy.pass(id, { kind: 'activity' }, deadlineMs, (outcome) =>
        done(outcome.status === 'ok' ? reportIn(outcome.body) : 'does not answer'),
      )
  }
}

function reportIn(body: Uint8Array): Report | string {
  try {
    const report = JSON.parse(Buffer.from(body).toString()) as Report
    return { ...new ActivityTally([report]).summary(), hotSpot: report.hotSpot }
  } catch {
    return 'has sent a malformed report'
  }
}

export function activityOf(reports: readonly Report[], problems: string[]): Activity {
  const sum = new ActivityTally(reports).summary()
  const hotSpots = reports.flatMap(({ hotSpot }) => hotSpot ?? [])
  return {
    status: 'ok',
    callers: callerRows(sum),
    keys: sum.keys,
    slow: sum.slow,
    total: sum.total,
    hotSpots,
    problems: problems.sort(),
  }
}
