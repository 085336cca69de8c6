/** The seeds of the tests in this folder. `COPY_SEEDS=5001-6000` or `COPY_SEEDS=7` chooses others. */
import { IS_FULL } from '../../support/full-run.js'

/** A group takes half a minute on an idle machine, and many times that on a loaded one. */
export const GROUP_TIMEOUT_MS = 1_800_000

/** Each group is one test. */
export function seedGroups(usual: number, size: number): number[][] {
  const given = process.env.COPY_SEEDS || `1-${IS_FULL ? 5 * usual : usual}`
  if (!/^\d+(-\d+)?$/.test(given)) throw new Error('COPY_SEEDS must be a seed, or a range such as 1-100')
  const [first, last = first] = given.split('-').map(Number) as [number, number?]
  const all = Array.from({ length: last - first + 1 }, (_, at) => first + at)
  return Array.from({ length: Math.ceil(all.length / size) }, (_, at) =>
    all.slice(at * size, (at + 1) * size),
  )
}

/** The failure of a seed, with its number. Empty if it passes. */
export async function failureOf(seed: number, play: () => Promise<void>): Promise<string[]> {
  try {
    await play()
    return []
  } catch (error) {
    return [`seed ${seed}: ${(error as Error).message.slice(0, 4_000)}`]
  }
}
