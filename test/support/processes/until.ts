import { setTimeout as sleep } from 'node:timers/promises'

/** A timeout that outlasts the deadline of a test file. Code that wrongly waits for it fails, and no test needs a stopwatch. */
export const NEVER_MS = 2 * 3_600_000

/** The most that one check counts towards the timeout, so that a paused host does not use it up. */
const LOOK_MS = 15_000
/** The same for the lateness of a timer. */
const LATE_MS = 100

/**
 * Most checks are requests to nodes, which take processor time from other tests: the metrics of three nodes, ten times a
 * second, take a third of a core. So pauses grow with the wait, and faster if a check is costly.
 */
function pauseAfter(spentMs: number, lookMs: number): number {
  return Math.max(20, Math.min(100, spentMs / 10), Math.min(500, spentMs / 3, 20 * lookMs))
}

/** Short enough that a server's timeouts for idle connections cannot stand in for what a test waits for. */
let usualTimeoutMs = 30_000

/** Lengthens the later waits of this test file. On a slow and busy host, node processes need over 30 s to form a cluster. */
export function allowForProcesses(): void {
  usualTimeoutMs = 90_000
}

/** A node has answered that it is not ready. To `until`, the condition does not hold yet. */
export class NotReady extends Error {}

/** Waits for a condition, asking again and again; throws with the description when it does not come about. */
export async function until(
  description: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = usualTimeoutMs,
): Promise<void> {
  let spentMs = 0
  for (;;) {
    const lookedMs = performance.now()
    const answer = condition()
    let cause: NotReady | undefined
    try {
      if (await answer) return
    } catch (error) {
      if (!(error instanceof NotReady)) throw error
      cause = error
    }
    const pausedMs = performance.now()
    const lookMs = Math.min(pausedMs - lookedMs, LOOK_MS)
    // A check that asks no node is cheap, and may wait for a short moment, such as the middle of a command.
    const pauseMs = pauseAfter(spentMs, answer instanceof Promise ? lookMs : 0)
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
    spentMs += lookMs + Math.min(performance.now() - pausedMs, pauseMs + LATE_MS)
    if (spentMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${description}`, { cause })
  }
}

/**
 * Waits for `count` turns of the event loop, of a millisecond or more each. Use it before asserting that a server in this
 * process has not done something: on a slow machine, a single sleep can end before the server has had a turn.
 */
export async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await sleep(1)
}
