/** When a warm-up may end. */
import { median } from '../../support/measure/statistics.js'

const SPAN = 3
const TOLERANCE = 0.05

/**
 * True if an operation cost as much in the last three windows as in the three before, and the compiler is nearly idle.
 * The cost alone also stands still while slow code waits for a busy compiler.
 */
export function isSteady(
  windows: readonly { readonly cpuUs: number; readonly compilerUs: number }[],
): boolean {
  if (windows.length < 2 * SPAN) return false
  const costs = windows.map(({ cpuUs }) => cpuUs)
  const [before, now] = [median(costs.slice(-2 * SPAN, -SPAN)), median(costs.slice(-SPAN))]
  const compiling = median(windows.slice(-SPAN).map(({ compilerUs }) => compilerUs))
  return Math.abs(now - before) <= TOLERANCE * now && compiling <= TOLERANCE * now
}
