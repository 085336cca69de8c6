/** Makes API tokens. A command makes them itself, and gives the cluster only their hashes. */
import { randomBytes } from 'node:crypto'
import { TOKEN_PREFIX } from '../server/access.js'

const TOKEN_BYTES = 32

export function newToken(): string {
  return `${TOKEN_PREFIX}${randomBytes(TOKEN_BYTES).toString('base64url')}`
}
