import test from 'ava'
import * as fc from 'fast-check'
import { type Answer, HEAD_BUFFER_BYTES, ResponseReader } from '../support/load/connection.js'
import { KeyedWorkload, KeySet, type Turn, Values } from '../support/load/workload.js'
import { XorShift } from '../support/load/xorshift.js'

const NOTHING = Buffer.alloc(0)

function answerOf(status: number, context = '', body: Buffer = NOTHING): Answer {
  return { status, context, retryAfterSeconds: 0, body }
}

function turnOf(seed = 1): Turn {
  const out = Buffer.alloc(HEAD_BUFFER_BYTES + 64)
  return { host: 'h', random: new XorShift(seed), out, key: 0, version: 0, writing: false }
}

test('answers are read whole however the bytes are cut', async (t) => {
  const body = Buffer.from('\r\n\r\nHTTP/1.1 500 no\r\n\r\n')
  const one = Buffer.from(
    `HTTP/1.1 200 OK\r\nRotunda-Context: abc\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
  )
  const two = Buffer.from('HTTP/1.1 204 No Content\r\nx: y\r\n\r\n')
  const law = fc.property(fc.array(fc.nat(one.length), { maxLength: 6 }), (cuts) => {
    const reader = new ResponseReader()
    const edges = [0, ...cuts.toSorted((a, b) => a - b), one.length]
    // The socket's buffer is used again: what the reader keeps must be its own.
    const shared = Buffer.alloc(one.length)
    let read: Answer | undefined
    for (let i = 1; i < edges.length; i++) {
      const piece = one.subarray(edges[i - 1], edges[i])
      if (piece.length === 0) continue
      shared.fill(0)
      piece.copy(shared)
      read = reader.push(shared.subarray(0, piece.length))
    }
    const whole = read?.status === 200 && read.context === 'abc' && read.body.equals(body)
    const next = reader.push(two)
    return whole && next?.status === 204 && next.context === '' && next.body.length === 0
  })
  await t.notThrowsAsync(fc.assert(law))
})

test('what is no answer of HTTP/1.1 with a length is an error, never a wait without end', (t) => {
  const read = (text: string) => () => new ResponseReader().push(Buffer.from(text))
  t.throws(read('SSH-2.0-x\r\n\r\n'), { message: /no HTTP/ })
  t.throws(read('HTTP/1.1 200 OK\r\n\r\n'), { message: /without Content-Length/ })
  t.throws(read('HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n'), { message: /chunked/ })
  t.throws(read('HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nab'), { message: /more bytes/ })
  t.throws(read('HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n'), { message: /Content-Length/ })
  t.throws(read('x'.repeat(200_000)), { message: /no end/ })
})

test('a value tells its key and version, and nothing else passes for it', async (t) => {
  const values = new Values(64)
  const law = fc.property(fc.nat(0xffffffff), fc.nat(0xffffffff), fc.nat(63), (key, version, damagedAt) => {
    const bytes = Buffer.alloc(64)
    values.write(key, version, bytes, 0)
    const known = values.versionOf(key, bytes) === version
    const foreign = values.versionOf(key ^ 1, bytes) === undefined
    const short = values.versionOf(key, bytes.subarray(1)) === undefined
    bytes[damagedAt]! ^= 0x80
    return known && foreign && short && values.versionOf(key, bytes) !== version
  })
  await t.notThrowsAsync(fc.assert(law, { numRuns: 1000 }))
})

test('no key is in two hands at a time', (t) => {
  const keys = new KeySet(5)
  const random = new XorShift(3)
  const taken = Array.from({ length: 5 }, () => keys.take(random))
  t.deepEqual(taken.toSorted(), [0, 1, 2, 3, 4])
  keys.giveBack(2)
  t.is(keys.take(random), 2)
})

test('each put carries the context last received, and a get must show the version last acknowledged', (t) => {
  const keys = new KeySet(1)
  const values = new Values(32)
  const puts = new KeyedWorkload({ keys, values, shareOfGets: 0 })
  const gets = new KeyedWorkload({ keys, values, shareOfGets: 1 })
  const turn = turnOf()
  t.notRegex(turn.out.toString('latin1', 0, puts.next(turn)), /Rotunda-Context/)
  t.is(puts.check(turn, answerOf(204, 'c1')), undefined)
  t.regex(turn.out.toString('latin1', 0, puts.next(turn)), /\r\nRotunda-Context: c1\r\n/)
  t.is(puts.check(turn, answerOf(204, 'c2')), undefined)

  const value = (version: number): Buffer => {
    const bytes = Buffer.alloc(32)
    values.write(0, version, bytes, 0)
    return bytes
  }
  const got = (answer: Answer): string | undefined => {
    gets.next(turn)
    return gets.check(turn, answer)
  }
  t.is(got(answerOf(200, 'c2', value(2))), undefined)
  t.regex(got(answerOf(200, 'c1', value(1)))!, /version 1 after 2/)
  t.regex(got(answerOf(200, 'c2', value(2).fill(0)))!, /not the bytes/)
  t.regex(got(answerOf(300, 'c2'))!, /siblings/)
  t.regex(got(answerOf(404))!, /404/)
})

test('after a put that failed the key is read before it is written again', (t) => {
  const keys = new KeySet(1)
  const puts = new KeyedWorkload({ keys, values: new Values(32), shareOfGets: 0 })
  const turn = turnOf()
  puts.next(turn)
  t.regex(puts.check(turn, answerOf(503, '', Buffer.from('{"error":…}')))!, /503/)
  t.regex(turn.out.toString('latin1', 0, puts.next(turn)), /^GET /)
  t.is(puts.check(turn, answerOf(300, 'c9')), undefined)
  t.regex(turn.out.toString('latin1', 0, puts.next(turn)), /^PUT .*Rotunda-Context: c9\r\n/s)
})
