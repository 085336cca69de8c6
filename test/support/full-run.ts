/** What differs between the run for each change and the full one of each night (docs/internals/testing.md). */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Declare } from './needing.js'

export const IS_FULL = process.env.FULL === '1'

/** A size that is smaller in the run for each change. */
export function sized<Size>(usual: Size, full: Size): Size {
  return IS_FULL ? full : usual
}

/** How many random cases to try: `full` in the full run, and otherwise a fifth. */
export function cases(full: number): number {
  return sized(Math.ceil(full / 5), full)
}

/** Further variants of a test, which only the full run has. */
export function inFullRun<const Variant>(...variants: Variant[]): Variant[] {
  return IS_FULL ? variants : []
}

/**
 * The pause between the requests of a client that works while its test waits for something else. Without it, a few
 * clients take all cores for as long as that lasts, as they do in the full run.
 */
export async function thinkTime(meanMs = 100): Promise<void> {
  if (!IS_FULL) await sleep(2 * meanMs * Math.random())
}

/**
 * Declares a further case, on real processes, of what another test checks in every run. The slow tests have it only in
 * the full run. A file that is run by name has all its tests.
 */
export function variant(declare: Declare): Declare {
  return process.env.TEST_WITHOUT_VARIANTS === '1' ? () => {} : declare
}
