/**
 * The body of a long answer: made and written piece by piece, as its client takes it. So a list of versions costs no more memory than the object that it shows, however
 * many ask for it, and no other request waits for all of it.
 */

import { isBytes } from '../../realms.js'
import type { Answer } from './types.js'

/** Bytes as they are, or a value that is written as base64. */
export type Part = Uint8Array | { readonly base64Of: Uint8Array }

/** Of bytes that become one piece of base64: a multiple of three. */
const PIECE_BYTES = 48 * 1024

export class LongBody {
  readonly length: number
  readonly #parts: readonly Part[]

  constructor(parts: readonly Part[]) {
    this.#parts = parts
    this.length = parts.reduce((sum, part) => sum + lengthOf(part), 0)
  }

  /** Text is ASCII. */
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

  /** Writes as much as the client takes, and the rest as it takes more. */
  pour(response: Answer): void {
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

function lengthOf(part: Part): number {
  return isBytes(part) ? part.length : Math.ceil(part.base64Of.length / 3) * 4
}
