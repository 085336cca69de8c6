/**
 * Node's timers, out of the reach of fake timers. Clients and embedded nodes run inside the tests of applications, which replace the global ones:
 * a call that waited for a faked `setImmediate` would never be answered.
 *
 * Test runners also replace the members of `node:timers`, so the functions are copied when the package is loaded.
 */
import * as timers from 'node:timers'

export { performance } from 'node:perf_hooks'

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = timers

const RESOLVED = Promise.resolve()

/** Runs `run` once the current event is handled, before any other. `nextTick` and `queueMicrotask` may be faked. */
export function afterEvent(run: () => void): void {
  void RESOLVED.then(run)
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
