/** Who gets data from a member, as its report tells. */
import type { ConditionJson, MemberJson } from './cluster-json.js'

/** The sentences of `ConditionJson.exposure`. Other releases compare them, so they must not change. */
export const EXPOSURES = {
  open: 'anyone who reaches --listen can read and write: require API tokens with --require-auth',
  clear: 'client traffic is not encrypted, so anyone on the network path can read it: see --tls-cert',
} as const

/** `closed`: it requires tokens or client certificates. Undefined if it listens only on loopback without them, or does not tell. */
export type Access = 'open' | 'closed' | undefined

const LOOPBACK = /^(localhost|127\.[\d.]+|\[::1\]):/i

export function accessOf(
  { address, tls }: Pick<MemberJson, 'address' | 'tls'>,
  condition:
    | { readonly [Field in 'exposure' | 'requiresAuth']?: ConditionJson[Field] | undefined }
    | undefined,
): Access {
  if (condition?.exposure == null) return undefined
  if (condition.exposure.includes(EXPOSURES.open)) return 'open'
  // Releases up to 0.9.0 neither send `requiresAuth` nor pass it on. Beyond loopback, they would have said that they are open.
  const isExposed = condition.exposure.length > 0 || (tls === true && !LOOPBACK.test(address))
  return (condition.requiresAuth ?? isExposed) ? 'closed' : undefined
}
