/** Views of bytes. They need Node's Buffer, so the browser's client cannot use them. */

// For the pure layers, which import nothing of Node.
export { isUtf8 } from 'node:buffer'

/** The same memory as a Buffer. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** A copy to keep for long. `Buffer.from` cuts small ones from a pool, of which each would keep 64 KiB alive. */
export function keptCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}

/** One character for each byte. It serves as the key of a Map, and is written out as the same bytes. */
export function latin1(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1')
}

/** Like `Buffer.compare`. A loop is cheaper than that native call for keys and digests. */
export function compareShort(one: Uint8Array, other: Uint8Array): number {
  if (one === other) return 0
  const length = Math.min(one.length, other.length)
  for (let at = 0; at < length; at++) if (one[at] !== other[at]) return one[at]! - other[at]!
  return one.length - other.length
}
