/** Finds members that keep starting. */
import type { RestartsJson } from '../../common/status/cluster-json.js'
import { duration } from '../amounts.js'
import type { Check, Finding } from '../finding.js'
import { processesByHost } from '../members.js'

/** Starts within an hour that follow no clean stop. */
const CRASHES = 3
/** Starts of any kind within an hour. Planned work takes fewer: a change of the secret takes three. */
const STARTS = 6
/** Longer than supervisors pause between attempts: Kubernetes waits up to five minutes. */
const GOING_ON_SECONDS = 10 * 60

/** Each witness may have missed starts, so the highest count holds. */
export const restartLoops: Check = ({ members }) => {
  const loops = members
    .flatMap(({ report }) => report?.condition.restarts ?? [])
    .filter(({ starts, crashes }) => crashes >= CRASHES || starts >= STARTS)
    .sort((one, other) => other.starts - one.starts || other.crashes - one.crashes)
  return processesByHost(members).flatMap((host) => {
    // A member's first process takes the others with it, so it is named first.
    for (const { id, name } of host) {
      const worst = loops.find((loop) => loop.id === id)
      if (worst !== undefined) return [loopFinding(name, worst)]
    }
    return []
  })
}

function loopFinding(name: string, { starts, crashes, lastSeconds }: RestartsJson): Finding {
  const isGoingOn = lastSeconds < GOING_ON_SECONDS
  const how = crashes === 0 ? '' : `, ${crashes} of them after a crash or kill or a loss of rows`
  return {
    urgency: isGoingOn ? 'now' : 'soon',
    members: [name],
    problem: `${name} ${isGoingOn ? 'keeps' : 'kept'} restarting: ${starts} times in the last hour${how}, last ${duration(lastSeconds)} ago`,
    remedy:
      crashes >= CRASHES
        ? 'Read its log before each start. If it ends abruptly, it was killed: look at its memory limit (dmesg, OOMKilled) and its liveness probe. If it has storage-mended or storage-fenced, look at its disk'
        : 'Unless you restarted it, find out what stops it: a liveness probe, a supervisor or a deployment',
  }
}
