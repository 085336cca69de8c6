import { setTimeout as sleep } from 'node:timers/promises'

/** The most that one check and one sleep count towards the timeout, so that a paused host does not use it up. */
const LOOK_MS = 15_000
const PAUSE_MS = 200

/** Most checks are requests to nodes. Fifty a second through a long wait take processor time from other tests. */
const pauseAfter = (spentMs: number) => Math.min(100, Math.max(20, spentMs / 10))

/** Waits for a condition, asking again and again; throws with the description when it does not come about. */
export async function until(
  description: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = 30_000,
): Promise<void> {
  let spentMs = 0
  for (;;) {
    const lookedMs = performance.now()
    if (await condition()) return
    const pausedMs = performance.now()
    await new Promise((resolve) => setTimeout(resolve, pauseAfter(spentMs)))
    spentMs += Math.min(pausedMs - lookedMs, LOOK_MS) + Math.min(performance.now() - pausedMs, PAUSE_MS)
    if (spentMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${description}`)
  }
}

/**
 * Waits for `count` turns of the event loop, of a millisecond or more each. Use it before asserting that a server in this
 * process has not done something: on a slow machine, a single sleep can end before the server has had a turn.
 */
export async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await sleep(1)
}
