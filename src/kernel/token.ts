/** Sealed tokens, put together and taken apart in one buffer (crates/kernel/src/token.rs). */
import { binding, outcome } from './binding.js'

/** `keys` is a sequence of pairs: a key id, then its key. */
export const KEY_ID_BYTES = 4
export const TOKEN_KEY_BYTES = KEY_ID_BYTES + 32

/** Bytes of a token's mac. */
export const TOKEN_MAC_BYTES = 16

/**
 * Seals the token in `buffer[start, end)` with the first of `keys`, binding it to all bytes before it. Writes the key
 * id after the token's first byte, and the text at `end + TOKEN_MAC_BYTES`, where it must fit. Returns the text's
 * length.
 */
export function sealToken(keys: Uint8Array, buffer: Uint8Array, start: number, end: number): number {
  return outcome(binding.sealToken(keys, buffer, start, end))
}

/**
 * Decodes and verifies the text at `start` in place. The bytes before it must be those that it was bound to. Returns
 * the token's end, or CODES.BAD_CONTEXT if the text is not canonical base64url or not sealed with one of `keys`.
 */
export function openToken(keys: Uint8Array, buffer: Uint8Array, start: number, textBytes: number): number {
  return outcome(binding.openToken(keys, buffer, start, textBytes))
}
