/** The API tokens of a test cluster. */
import { randomBytes } from 'node:crypto'
import { limits } from '../common/limits.js'
import { type Grant, parseScope, type TokenRecord } from '../protocol/tokens/tokens.js'
import { hashOf, TOKEN_PREFIX } from '../server/access.js'

const TOKEN_BYTES = 32

/** Throws TypeError. */
export function newToken(scopes: readonly string[], wallMs: number): { token: string; record: TokenRecord } {
  const grants = scopes.map((scope) => (typeof scope === 'string' ? parseScope(scope) : undefined))
  if (grants.length === 0 || grants.length > limits.tokenScopes || grants.includes(undefined))
    throw new TypeError(
      `a token takes 1 to ${limits.tokenScopes} scopes, such as 'read', 'write:carts' or 'admin'`,
    )
  const token = TOKEN_PREFIX + randomBytes(TOKEN_BYTES).toString('base64url')
  const hash = hashOf(token)
  const life = { madeMs: Math.floor(wallMs), endsMs: 0, revoked: false }
  return { token, record: { hash, name: `test-${hash.slice(0, 8)}`, ...life, grants: grants as Grant[] } }
}
