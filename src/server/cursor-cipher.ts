/**
 * Encrypts the watch cursors of narrow tokens. The cursor of a prefix has each member's position in its change log,
 * which would tell a browser how many members there are, and how much other users write.
 *
 *   3 │ nonce (16) │ AES-256-GCM of { length (2) │ cursor │ padding } │ tag (16)
 *
 * The result is sealed like any cursor, which binds it to its cluster and range.
 */
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import type { Random } from '../ports/random.js'
import { paddingOf } from '../protocol/watch/cursor.js'

const ENCRYPTED = 3
const NONCE_BYTES = 16
const TAG_BYTES = 16
const INFO = 'rotunda watch cursor v1'

export class CursorCipher {
  /** The first encrypts, and all decrypt. */
  #keys: readonly Buffer[] = []
  readonly #random: Pick<Random, 'bytes'>

  constructor(secrets: readonly Uint8Array[], random: Pick<Random, 'bytes'>) {
    this.#random = random
    this.setSecrets(secrets)
  }

  setSecrets(secrets: readonly Uint8Array[]): void {
    this.#keys = secrets.map((secret) => Buffer.from(hkdfSync('sha256', secret, '', INFO, 32)))
  }

  encrypt(cursor: Uint8Array): Buffer {
    const plain = Buffer.alloc(2 + cursor.length + paddingOf(cursor))
    plain.set(cursor, plain.writeUInt16BE(cursor.length))
    const nonce = this.#random.bytes(NONCE_BYTES)
    const cipher = createCipheriv('aes-256-gcm', this.#keys[0]!, nonce)
    return Buffer.concat([
      Buffer.of(ENCRYPTED),
      nonce,
      cipher.update(plain),
      cipher.final(),
      cipher.getAuthTag(),
    ])
  }

  /** Returns any other bytes as they are: a cursor in the clear, or something that leads to a `restart`. */
  decrypt(bytes: Uint8Array): Uint8Array {
    if (bytes[0] !== ENCRYPTED) return bytes
    for (const key of this.#keys)
      try {
        const nonce = bytes.subarray(1, 1 + NONCE_BYTES)
        const decipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: TAG_BYTES })
        decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
        const plain = decipher.update(bytes.subarray(1 + NONCE_BYTES, -TAG_BYTES))
        decipher.final()
        return plain.subarray(2, 2 + plain.readUInt16BE())
      } catch {
        // Another secret has encrypted it.
      }
    return bytes
  }
}
