/** Who gets data from a member, as its report tells. */

/** The sentences of `ConditionJson.exposure`. Other releases compare them, so they must not change. */
export const EXPOSURES = {
  open: 'anyone who reaches --listen can read and write: require API tokens with --require-auth',
  clear: 'client traffic is not encrypted, so anyone on the network path can read it: see --tls-cert',
} as const

/** `closed`: it requires tokens or client certificates. Undefined if it listens only on loopback without them. */
export type Access = 'open' | 'closed' | undefined

/** Takes a member's condition, or a node's own options. */
export function accessOf(member: {
  readonly exposure?: readonly string[] | undefined
  readonly requiresAuth?: boolean | undefined
}): Access {
  if (member.exposure?.includes(EXPOSURES.open)) return 'open'
  return member.requiresAuth ? 'closed' : undefined
}
