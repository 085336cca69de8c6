/**
 * A quick hash of parsed JSON, in which the order of fields does not count. It spares the comparison of values that differ.
 * Equal hashes prove nothing: it ignores names, and all below `depth`.
 */
export function jsonHash(json: unknown, depth = 8): number {
  let hash = typeof json === 'number' ? (json + json * 1e6) | 0 : 1
  if (typeof json === 'string')
    for (let at = 0; at < json.length; at++) hash = (hash * 31 + json.charCodeAt(at)) | 0
  else if (json && typeof json === 'object' && depth > 0)
    for (const part of Array.isArray(json) ? json : Object.values(json)) hash += jsonHash(part, depth - 1)
  return Math.imul(hash ^ (hash >> 15), 0x2c1b3c6d) >> 2
}
