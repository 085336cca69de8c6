/** Fuzzes the parsers of client requests. */
import { isDeepStrictEqual } from 'node:util'
import {
  MsgpackError,
  MsgpackReader,
  MsgpackWriter,
  PORTABLE_TEXTS,
} from '../../../../src/common/encoding/msgpack.js'
import { RotundaError } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import { coreProtocol, hasRoutingBytes, requestedCore } from '../../../../src/common/network/core-address.js'
import { allowsOrigin, hostOfAuthority } from '../../../../src/server/access.js'
import { negotiateListFormat } from '../../../../src/server/http/accept.js'
import { Query } from '../../../../src/server/http/query.js'
import { matchesIfNoneMatch } from '../../../../src/server/http/representation.js'
import { Head, HeadFields } from '../../../../src/server/http/request.js'
import { bucketOf, classify, decodeBase64url, keyOf } from '../../../../src/server/http/url.js'
import { PARAMETERS } from '../../../../src/server/operation-parameters.js'
import { TokenSealer } from '../../../../src/server/sealed-token.js'
import { listsOf } from '../../../../src/server/transactions.js'
import * as fields from '../../../../src/server/websocket/fields.js'
import {
  BadFrame,
  BinaryFormat,
  type Format,
  JsonFormat,
  NODE_TEXTS,
} from '../../../../src/server/websocket/formats.js'
import { READ } from '../../../../src/server/websocket/parameters.js'
import { decoded, type Target } from '../target.js'

const REQUESTS = [
  {
    id: 1,
    op: 'put',
    bucket: 'b',
    key: 'k',
    value: 'dg==',
    contentType: 'text/plain',
    meta: { a: 'b' },
    w: 2,
  },
  { id: 2, op: 'get', bucket64: 'Yg', key64: '_w', r: 'quorum', timeout: 100, values: false },
  { id: 20, op: 'atomic.replace', bucket: 'b', key: 'k', value: 'MQ==', version: 10, operation: 'o', ttl: 1 },
  { id: 21, op: 'atomic.increment', bucket: 'b', key: 'k', increment: -2 },
  {
    id: 22,
    op: 'transaction',
    operation: 'o',
    age: 5,
    checks: [
      { bucket: 'b', key: 'k', version: 10 },
      { bucket: 'b', key: 'l', version: null },
    ],
    writes: [
      { bucket: 'b', key: 'k', value: 'MQ==', ttl: 1, meta: { a: 'b' } },
      { bucket: 'c', key: 'k', delete: true },
    ],
  },
  {
    id: 23,
    op: 'transaction',
    reads: [
      { bucket64: 'Yg', key64: '_w' },
      { bucket: 'b', key: 'k' },
    ],
  },
  { id: 3, op: 'list', bucket: 'b', prefix: 'p', limit: 10, cursor: 'x' },
  { id: 3, op: 'list', bucket: 'b', start: 'a', end: 'z', reverse: true, values: true, r: 'local' },
]
const WORDS = [
  ...[
    '__proto__',
    'constructor',
    'toString',
    'meta',
    'value',
    'bucket64',
    'key64',
    'prefix',
    'operation',
    'checks',
    'writes',
    'reads',
    'null',
  ],
  ...['"', '{', '}', '[', ']', ',', ':', '\\u0000', '\\ud800', '1e999', '-0'],
]

const READERS = new Map<unknown, ((request: fields.Fields) => unknown)[]>(
  Object.entries(READ).map(([op, readers]) => [op, Object.values(readers)]),
)

/** The node relies on distinct keys, and on no read beside a write. */
function readLists(request: fields.Fields): void {
  const { parts, writes } = listsOf(limits, request)
  const names = new Set(parts.map(({ bucket, key }) => `${bucket.join()}/${key.join()}`))
  if (names.size !== parts.length || names.size === 0) throw new Error('the keys are none, or not distinct')
  if (writes !== parts.some(({ write }) => write) || (writes && parts.some(({ reads }) => reads)))
    throw new Error('a transaction is taken for another kind')
}

/** Every field as each operation reads it. */
function readFields(requests: readonly unknown[]): void {
  for (const request of requests) {
    if (typeof request !== 'object' || request === null) continue
    const one = request as fields.Fields
    for (const read of [
      () => fields.bucketField(one),
      () => fields.keyField(one),
      () => fields.valueField(one, limits.valueBytes),
      () => fields.flagField(one, 'values', true),
      () => fields.textField(one, 'context'),
      () => fields.operationField(one),
      () => fields.attributesField(one),
      () => readLists(one),
    ])
      decoded<unknown>(read, RotundaError)
    for (const read of READERS.get(one.op) ?? READERS.get('list')!)
      decoded<unknown>(() => read(one), RotundaError)
  }
  if (Object.keys(Object.prototype).length > 0) throw new Error('the prototype of all objects was changed')
}

function socket(name: string, format: Format, seeds: () => readonly Uint8Array[]): Target {
  return {
    name,
    seeds,
    words: WORDS,
    run: (bytes) => readFields(decoded(() => format.requests(bytes, format.isBinary), BadFrame) ?? []),
  }
}

function packed(value: unknown): Buffer {
  const writer = new MsgpackWriter(NODE_TEXTS, [], (bytes) => Buffer.allocUnsafe(bytes))
  writer.write(value)
  return Buffer.concat(writer.take())
}

/** All values of a frame, by Node's conversions of texts and by those that browsers have. */
function bothWays(bytes: Buffer): void {
  const [one, other] = [NODE_TEXTS, PORTABLE_TEXTS].map((texts) =>
    decoded(() => {
      const reader = new MsgpackReader(bytes, texts)
      const values: unknown[] = []
      while (!reader.done) values.push(reader.read())
      return values
    }, MsgpackError),
  )
  if (!isDeepStrictEqual(one, other)) throw new Error('browsers read other values than Node')
}

const VALUES = [
  null,
  true,
  [1, -1, 300, 70_000, -70_000, 2 ** 40, 1.5],
  { a: { b: [] }, __proto__: 1 },
  'é'.repeat(40),
  Buffer.alloc(300),
]

const msgpack: Target = {
  name: 'msgpack',
  seeds: () =>
    [
      ...VALUES,
      VALUES,
      new Map<unknown, unknown>([
        [1, 'a'],
        ['b', 2n ** 63n],
      ]),
    ].map(packed),
  words: [
    '__proto__',
    ...[0xc4, 0xc7, 0xca, 0xcb, 0xcf, 0xd3, 0xd4, 0xd9, 0xdc, 0xdd, 0xde, 0xdf].map((byte) =>
      Uint8Array.of(byte),
    ),
  ],
  run: bothWays,
}

const QUERIES = Object.values(PARAMETERS).map((parameters) => new Query(parameters))

/** A request's target, as it stands in the first line. */
const targets: Target = {
  name: 'request-targets',
  seeds: () =>
    [
      '/v1/kv/b/k?r=2&timeout=100',
      '/v1/kv/b/k?w=2&ttl=1.5&return=body',
      '/v1/kv64/Yg/_w?cursor=x&limit=5',
      'http://localhost:1/v1/explain/%C3%A9/%2F',
      '/v1/buckets/b',
      '/v1/kv/b',
      '/v1/kv/b?prefix=%C3%A9&index=a&equals=%22x%22',
      '/v1/atomic/b/k?increment=-1&ttl=60',
      '/v1/atomic64/Yg/_w',
    ].map((text) => Buffer.from(text)),
  words: [
    '%',
    '%00',
    '%2F',
    '%25',
    '/',
    '//',
    '..',
    '?',
    '&',
    '=',
    '#',
    '+',
    '://',
    '__proto__',
    '%C3%A9',
    '%FF',
  ],
  run(bytes) {
    const target = classify(bytes.toString('latin1'))
    for (const query of QUERIES) decoded(() => query.read(target), RotundaError)
    if (target.bucketAt === 0) return
    for (const read of [bucketOf, keyOf]) {
      const piece = decoded(() => read(target), RotundaError)
      if (piece !== undefined && (piece.length < 1 || piece.length > limits.keyBytes))
        throw new Error('out of range')
    }
  },
}

const NAMES = [...Object.keys(new HeadFields()), 'Rotunda-Meta-a', 'x'].map((name) => name.toLowerCase())

/** Lines of a head after Node has taken them apart, and what is read of single ones. */
const heads: Target = {
  name: 'heads',
  seeds: () =>
    [
      'Host: localhost:7400\nAccept: multipart/mixed;q=0.5, */*\nContent-Type: a/b',
      'host: [::1]:80\norigin: http://localhost\nif-none-match: W/"x", *\nRotunda-Meta-a: b',
    ].map((text) => Buffer.from(text)),
  words: [...NAMES, '\n', ': ', ',', ';q=', '[::1]', 'https://', '127.0.0.1', '"', 'W/"'],
  run(bytes) {
    const lines = bytes.toString('latin1').split('\n')
    const raw = lines.flatMap((line) => {
      const colon = line.indexOf(':')
      return colon < 1 ? [] : [line.slice(0, colon), line.slice(colon + 1).trim()]
    })
    const { fields: read } = new Head(raw)
    // Node's own object has each field by its name in lower case.
    for (let at = 0; at < raw.length; at += 2) {
      const name = raw[at]!.toLowerCase()
      if (Object.hasOwn(read, name) && (read as unknown as Record<string, unknown>)[name] === undefined)
        throw new Error(`the line ${name} was passed over`)
    }
    negotiateListFormat(read.accept)
    matchesIfNoneMatch(read['if-none-match'] ?? '', '"x"')
    const host = hostOfAuthority(read.host ?? '')
    if (host !== undefined && /[^a-z0-9.:_-]/i.test(host))
      throw new Error(`${JSON.stringify(host)} is taken for a host`)
    allowsOrigin(['https://shop.example'], read.origin ?? '', read.host, { remoteAddress: '127.0.0.1' })
  },
}

const sealer = new TokenSealer([Buffer.alloc(32, 1)], () => 'cluster')
const [BUCKET, KEY] = [Buffer.from('b'), Buffer.from('k')]

/** Tokens that were not made here, and tokens of ours with any content. */
const contexts: Target = {
  name: 'contexts',
  seeds: () =>
    ['', 'a'.repeat(32)].map((hint) =>
      Buffer.from(sealer.seal('context', BUCKET, KEY, hint, Uint8Array.of(1, 0))),
    ),
  words: [Uint8Array.of(2, 1, 1, 2, 3, 4, 5, 6, 7, 8, 1, 0), Uint8Array.of(1, 0)],
  run(bytes) {
    const text = bytes.toString('latin1')
    const opened = sealer.open('context', BUCKET, KEY, text)
    if (opened !== undefined && decodeBase64url(text) === undefined)
      throw new Error('one token has two spellings')
    const hint = bytes.length % 2 === 0 ? '' : 'a'.repeat(32)
    const token = sealer.seal('context', BUCKET, KEY, hint, bytes)
    const again = sealer.open('context', BUCKET, KEY, token)
    if (again === undefined || again.hint !== hint || Buffer.compare(again.payload, bytes) !== 0)
      throw new Error('a token does not hold what was put into it')
    if (sealer.open('cursor', BUCKET, KEY, token) !== undefined)
      throw new Error('a context passes for a cursor')
  },
}

function withLength(bytes: 1 | 2 | 3, content: Buffer): Buffer {
  const length = Buffer.alloc(bytes)
  length.writeUIntBE(content.length, 0, bytes)
  return Buffer.concat([length, content])
}

/** The least that a ClientHello can be (RFC 8446, 4.1.2), with the protocols that it offers. */
function greeting(...protocols: readonly string[]): Buffer {
  const names = protocols.map((protocol) => withLength(1, Buffer.from(protocol)))
  const offered = Buffer.concat([Buffer.of(0, 16), withLength(2, withLength(2, Buffer.concat(names)))])
  const other = Buffer.concat([Buffer.of(0, 43), withLength(2, Buffer.of(2, 3, 4))])
  const fields = [Buffer.alloc(34, 3), withLength(1, Buffer.alloc(32)), withLength(2, Buffer.of(0x13, 1))]
  const extensions = withLength(2, Buffer.concat([other, offered]))
  const body = withLength(3, Buffer.concat([...fields, withLength(1, Buffer.of(0)), extensions]))
  return Buffer.concat([Buffer.of(22, 3, 1), withLength(2, Buffer.concat([Buffer.of(1), body]))])
}

const firstBytes: Target = {
  name: 'first-bytes',
  seeds: () => [
    greeting('http/1.1', coreProtocol(2)),
    greeting(),
    Buffer.from('GET /2/peer HTTP/1.1\r\nHost: a\r\n\r\n'),
  ],
  words: ['rotunda/', 'GET /2/'],
  run(bytes) {
    if (!hasRoutingBytes(bytes)) return
    const core = requestedCore(bytes)
    if (core !== undefined && !(core > 0 && core < 1_000)) throw new Error(`process ${core} is asked for`)
  },
}

export const REQUESTED: readonly Target[] = [
  firstBytes,
  socket('socket-binary', new BinaryFormat(), () => REQUESTS.map(packed)),
  socket('socket-json', new JsonFormat(), () => REQUESTS.map((one) => Buffer.from(JSON.stringify(one)))),
  msgpack,
  targets,
  heads,
  contexts,
]
