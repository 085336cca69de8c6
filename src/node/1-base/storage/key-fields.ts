import { splitRowKey } from '../../../kernel/index.js'

/** Names a key in the log. Only for a value that is given up, which the operator may have to write again. */
export function keyFields(rowKey: Uint8Array): { bucket: string; key: string } {
  const { bucket, key } = splitRowKey(rowKey)
  return { bucket: Buffer.from(bucket).toString(), key: Buffer.from(key).toString() }
}
