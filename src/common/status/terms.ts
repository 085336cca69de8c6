/** The fixed words of the status, and what they mean. They stand apart from the schemas, which the dashboard must not load. */

export const ABSENCES = {
  stopped: 'it was stopped cleanly',
  broken: 'its connection broke without notice, as after a crash or kill',
  silent: 'it fell silent, as a frozen process, a dead machine or a broken network does',
} as const

/** Follows the member's name in a warning. `ok-to-stop` of other releases looks for it, so it must not change. */
export const CANNOT_START = 'could not start again'

export const LINK_TROUBLES = {
  breaks: 'keeps breaking',
  slow: 'takes over a second for a round trip',
  drift: 'joins clocks that run at different speeds, so calls may time out early',
} as const

/** `cleanup`: a former owner drops the rows that it has given away. Nodes send the index, so only append. */
export const JOBS = ['move', 'refill', 'cleanup'] as const
export const BACKLOGS = ['hints', 'anti-entropy', 'tombstones', 'expiry', 'scrub'] as const
/** `unreadable`: it has damaged rows, or no hash trees yet. `silent`: it is up, but its answers fail or come too late. */
export const STALL_REASONS = ['no-room', 'unreachable', 'disk', 'refilling', 'unreadable', 'silent'] as const

/** `gentle`: moving data is background work like any other. `urgent`: it does not yield to clients. */
export const PACES = ['gentle', 'normal', 'urgent'] as const

/** What a client has sent in place of its token. */
export const TOKEN_MISTAKES = {
  'no-bearer': 'a token without "Bearer" before it',
  wrapped: 'a token with quotes or other text around it',
  placeholder: 'an empty token, or a word such as "undefined"',
} as const

export const CALLER_FIGURES = ['requests', 'rows', 'bytes', 'refused', 'connections', 'watches'] as const
export const KEY_FIGURES = ['requests', 'bytes'] as const

/** Follows the member's name. */
export function sicknessText({ pauses, pausedMs }: Record<'pauses' | 'pausedMs', number>): string {
  return pauses === 0
    ? 'is sick: it answers much more slowly than the other members'
    : `keeps pausing: its last ${pauses} pauses took ${Math.round(pausedMs / 1_000)} s in all`
}

/** The Dynamo paper's goal: 99.9 % of requests are answered within this time. */
export const GOAL_MS = 300
