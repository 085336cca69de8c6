/** The refusal of nodes while a member is too old. Clients and commands give it for a node that is too old itself. */
export const RANGES_NEED_UPGRADE =
  'Listings take start, end, reverse, values and r=local once every member is upgraded, and one still runs an older build.'

/** True for that refusal, and for the way in which an older node says it. */
export function lacksRanges(message: string): boolean {
  return message === RANGES_NEED_UPGRADE || /^Unknown \w+ "(start|end|reverse|values|r)"/.test(message)
}
