/** One digest for a member's page: of all that a merge takes from it, except the values, for which their own digests vouch. */
import { DIGEST_BYTES, objectDigest } from '../../kernel/index.js'
import type { KeyPage } from '../../wire/messages.js'

/** The length of the key, and the flags. */
const HEAD_BYTES = 3

export function pageDigest({ keys, done }: Pick<KeyPage, 'keys' | 'done'>): Uint8Array {
  let size = 1
  for (const { key, digest } of keys) size += HEAD_BYTES + key.length + digest.length
  const bytes = Buffer.allocUnsafe(size)
  let at = 0
  bytes[at++] = done ? 1 : 0
  // Loops are cheaper than native copies of so few bytes.
  for (const { key, live, conflict, digest } of keys) {
    bytes[at++] = key.length >> 8
    bytes[at++] = key.length
    bytes[at++] = (live ? 1 : 0) | (conflict ? 2 : 0) | (digest.length << 2)
    for (let i = 0; i < key.length; i++) bytes[at++] = key[i]!
    for (let i = 0; i < digest.length; i++) bytes[at++] = digest[i]!
  }
  const digest = Buffer.allocUnsafe(DIGEST_BYTES)
  objectDigest(bytes, digest)
  return digest
}
