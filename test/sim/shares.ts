/** How many of the falsified answers each checker has caught, and its excuses for the others. */
import { LIES, type Lie } from './check/violation.js'

/**
 * In percent, for the ordinary and the small seeds of CI. Any change of timing moves the shares, so each floor is some points
 * below its share, and further where the samples are few. Raise it when a checker gets stricter.
 * The small seeds give no samples of deleted documents.
 */
const LEAST_CAUGHT: Readonly<Record<Lie, readonly [ordinary: number, small: number]>> = {
  A1: [56, 86],
  A2: [88, 96],
  A3: [78, 95],
  expiry: [50, 85],
  documents: [63, 82],
  'deleted documents': [42, 0],
  'shared keys': [38, 61],
  'deleted shared keys': [34, 64],
  'atomic reads': [84, 70],
  'atomic writes': [100, 100],
  sites: [62, 94],
}

/** Prints the shares. False if one has fallen, or an answer got through without an excuse. */
export function tellShares(counts: ReadonlyMap<string, number>, areSmall: boolean): boolean {
  const lines = (Object.keys(LIES) as Lie[]).flatMap((lie) =>
    linesOf(lie, counts, LEAST_CAUGHT[lie][+areSmall]!),
  )
  for (const line of lines) console.log(line)
  return !lines.some((line) => line.startsWith('error: '))
}

function linesOf(lie: Lie, counts: ReadonlyMap<string, number>, least: number): string[] {
  const prefix = `falsified ${lie}: `
  const verdicts = new Map(
    [...counts].flatMap(([name, count]) =>
      name.startsWith(prefix) ? [[name.slice(prefix.length), count] as const] : [],
    ),
  )
  const all = [...verdicts.values()].reduce((sum, count) => sum + count, 0)
  const percentOf = (verdict: string) => (100 * (verdicts.get(verdict) ?? 0)) / Math.max(1, all)
  const excuses = [...verdicts.keys()]
    .filter((verdict) => verdict !== 'caught')
    .sort((a, b) => percentOf(b) - percentOf(a))
  return [
    `${lie}, ${LIES[lie]}: ${percentOf('caught').toFixed(1)} % of ${all} caught`,
    ...excuses.map((excuse) => `  ${percentOf(excuse).toFixed(1).padStart(5)} % ${excuse}`),
    ...(percentOf('caught') < least ? [`error: the share of ${lie} has fallen below ${least} %`] : []),
    ...(verdicts.has('unexplained') ? [`error: guarantees.md has no excuse for some answers of ${lie}`] : []),
  ]
}
