/** The words that `r` and `w` take beside a number, for every parser of them. */
const OF_BOTH = ['one', 'quorum', 'all', 'local'] as const

export const QUORUM_WORDS = { r: OF_BOTH, w: [...OF_BOTH, 'zones'] } as const

export function quorumWord(name: 'r' | 'w', given: unknown): (typeof QUORUM_WORDS.w)[number] | undefined {
  return QUORUM_WORDS[name].find((word) => word === given)
}

export function quorumSyntax(name: 'r' | 'w'): string {
  return `${QUORUM_WORDS[name].join(', ')} or a number from 1 to N`
}
