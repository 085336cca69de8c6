/**
 * Large responses are encoded piece by piece, as the client reads. So a list of siblings needs no more memory than its
 * object, however many clients ask, and does not block other requests.
 */

import type { ServerResponse } from 'node:http'
import { isBytes } from '../../common/values/realms.js'

/** Bytes as they are, or a value that is written as base64. */
export type BodyPart = Uint8Array | { readonly base64Of: Uint8Array }

/** Input bytes per piece of base64. Must be a multiple of three. */
const PIECE_BYTES = 48 * 1024

export class StreamedBody {
  readonly length: number
  readonly #parts: readonly BodyPart[]

  constructor(parts: readonly BodyPart[]) {
    this.#parts = parts
    this.length = parts.reduce((sum, part) => sum + lengthOf(part), 0)
  }

  /** Strings are ASCII. */
  *pieces(): Generator<Uint8Array | string, void> {
    for (const part of this.#parts) {
      if (isBytes(part)) yield part
      else {
        const { buffer, byteOffset, length } = part.base64Of
        const bytes = Buffer.from(buffer, byteOffset, length)
        for (let at = 0; at < length; at += PIECE_BYTES) yield bytes.toString('base64', at, at + PIECE_BYTES)
      }
    }
  }

  whole(): Buffer {
    const bytes = (piece: Uint8Array | string) =>
      typeof piece === 'string' ? Buffer.from(piece, 'latin1') : piece
    return Buffer.concat([...this.pieces()].map(bytes), this.length)
  }

  /** Writes the body, respecting backpressure. */
  pipeTo(response: ServerResponse): void {
    const pieces = this.pieces()
    const goOn = (): void => {
      while (!response.destroyed) {
        const { value: piece } = pieces.next()
        if (piece === undefined) {
          response.end()
          return
        }
        const isTaken = typeof piece === 'string' ? response.write(piece, 'latin1') : response.write(piece)
        if (!isTaken) {
          response.once('drain', goOn)
          return
        }
      }
    }
    goOn()
  }
}

function lengthOf(part: BodyPart): number {
  return isBytes(part) ? part.length : Math.ceil(part.base64Of.length / 3) * 4
}
