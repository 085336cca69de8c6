/** Counts and lists in sentences. */

/** `1 partition`, `2 partitions`. */
export function count(number: number, what: string): string {
  return `${number} ${what}${number === 1 ? '' : 's'}`
}

/** "n1", "n1 and n2", "n1, n2 and n3". */
export function joinNames(names: readonly string[]): string {
  return names.length < 2 ? names.join() : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}

/** Of the plan's warning about connection strings. The commands that take a member away print that one too. */
export const STRANDED_REMEDY =
  'Applications with such a string cannot connect after their next start. Find their tokens with "rotunda token list", and give them new strings.'
