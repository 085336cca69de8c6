import { Duplex } from 'node:stream'
import { connect } from 'node:tls'
import test from 'ava'
import {
  asksForValue,
  coreAddress,
  coreIn,
  coreOf,
  coreProtocol,
  hasRoutingBytes,
  requestedCore,
} from '../../../src/common/network/core-address.js'

/** Captures a TLS ClientHello. */
async function hello(protocols: readonly string[]): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = new Duplex({ read() {}, write: (bytes: Buffer) => resolve(bytes) })
    connect({ socket, ALPNProtocols: [...protocols], servername: 'node.example' }).on('error', () => {})
  })
}

test('the address of a further process has its number for a path', (t) => {
  t.is(coreAddress('10.0.0.1:7400'), '10.0.0.1:7400')
  t.is(coreAddress('[::1]:7400', 12), '[::1]:7400/12')
  t.deepEqual(['[::1]:7400/12', 'a:1', 'a:1/0', 'a:1/x', 'a:1/2/'].map(coreOf), [
    12,
    ...Array<undefined>(4).fill(undefined),
  ])
  t.deepEqual(['/3/metrics', '/3', '/03/a', '/1000/a', '/v1/kv/b/2/'].map(coreIn), [
    3,
    ...Array<undefined>(4).fill(undefined),
  ])
})

test('a request names a process by its target', (t) => {
  const asked = (text: string) => requestedCore(Buffer.from(text))
  t.is(asked('GET /2/peer HTTP/1.1\r\n'), 2)
  t.is(asked('DELETE /130/v1/kv/b/k HTTP/1.1\r\n'), 130)
  t.is(asked('GET /peer HTTP/1.1\r\n'), undefined)
  t.is(asked(' /2/peer'), undefined)
  t.is(asked(''), undefined)
  t.true(asksForValue(Buffer.from('PUT /v1/kv64/Yg/aw HTTP/1.1\r\n')))
  t.false(asksForValue(Buffer.from('GET /v1/ws HTTP/1.1\r\n')))
})

test('within TLS by the protocols that are offered, whatever else is', async (t) => {
  const wanted = await hello(['h2', coreProtocol(7), 'http/1.1'])
  t.is(requestedCore(wanted), 7)
  t.is(requestedCore(await hello(['http/1.1', 'rotunda/', 'rotunda/0', 'rotunda/1234'])), undefined)
  t.is(requestedCore(await hello([])), undefined)
  for (let length = 0; length < wanted.length; length++) t.false(hasRoutingBytes(wanted.subarray(0, length)))
  t.true(hasRoutingBytes(wanted))
})

test('bytes that are no greeting name nobody', async (t) => {
  const sound = await hello([coreProtocol(7)])
  for (let at = 5; at < sound.length; at++)
    for (const byte of [0, 1, 0x7f, 0xff]) {
      const bent = Buffer.from(sound)
      bent[at] = byte
      const asked = requestedCore(bent)
      t.true(asked === undefined || (asked > 0 && asked < 1_000))
      requestedCore(bent.subarray(0, at))
    }
  t.is(requestedCore(Buffer.from([22])), undefined)
})
