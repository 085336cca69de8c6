/** Fuzzes the decoders of the peer protocol. */
import * as fc from 'fast-check'
import { limits } from '../../../../src/common/limits.js'
import {
  type CopiedRow,
  decodePage,
  decodeRows,
  encodePage,
  encodeRows,
} from '../../../../src/formats/backup-rows.js'
import { ByteWriter, WireError } from '../../../../src/formats/bytes.js'
import { crc32c } from '../../../../src/kernel/index.js'
import type { Hello } from '../../../../src/ports/network.js'
import { FrameError, PIECE_HEADER_BYTES, Reassembly, sealPiece } from '../../../../src/wire/frame.js'
import * as handshake from '../../../../src/wire/handshake.js'
import { decodeRestored, encodeRestored } from '../../../../src/wire/member-proxy.js'
import { decodeBatch, encodeMessage, type Message } from '../../../../src/wire/messages.js'
import { message } from '../../../support/model/messages.js'
import { decoded, roundTrip, type Target } from '../target.js'

function encoded(messages: readonly Message[]): Buffer {
  const writer = new ByteWriter(256)
  for (const one of messages) encodeMessage(writer, one)
  return writer.take()
}

function messagesIn(frame: Uint8Array): Message[] {
  const messages: Message[] = []
  decodeBatch(frame, (one) => messages.push(one))
  return messages
}

const SAMPLES = await fc.sample(message, { seed: 1, numRuns: 400 })

const messages: Target = {
  name: 'messages',
  seeds: () => SAMPLES.map((one) => encoded([one])),
  run: (bytes) => roundTrip(bytes, messagesIn, encoded, WireError),
}

const LIMITS = { frameBytes: 4096, partialFrames: 4, partialBytes: 8192 }

/** Pieces, each with two bytes of length before it; their checksums are put right, so that what lies behind is reached. */
const frames: Target = {
  name: 'frames',
  seeds: () => [pieces([3, 0, 20]), pieces([3, 0, 5], [1, 1, 30], [3, 0, 9])],
  run(bytes) {
    const reassembly = new Reassembly(LIMITS, crc32c)
    decoded(() => {
      for (let at = 0; at + 2 <= bytes.length;) {
        const end = at + 2 + bytes.readUInt16LE(at)
        const piece = Buffer.from(bytes.subarray(at + 2, end))
        if (piece.length > PIECE_HEADER_BYTES && piece[0] !== 0)
          piece.writeUInt32LE(crc32c(piece.subarray(4)) >>> 0)
        const frame = reassembly.take(piece)
        if (frame !== undefined && frame.length > LIMITS.frameBytes)
          throw new Error('a frame beyond the limit')
        at = end
      }
    }, FrameError)
    if (reassembly.unfinished > LIMITS.partialFrames) throw new Error('more frames are begun than may be')
  },
}

function pieces(...all: readonly (readonly [flags: number, stream: number, length: number])[]): Buffer {
  return Buffer.concat(
    all.flatMap(([flags, stream, length]) => {
      const piece = Buffer.alloc(PIECE_HEADER_BYTES + length, 7)
      sealPiece(piece, flags, stream, length, (bytes) => crc32c(bytes) >>> 0)
      return [Buffer.from([piece.length & 255, piece.length >> 8]), piece]
    }),
  )
}

const HELLO: Hello = {
  nodeId: 'a'.repeat(32),
  clusterId: 'b'.repeat(32),
  name: 'n1',
  peerAddress: '127.0.0.1:7500',
  boot: 7,
  incarnation: 'c'.repeat(16),
  wireMin: 1,
  wireMax: 6,
  storageMin: 1,
  storageMax: 1,
  build: '0.1.0',
  encrypts: true,
}
const NONCE = new Uint8Array(32).fill(5)

/** Unknown extensions are skipped, so a round trip must keep the meaning, not the bytes. */
const handshakes: Target = {
  name: 'handshakes',
  seeds: () => [
    handshake.encodeBegin({ channel: 'data', nonce: NONCE }),
    handshake.encodeChallenge({ nonce: NONCE, nodeId: 'a'.repeat(32) }),
    handshake.encodeProof({ link: 'd'.repeat(32), hello: HELLO, seeks: '127.0.0.1:7501' }),
    handshake.encodeAnswer({ verdict: 'welcome', hello: HELLO }),
    handshake.encodeAnswer({
      verdict: 'duplicate',
      hello: {
        ...HELLO,
        session: '1'.repeat(16),
        view: { boot: 2, session: '2'.repeat(16), claim: 'running', isApart: true },
        summary: { members: 'n1, n2', keys: 7 },
      },
    }),
    handshake.encodeAnswer({ verdict: 'welcome', hello: { ...HELLO, clusterId: '' } }),
  ],
  run(bytes) {
    roundTrip(bytes, handshake.decodeBegin, handshake.encodeBegin, WireError)
    roundTrip(bytes, handshake.decodeChallenge, handshake.encodeChallenge, WireError)
    roundTrip(bytes, handshake.decodeProof, handshake.encodeProof, WireError)
    roundTrip(bytes, handshake.decodeAnswer, handshake.encodeAnswer, WireError)
  },
}

const ROWS: readonly CopiedRow[] = ['a', 'b', 'bb'].map((key) => ({
  rowKey: Buffer.from(`\0\0\x01b${key}`),
  object: Buffer.from(key.repeat(9)),
}))

const copiedRows: Target = {
  name: 'copied-rows',
  seeds: () => [
    encodeRows(ROWS),
    encodePage({
      incomplete: true,
      ring: '1'.repeat(16),
      next: Buffer.from('next'),
      digests: false,
      rows: ROWS,
    }),
    encodeRestored({ written: 1, known: 2, held: 3, failed: 4 }),
  ],
  run(bytes) {
    roundTrip(bytes, decodeRows, encodeRows, WireError)
    roundTrip(bytes, decodePage, encodePage, WireError)
    decoded(() => decodeRestored(bytes), WireError)
  },
  mostBytes: 2 * limits.keyBytes,
}

export const WIRE: readonly Target[] = [messages, frames, handshakes, copiedRows]
