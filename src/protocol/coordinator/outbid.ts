/** An owner's refusal of a ballot (updates/promises.ts), as it travels and as it ends a read or a write. */
import type { Failure } from '../../common/errors.js'
import { ByteReader, ByteWriter } from '../../formats/bytes.js'

/** Ends a round early. The update goes on with a higher ballot, if it has time left. */
export const OUTBID: Failure = { status: 'error', code: 'TIMEOUT' }

export function encodePromised(promised: number): Uint8Array {
  const writer = new ByteWriter(8)
  writer.u53(promised)
  return writer.written()
}

/** Throws WireError. */
export function promisedIn(bytes: Uint8Array): number {
  return new ByteReader(bytes).u53()
}
