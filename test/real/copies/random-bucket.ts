/** Fills a bucket with all that a key can have, and reads all that a client can see of it. */

import assert from 'node:assert/strict'
import type { Client } from '../../../src/client/client.js'
import { CODECS, type CodecName } from '../../../src/client/codecs.js'
import { newest } from '../../../src/client/merges.js'
import type { Prng } from '../../generated/sim/prng.js'
import { fetchWrite } from '../../support/processes/http.js'
import type { Untyped } from './untyped.js'

export interface World {
  readonly url: string
  readonly db: Client
  /** Stops the clocks of the nodes at this time. Undefined lets them run. */
  readonly setClock: (wallMs: number | undefined) => void
}

const DAY_MS = 86_400_000
const KEYS = [
  'a',
  'b',
  'ann/1',
  'ann/2',
  'ann /1',
  'bob/ä😀',
  'x.json',
  'x.txt',
  '=1',
  '..',
  'two\nlines',
  ' c',
]
const BINARY_KEYS = [Buffer.of(255, 0), Buffer.of(97, 47, 200)]
const OBJECTS = [
  { status: 'open' },
  { status: 'closed' },
  { n: 9, a: [1, null] },
  { a: { b: '\u2028' }, n: 10 },
  {},
]
const VALUES: Record<CodecName, unknown[]> = {
  json: [...OBJECTS, ...OBJECTS, 'text', '', 9, 10, null, [], true],
  msgpack: [...OBJECTS, 9, 10, new Date(5), 2n ** 60n, new Set([1])],
  text: ['', 'a', 'B', '9', '10', '{"a":1}', '\ufeffä\r\n', '\0', '\u202e'],
  bytes: [[], [0], [9], [10], [255, 254], [123, 125]].map((bytes) => Buffer.from(bytes)),
}
/** JSON as other programs write it. */
const SPELLINGS = ['{ "z": 1.0, "a": 12345678901234567890 }', '{\n"a":1}\n', ' 5', '"\\ud800"', '1E2']
const METAS: object[] = [{ by: 'ann' }, { by: 'jörg 😀', 'x-y': '' }, { constructor: '"\\' }]
const CHANGES = [{ increment: { n: 2 } }, { set: { status: 'closed' } }, { add: { tags: ['a', 'b'] } }]

export function randomProperties(random: Prng): Record<string, unknown> {
  return {
    ...(random.chance(0.3) && { resolve: 'newest' }),
    ...(random.chance(0.3) && { ttlSeconds: random.pick([3_600, 86_400.5]) }),
    ...(random.chance(0.2) && { r: 'all' }),
    ...(random.chance(0.2) && { w: 'all' }),
    ...(random.chance(0.2) && { sloppy: false }),
  }
}

export async function setProperties({ url }: World, bucket: string, properties: object): Promise<void> {
  const unset = { r: null, w: null, sloppy: null, resolve: null, ttlSeconds: null }
  const request = { method: 'PUT', body: JSON.stringify({ ...unset, ...properties }) }
  const answer = await fetchWrite(`${url}/v1/buckets/${encodeURIComponent(bucket)}`, request)
  if (!answer.ok) throw new Error(await answer.text())
}

function call({ db }: World, fields: { op: string } & Record<string, unknown>): Promise<Untyped> {
  return db.call(fields, !/get|list/.test(fields.op), db.deadline({}))
}

export class RandomBucket {
  readonly name: string
  readonly codec: CodecName
  readonly #random: Prng
  readonly #keys: (string | Buffer)[]

  constructor(name: string, random: Prng, codec?: CodecName) {
    this.name = name
    this.#random = random
    this.codec = codec ?? random.pick(['json', 'json', 'json', 'msgpack', 'text', 'bytes'])
    this.#keys = random.shuffled([...KEYS, ...BINARY_KEYS]).slice(0, random.whole(2, 6))
  }

  /** Each key gets a few writes. Blind ones make siblings. */
  async write(world: World): Promise<void> {
    const random = this.#random
    for (const key of this.#keys) {
      // Within four milliseconds, so that some are ties, and the last write is not always the newest.
      const nowMs = random.chance(0.5) ? Date.now() : undefined
      for (let writes = random.whole(1, 4); writes > 0; writes--) {
        world.setClock(nowMs && nowMs - random.below(4))
        await this.#writeOnce(world, key, nowMs === undefined)
      }
      world.setClock(undefined)
    }
    // A restore refuses a bucket without values.
    await call(world, {
      op: 'put',
      bucket: this.name,
      key: 'kept',
      ...this.#version(),
      ttl: 'none',
      w: 'all',
    })
  }

  /** Erases one key and replaces another, as an application does between two copies. */
  async moveOn(world: World): Promise<void> {
    const [erased, replaced] = this.#random.shuffled(this.#keys).map((key) => ({ bucket: this.name, key }))
    const { context } = await call(world, { op: 'get', ...erased })
    await call(world, { op: 'delete', ...erased, context, w: 'all' })
    await call(world, { op: 'put', ...replaced, ...this.#version(), replace: true, w: 'all' })
  }

  /** For each side of a network partition. */
  async writeAlone(world: World): Promise<void> {
    if (this.codec !== 'json') return
    await world.db.documents(this.name).change('shared', this.#random.pick(CHANGES) as never, { w: 1 })
  }

  async writeAtomic(world: World): Promise<void> {
    for (const key of this.#keys.slice(0, 2)) {
      const fields = { bucket: this.name, key, ...this.#version(), ...this.#expiry() }
      await call(world, { op: 'atomic.replace', unconditional: true, ...fields })
    }
  }

  /** Writes the siblings of each key again, from the newest to the oldest. Nothing but their order changes. */
  async reverse(world: World): Promise<void> {
    for (const key of this.#keys) {
      const place = { bucket: this.name, key }
      const { versions = [], context } = await call(world, { op: 'get', ...place })
      const nowMs = Date.now()
      for (const [at, { writtenAt: _, ...version }] of versions.entries()) {
        world.setClock(nowMs - at)
        const ttl = version.expiresAt ? undefined : 'none'
        await call(world, { op: 'put', ...place, ...version, ttl, context, operation: world.db.operation() })
      }
      world.setClock(undefined)
    }
  }

  #version() {
    const random = this.#random
    const { contentType, encode } = CODECS[this.codec]
    const isSpelled = this.codec === 'json' && random.chance(0.2)
    const value = isSpelled ? Buffer.from(random.pick(SPELLINGS)) : encode(random.pick(VALUES[this.codec]))
    return { value, contentType, ...(random.chance(0.25) && { meta: random.pick(METAS) }) }
  }

  #expiry() {
    const later = new Date(Date.now() + this.#random.whole(1, 3) * DAY_MS).toISOString()
    return this.#random.pick([{}, {}, {}, { ttl: 'none' }, { ttl: 7_200 }, { expiresAt: later }])
  }

  async #writeOnce(world: World, key: string | Buffer, mayBeForeign: boolean): Promise<void> {
    const random = this.#random
    const place = { bucket: this.name, key, w: 'all' }
    const put = (more: object) => call(world, { op: 'put', ...place, ...this.#version(), ...more })
    const named = () => (random.chance(0.7) ? { operation: world.db.operation() } : {})
    const { context } = await call(world, { op: 'get', bucket: this.name, key })
    switch (
      random.pick(['put', 'put', 'put', 'put', 'twice', 'foreign', 'change', 'change', 'expired', 'other'])
    ) {
      case 'twice': {
        // Equal siblings count twice in a sum.
        const version = { ...this.#version(), context }
        for (const _ of [1, 2]) await put({ meta: undefined, ...version, operation: world.db.operation() })
        return
      }
      case 'foreign':
        // A tie goes by the decoded values, so it needs the content type of the reader's codec.
        if (mayBeForeign) await new Promise((done) => setTimeout(done, 2))
        await put(
          mayBeForeign ? { contentType: 'a/b; c=ä', contentEncoding: random.pick(['', 'identity']) } : {},
        )
        if (mayBeForeign) await new Promise((done) => setTimeout(done, 2))
        return
      case 'change':
        if (this.codec !== 'json') return void (await put(named()))
        return call(world, {
          op: 'change',
          ...place,
          value: CODECS.json.encode(random.pick(CHANGES)),
          contentType: 'application/json',
        }).catch((error) => assert.equal(error.code, 'WRONG_TYPE'))
      case 'expired':
        return put({ expiresAt: '2020-01-01T00:00:00Z' })
      case 'other':
        if (random.chance(0.3)) return call(world, { op: 'touch', ...place, ttl: 500_000 })
        if (random.chance(0.7)) await put(named())
        return call(world, { op: 'delete', ...place, context })
      default:
        return put({ ...this.#expiry(), ...named(), ...(random.chance(0.4) && { context }) })
    }
  }
}

export interface KeyView {
  /** Value, content type, encoding, metadata and expiry of each sibling, sorted. */
  readonly versions: readonly { value: string; contentType: string; rest: string }[]
  /** What `merge: newest` gives. */
  readonly newest: unknown
  readonly tombstones: number
}

/** By the keys in Latin-1. */
export async function viewOf(world: World, bucket: string, codec: CodecName, atomic = false) {
  const view = new Map<string, KeyView>()
  const { keys, entries } = await call(world, { op: 'list', bucket, values: true, ...(atomic && { atomic }) })
  for (const [at, key] of keys.entries()) {
    const { versions = [entries[at]], tombstones = 0 } = entries[at]
    const shown = versions.map(({ value, contentType, contentEncoding, meta, expiresAt }: Untyped) => ({
      value: Buffer.from(value).toString('latin1'),
      contentType,
      rest: JSON.stringify({ contentEncoding, meta, expiresAt }),
    }))
    view.set(Buffer.from(key).toString('latin1'), {
      versions: shown.sort((a: object, b: object) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)),
      newest:
        versions.length > 1
          ? (await world.db.bucket(bucket, { codec, merge: newest }).get(key)).value
          : undefined,
      tombstones,
    })
  }
  return view
}

/** The properties and the indexes. */
export async function settingsOf({ url }: World, bucket: string) {
  const get = async (rest: string): Promise<Untyped> =>
    (await fetch(`${url}/v1/buckets/${encodeURIComponent(bucket)}${rest}`)).json()
  const [{ bucket: _, ...properties }, plain, atomic] = await Promise.all(
    ['', '/indexes', '/indexes?atomic=true'].map(get),
  )
  const fields = ({ indexes }: Untyped) =>
    indexes.map(({ field, grouped }: Untyped) => `${field} ${!!grouped}`).sort()
  return { properties, indexes: [fields(plain), fields(atomic)] }
}
