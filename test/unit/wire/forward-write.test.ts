import test from 'ava'
import { ByteWriter } from '../../../src/formats/bytes.js'
import { decodeBatch, encodeMessage, type ForwardWrite, type Message } from '../../../src/wire/messages.js'

const NOTHING = Buffer.alloc(0)
const PUT: ForwardWrite = {
  ...{ type: 'forwardWrite', id: 1, leftMs: 2, w: 0, kind: 'put', wallMs: 3 },
  ...{ blind: false, returnObject: false, strict: false, context: NOTHING, attributes: NOTHING },
  ...{ rowKey: Buffer.from('\0\0\x01bk'), operation: Buffer.from('o'), value: Buffer.from('v') },
}
/** The message's head, `leftMs` and `w` come before the flags. */
const FLAGS_AT = 14

function encoded(message: Message): Buffer {
  const writer = new ByteWriter(64)
  encodeMessage(writer, message)
  return Buffer.from(writer.written())
}

function decoded(bytes: Uint8Array): Message[] {
  const messages: Message[] = []
  decodeBatch(bytes, (message) => messages.push(message))
  return messages
}

test('a forwarded write in wire version 20 has the bytes that 0.11.0 sends', (t) => {
  const relayed = { isOrdered: true, isRelayed: true }
  const cases: [Partial<ForwardWrite>, string][] = [
    [{ content: 7, returnObject: true }, '0403000000000000000500000001626b81070000006f'],
    [{ kind: 'replace', blind: true, strict: true }, '1a03000000000000000500000001626b016f'],
    [{ kind: 'touch', blind: true, expiryMs: 5 }, '62050000000000000003000000000000000500000001626b016f'],
    [{ kind: 'delete', ...relayed, content: 7 }, '5103000000000000000500000001626b81070000006f'],
    [{ kind: 'change', blind: true, ...relayed }, 'd203000000000000000500000001626b016f'],
    [{ isOrdered: true }, '1003000000000000000500000001626b016f'],
    [{ ...relayed, isRepeat: true }, '5003000000000000000500000001626b816f'],
  ]
  for (const [fields, hex] of cases) {
    const message = { ...PUT, ...fields, isWire20: true }
    t.is(encoded(message).toString('hex', FLAGS_AT), `${hex}000000000000000076`)
    t.deepEqual(decoded(encoded(message)), [message])
  }
})

test('a repeated ordered put carries its content, its age and mustExist, except in wire version 20', (t) => {
  const repeat = { ...PUT, isOrdered: true, isRepeat: true }
  const full = { ...repeat, content: 7, ageMs: 0, mustExist: true }
  t.deepEqual(decoded(encoded(full)), [full])
  t.deepEqual(decoded(encoded({ ...full, ageMs: 2 ** 40 })), [{ ...full, ageMs: 2 ** 32 - 1 }])
  t.deepEqual(decoded(encoded({ ...full, isWire20: true })), [{ ...repeat, isWire20: true }])
  const first = { ...PUT, isOrdered: true, isWire20: true }
  t.deepEqual(decoded(encoded({ ...first, content: 7 })), [first])
})

test('a forwarded write with an unknown kind or flag is refused', (t) => {
  t.throws(() => decoded(encoded(PUT).fill(5, FLAGS_AT + 1, FLAGS_AT + 2)), { message: /unknown kind/ })
  t.throws(() => decoded(encoded(PUT).fill(128, FLAGS_AT + 3, FLAGS_AT + 4)), { message: /unknown flag/ })
})
