/** The names of a host's own tokens. */

/** The unit's token and the operator's. */
export const HOST_SCOPES = ['status', 'admin'] as const
export type HostScope = (typeof HOST_SCOPES)[number]

export function hostTokenName(scope: HostScope, member: string): string {
  return `${scope}-${member}`
}
