import test from 'ava'
import * as fc from 'fast-check'
import { ByteReader, ByteWriter, WireError } from '../../../src/formats/bytes.js'
import { decodeBatch, encodeMessage, type Message } from '../../../src/wire/messages.js'
import { bytes, message, NOTHING } from '../../support/model/messages.js'

const runs = { numRuns: 2000 }

function encode(messages: readonly Message[]): Buffer {
  const writer = new ByteWriter(16)
  for (const one of messages) encodeMessage(writer, one)
  return writer.take()
}

function decode(frame: Uint8Array): Message[] {
  const messages: Message[] = []
  decodeBatch(frame, (one) => messages.push(one))
  return messages
}

test('every batch of messages comes back as it was', async (t) => {
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 6 }), (messages) => {
      t.deepEqual(decode(encode(messages)), messages)
    }),
    runs,
  )
})

test('arbitrary and damaged bytes give messages or a WireError, nothing else', async (t) => {
  let refused = 0
  const attempt = (frame: Uint8Array) => {
    try {
      decode(frame)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      refused++
    }
  }
  await fc.assert(fc.property(bytes(300), attempt), runs)
  await fc.assert(
    fc.property(message, fc.nat(), fc.nat(255), (one, at, value) => {
      const frame = encode([one])
      frame[at % frame.length] = value
      attempt(frame)
      attempt(frame.subarray(0, at % frame.length))
    }),
    runs,
  )
  t.true(refused > 1000)
})

test('a count larger than its message is refused before anything is allocated for it', (t) => {
  const frame = encode([{ type: 'rangeRows', id: 1, status: 0, incomplete: false, next: NOTHING, rows: [] }])
  frame.writeUInt32LE(0xffff_ffff, frame.length - 4)
  t.throws(() => decode(frame), { instanceOf: WireError })
})

test('integers up to 2^53 − 1 survive, larger ones are refused', (t) => {
  const writer = new ByteWriter(8)
  writer.u53(Number.MAX_SAFE_INTEGER)
  t.is(new ByteReader(writer.take()).u53(), Number.MAX_SAFE_INTEGER)
  t.throws(() => new ByteReader(Buffer.from([0, 0, 0, 0, 0, 0, 0x20, 0])).u53(), { instanceOf: WireError })
})
