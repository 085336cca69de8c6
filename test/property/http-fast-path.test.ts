/**
 * Node's parser agrees on every input that the fast path accepts: the same request, the same body, and nothing after
 * it.
 */
import { createServer, type IncomingMessage } from 'node:http'
import { Duplex } from 'node:stream'
import test from 'ava'
import fc from 'fast-check'
import { limits } from '../../src/limits.js'
import { parseSimpleRequest } from '../../src/server/http/fast-path.js'

interface Read {
  readonly method: string | undefined
  readonly url: string | undefined
  readonly rawHeaders: readonly string[]
  readonly body: string
}

/** The requests that Node parses from the bytes, and 'refused' for a parser error. */
async function byNode(piece: Buffer): Promise<(Read | 'refused')[]> {
  const found: (Read | 'refused')[] = []
  const server = createServer({ requireHostHeader: false, maxHeaderSize: limits.headBytes + 1 })
  server.on('request', (request: IncomingMessage) => {
    const { method, url, rawHeaders } = request
    const chunks: Buffer[] = []
    request.on('data', (chunk: Buffer) => chunks.push(chunk))
    request.on('end', () =>
      found.push({ method, url, rawHeaders, body: Buffer.concat(chunks).toString('latin1') }),
    )
  })
  server.on('clientError', () => found.push('refused'))
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  server.emit('connection', socket)
  socket.push(piece)
  for (let turn = 0; turn < 4; turn++) await new Promise((resolve) => setImmediate(resolve))
  socket.destroy()
  return found
}

const text = (alphabet: string, maxLength: number) =>
  fc.string({ unit: fc.constantFrom(...alphabet), maxLength })

const field = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.constantFrom('Host: a', 'Accept: */*', 'Connection: keep-alive', 'Rotunda-Meta-A:b'),
  },
  fc.constantFrom('Connection: close', 'Connection: Upgrade', 'Upgrade: h2c', 'Expect: 100-continue'),
  fc.constantFrom('Transfer-Encoding: chunked', 'Transfer-Encoding: identity', 'Proxy-Connection: close'),
  fc.tuple(text('abC-_1', 8), text('a \t:;é', 8)).map(([name, value]) => `x${name}: ${value}`),
)

const request = fc
  .record({
    method: fc.constantFrom('GET', 'PUT', 'PUT', 'PUT', 'DELETE', 'HEAD', 'POST'),
    target: fc.constantFrom('/v1/kv/b/k', '/v1/kv64/Yg/aw?r=one', '/v1/kv/b', '/metrics'),
    fields: fc.array(field, { maxLength: 5 }),
    body: text('ab\r\n0', 12),
    comesLater: fc.boolean(),
    says: fc.constantFrom(0, 0, 0, 0, 1, -1),
  })
  .map(({ method, target, fields, body, comesLater, says }) => {
    const length = body === '' && method !== 'PUT' ? [] : [`Content-Length: ${body.length + says}`]
    return [`${method} ${target} HTTP/1.1`, ...fields, ...length, '', comesLater ? '' : body].join('\r\n')
  })

/** A mutation: its position, the number of characters to delete, and the text to insert. */
const slip = fc.tuple(
  fc.double({ min: 0, max: 1, noNaN: true }),
  fc.nat({ max: 2 }),
  text('\r\n\t :,0+x\0é', 3),
)

const piece = fc.tuple(request, fc.array(slip, { maxLength: 2 })).map(([plain, slips]) => {
  let bytes = plain
  for (const [place, gone, come] of slips) {
    const at = Math.floor(place * bytes.length)
    bytes = bytes.slice(0, at) + come + bytes.slice(at + gone)
  }
  return Buffer.from(bytes, 'latin1')
})

test('what is read as a whole request is one for Node, and the same', async (t) => {
  let whole = 0
  await fc.assert(
    fc.asyncProperty(piece, async (bytes) => {
      const read = parseSimpleRequest(bytes, limits.headBytes)
      if (read === undefined) return
      whole++
      const { method, url, rawHeaders, bodyAt, bodyBytes } = read
      const all = bytes.length === bodyAt ? Buffer.concat([bytes, Buffer.alloc(bodyBytes, 'v')]) : bytes
      t.is(all.length, bodyAt + bodyBytes)
      t.deepEqual(await byNode(all), [{ method, url, rawHeaders, body: all.toString('latin1', bodyAt) }])
    }),
    { numRuns: 20_000, seed: 1 },
  )
  t.true(whole > 1_000, `only ${whole}`)
})
