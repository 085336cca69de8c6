import type { StallJson } from './cluster-json.js'

const CAUSES: Readonly<Record<StallJson['reason'], (names: string) => string>> = {
  'no-room': (names) => `there is no room for it on the disk of ${names}`,
  unreachable: (names) => `${names} cannot be reached`,
  disk: (names) => `writes fail or hang on the disk of ${names}`,
  refilling: (names) => `${names} must be refilled first`,
  unreadable: (names) => `rows are unreadable, or hash trees are still being built, on ${names}`,
  silent: (names) => `requests for rows fail or time out at ${names}`,
}

/** Why a job stands still, in words. */
export function stallCauses(stalls: readonly Pick<StallJson, 'waitsFor' | 'reason'>[]): string {
  const causes = Object.entries(CAUSES).flatMap(([reason, text]) => {
    const names = stalls.filter((stall) => stall.reason === reason).map(({ waitsFor }) => waitsFor)
    return names.length === 0 ? [] : text(names.join(', '))
  })
  return causes.join('; ')
}
