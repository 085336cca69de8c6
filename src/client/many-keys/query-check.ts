/**
 * An index finds what is stored, and a bucket may read something else. A key that comes without matching is left out. To
 * learn of keys that match without coming, a query first reads a few values, and refuses if it would miss some:
 *
 *   probe                       shows
 *   keys that lack a field      a default, a renamed field, a codec that is no JSON, a path through an array
 *   keys with siblings          a merge that computes the field
 *   both ends of the index      a conversion, such as cents that read as euros; a fallback
 *   keys with the first terms   the same, in a later field that the ends lack
 *
 * A bucket of JSON without a schema or a merge needs none of them for a field at the top of its values.
 */
import { splitFields } from '../../common/index-fields.js'
import { CODECS, type Schema } from '../codecs.js'
import { CodecError, hasCode } from '../errors.js'
import { newest } from '../merges.js'
import { SchemaRunner } from '../schemas/schema-runner.js'
import { isSame, withPart } from '../schemas/trees.js'
import { type Asked, requestFields } from './conditions.js'
import type { Listable } from './listing.js'
import { ask, keptBy, needsTerms, type Probe, type QueryCall, SOME_KEYS } from './probes.js'
import {
  bytesIn,
  type Entry,
  isScalar,
  matches,
  partAt,
  partsAt,
  readTerms,
  type Scalar,
  storedJson,
  storedTerms,
  type Terms,
} from './read-terms.js'

/** A value that a probe has read. */
interface Sample {
  readonly key: string
  readonly value: unknown
  /** Of each version. */
  readonly bytes: readonly Uint8Array[]
  readonly stored: readonly Terms[]
  readonly read: Terms
  /** A field with a term that reads show, and under which the index does not have the key. */
  readonly unfiled: number | undefined
}

interface Kept {
  readonly schema: unknown
  readonly codec: unknown
  readonly terms: readonly Scalar[]
}

/** With more keys than this that read as other terms, no query can tell whether it misses one. */
const ASIDE_KEYS = 50
const ENDS: readonly Probe[] = [false, true].map((reverse) => [{}, { limit: 3, reverse }])
const NUMBERS_AND_TEXTS = [{ from: -Number.MAX_VALUE }, { startsWith: '' }]

const AS_JSON =
  'an index reads only JSON. Store these values with the codec json; a schema can read their Dates'

function hasOwnCodec({ coder }: Listable<unknown>): boolean {
  return !Object.values<unknown>(CODECS).includes(coder.codec)
}

/** True if reads may show other fields than are stored. */
export function readsOtherwise(bucket: Listable<unknown>): boolean {
  const { codec, schema } = bucket.coder
  return hasOwnCodec(bucket) || (codec === CODECS.json && Boolean(schema ?? bucket.merging?.[0]))
}

export function needsCheck(bucket: Listable<unknown>, fields: readonly string[]): boolean {
  const { codec } = bucket.coder
  return (
    readsOtherwise(bucket) || codec === CODECS.msgpack || (codec === CODECS.json && fields.some(isNested))
  )
}

function isNested(field: string): boolean {
  return field.includes('.')
}

/** False if the node has listed a key that does not match as it is read. `asked` has no Dates. */
export function stillMatches(asked: Asked, fields: readonly string[], value: unknown, entry: Entry): boolean {
  let versions: unknown[] | undefined
  const storedAt = (field: string) => {
    versions ??= bytesIn(entry).map(storedJson)
    return versions.map((json) => storedTerms(json, field))
  }
  return matches(asked, (at) => readTerms(value, fields[at]!, () => storedAt(fields[at]!)))
}

/** Its checks reject with a CodecError that names the way out. */
export class QueryCheck {
  readonly #call: QueryCall
  readonly #fields: readonly string[]

  /** Throws for a codec that no index reads. */
  constructor(call: QueryCall) {
    this.#call = call
    this.#fields = splitFields(call.index.index as string)
    if (call.bucket.coder.codec === CODECS.msgpack)
      this.#refuse(`the bucket stores MessagePack, and ${AS_JSON}`)
  }

  /** Before the index is created. A default is no obstacle, since a migration can follow. */
  async ofValues(): Promise<void> {
    if (!hasOwnCodec(this.#call.bucket) && !this.#fields.some(isNested)) return
    // The queries will check again.
    const found = await Promise.all(SOME_KEYS.map((probe) => this.#read(probe))).catch(() => [])
    const samples = found.flatMap(({ samples }) => samples)
    for (const sample of samples) {
      const at = sample.unfiled
      const isFiled = samples.some(({ stored }) => stored.some((terms) => terms[at!]?.length))
      const why = at !== undefined && !isFiled && this.#beyondIndex(sample)
      if (why) this.#refuse(why)
    }
  }

  /** `asked` has no Dates. */
  async ofQuery(asked: Asked): Promise<void> {
    const { bucket, deadline, options } = this.#call
    const merge = bucket.merging?.[0]
    const reshapes = Boolean(bucket.coder.schema) || hasOwnCodec(bucket)
    const isOpen = (field: string) => reshapes || isNested(field)
    // A narrow token may reach only this range of a group.
    const isBound = needsTerms(this.#call) || Boolean(options.start || options.end)
    const probes = !this.#fields.some(isOpen) ? [] : isBound ? SOME_KEYS : ENDS
    const ends = Promise.all(probes.map((probe) => this.#checkEnd(probe, asked)))
    const lacking = this.#fields.map((field, at) => isOpen(field) && this.#checkLacking(at, asked, ends))
    const later = reshapes && !isBound && ends.then(() => this.#checkLaterFields(asked))
    await deadline.awaits(
      Promise.all([ends, later, ...lacking, merge && merge !== newest && this.#checkSiblings(asked)]),
    )
  }

  /** Resolves with true if there are values, and they read as they are stored. */
  async #checkEnd(probe: Probe, asked: Asked): Promise<boolean> {
    return Boolean(this.#kept(probe)) || ((await this.#checkSample(probe, asked)) && this.#keep(probe))
  }

  /** Samples each field that the query asks about or sorts by, unless a sample has lately had a term in it. */
  async #checkLaterFields(asked: Asked): Promise<void> {
    const { heads = [], isOneOf = false } = asked
    for (let at = 1; at < this.#fields.length && at <= (heads[0]?.length ?? 0); at++) {
      if (this.#kept(seenIn(at))) continue
      const before = { heads: heads.map((head) => head.slice(0, at)), isOneOf }
      const probes = NUMBERS_AND_TEXTS.map(
        (bounds): Probe => [requestFields({ ...before, bounds }, this.#fields.length), { limit: 3 }],
      )
      await Promise.all(probes.map((probe) => this.#checkSample(probe, asked)))
      if (!this.#kept(seenIn(at))) this.#call.unsettled.push(...probes)
    }
  }

  async #checkSample(probe: Probe, asked: Asked): Promise<boolean> {
    const { samples, unfiled, hasMore } = await this.#read(probe)
    // One fallback stands only for itself.
    const isRule =
      unfiled.length === samples.length && new Set(unfiled.map((one) => `${one.read[one.unfiled!]}`)).size > 1
    for (const sample of unfiled) await this.#judge(sample, asked, hasMore && isRule)
    for (const at of this.#fields.keys())
      if (samples.some(({ stored }) => stored.some((terms) => terms[at]!.some((term) => term !== null))))
        this.#keep(seenIn(at))
    return samples.length > 0 && unfiled.length === 0
  }

  async #checkLacking(at: number, asked: Asked, ends: Promise<boolean[]>): Promise<unknown> {
    const field = this.#fields[at]!
    const probe: Probe = [{ aside: `lacks:${field}` }, { limit: ASIDE_KEYS }]
    const isHarmless = (terms: readonly Scalar[] | undefined) =>
      terms && (terms.length === 0 || !admits(asked, at, terms))
    if (isHarmless(this.#kept(probe))) return
    const { samples, unfiled, hasMore, isOldNode } = await this.#read(probe, at)
    if (isOldNode || (samples.length > 0 && unfiled.length === 0)) return this.#keep(probe)
    const { schema } = this.#call.bucket.coder
    const declared = schema && defaultOf(schema, field)
    const isConstant = declared && unfiled.every(({ read }) => isSame(read[at], declared))
    if (unfiled.length > 0 && isConstant && isHarmless(declared)) return this.#keep(probe, declared)
    for (const sample of unfiled) await this.#judge(sample, asked, hasMore)
    // An old writer may store a value without a field that has a default at any time.
    const isSettled =
      samples.length === 0 && (schema ? await this.#requires(field) : (await ends).some(Boolean))
    return isSettled ? this.#keep(probe) : this.#call.unsettled.push(probe)
  }

  async #checkSiblings(asked: Asked): Promise<unknown> {
    const probe: Probe = [{ aside: 'siblings' }, { limit: ASIDE_KEYS }]
    if (this.#kept(probe)) return
    const { unfiled, hasMore, isOldNode } = await this.#read(probe)
    for (const sample of unfiled) await this.#judge(sample, asked, hasMore)
    return isOldNode ? this.#keep(probe) : this.#call.unsettled.push(probe)
  }

  /** Spares the probe for a while. `terms`: the default that its keys read with. */
  #keep(probe: Probe, terms: readonly Scalar[] = []): true {
    const { schema, codec } = this.#call.bucket.coder
    keptBy<Kept>(this.#call.caller).set(this.#nameOf(probe), { schema, codec, terms })
    return true
  }

  #kept(probe: Probe): Kept['terms'] | undefined {
    const { schema, codec } = this.#call.bucket.coder
    const kept = keptBy<Kept>(this.#call.caller).get(this.#nameOf(probe))
    return kept?.codec === codec && kept.schema === schema ? kept.terms : undefined
  }

  #nameOf(probe: Probe): string {
    const { index, options } = this.#call
    return JSON.stringify([index, options.prefix, options.start, options.end, probe])
  }

  /** `standsForMore`: there are further keys of its kind, which were not read. */
  async #judge(sample: Sample, asked: Asked, standsForMore: boolean): Promise<void> {
    const { key, bytes, stored, read } = sample
    const at = sample.unfiled!
    const was = stored.flatMap((terms) => terms[at]!)
    // A key that lacks a later field comes, but in the wrong place.
    const isListed = was.length > 0 && stored.some((terms) => matches(asked, (field) => terms[field]!))
    const isMissed = standsForMore || (!isListed && matches(asked, (field) => read[field]!))
    const shows = `the key ${key} reads with ${textOf(read[at]!)} in ${this.#fields[at]}, but stores ${textOf(was)}`
    if (was.length > 0 && (await this.#converts(sample)))
      this.#refuse(`${shows}. Query with the stored form, through a bucket without the schema or the codec`)
    if (!isMissed) return
    this.#refuse(
      this.#beyondIndex(sample) ??
        (bytes.length > 1
          ? `${shows} in its siblings. Store the merged value with update(key, (value) => value), or query a bucket without the merge`
          : `${shows}. Store what reads show with the bucket's migrate(${was.length > 0 ? '{ overwrite: true }' : ''}), or query a bucket without the schema`),
    )
  }

  /** Why no migration would let the index find this value. */
  #beyondIndex({ key, bytes, stored, unfiled }: Sample): string | undefined {
    const field = this.#fields[unfiled!]!
    const holds = (value: unknown) => !stored[0]![unfiled!]!.length && partsAt(value, field).length > 0
    if (holds(storedJson(bytes[0]!)))
      return `the key ${key} has ${field} within an array, where no index looks. Store those terms as an array of their own, and index that`
    return holds(this.#decoded(bytes[0]!))
      ? `its codec has not stored ${field} of the key ${key} as such, and ${AS_JSON}`
      : undefined
  }

  /** A fallback or a tidying gives its own output back, and a conversion does not. */
  async #converts({ value, bytes: [bytes, sibling], stored, unfiled }: Sample): Promise<boolean> {
    if (sibling) return false
    const [field, input] = [this.#fields[unfiled!]!, this.#decoded(bytes!)]
    const [given, shown] = [partsAt(input, field), partsAt(value, field)]
    if (!isSame(given, stored[0]![unfiled!])) return given.every(isScalar)
    const run = await this.#runner()?.run(withPart(input, field.split('.'), partAt(value, field)))
    return run !== undefined && !isSame(partsAt(Object(run).output, field), shown)
  }

  /** True if the schema refuses an empty value for the lack of this field. */
  async #requires(field: string): Promise<boolean> {
    const run = await this.#runner()!.run(withPart({}, field.split('.'), undefined))
    return run.reason !== undefined && run.paths.some((path) => path.join('.') === field)
  }

  #runner(): SchemaRunner | undefined {
    const { schema, codec } = this.#call.bucket.coder
    return schema && new SchemaRunner(schema, codec, this.#call.deadline)
  }

  #decoded(bytes: Uint8Array): unknown {
    return this.#call.bucket.coder.codec.decode(new Uint8Array(bytes))
  }

  /** With `only`, no other field counts as unfiled. */
  async #read(probe: Probe, only?: number) {
    const samples: Sample[] = []
    const keeps = (value: unknown, entry: Entry, key: string) =>
      samples.push(this.#sampleOf(key, value, entry, only)) > 0
    const page = await ask(this.#call, probe, { keeps }).catch((error) => {
      // 0.11.0 sets no keys aside, and its indexes must answer as before.
      if (!hasCode(error, 'BAD_PARAM') || !/^Unknown \w+ "aside"/.test(error.message)) throw error
    })
    const unfiled = samples.filter((sample) => sample.unfiled !== undefined)
    return { samples, unfiled, hasMore: Boolean(page?.cursor), isOldNode: !page }
  }

  #sampleOf(key: string, value: unknown, entry: Entry, only?: number): Sample {
    const fields = this.#fields
    const bytes = bytesIn(entry)
    const stored = bytes.map(storedJson).map((json) => fields.map((field) => storedTerms(json, field)))
    const read = fields.map((field, at) =>
      readTerms(value, field, () => stored.map((terms) => [...terms[at]!])),
    )
    // One version must have the terms of all fields, but the elements of a single array may come from several.
    const filed = fields.length > 1 ? stored : [[stored.flat(2)]]
    const lacking = filed.map((terms) =>
      read.findIndex((own, at) => (only ?? at) === at && own.some((term) => !terms[at]!.includes(term))),
    )
    return { key, value, bytes, stored, read, unfiled: lacking.includes(-1) ? undefined : lacking[0] }
  }

  #refuse(why: string): never {
    throw new CodecError(
      `the index on ${this.#fields.join(', ')} cannot find what reads show: ${why}`,
      undefined,
    )
  }
}

/** The name under which a client keeps that it has sampled this field. */
function seenIn(at: number): Probe {
  return [{ seenIn: at }, {}]
}

/** True if the query can match a key that has these terms in the field `at`. */
function admits({ heads = [[]], bounds }: Asked, at: number, terms: readonly Scalar[]): boolean {
  const next = heads[0]?.length ?? 0
  if (at > next) return true
  return matches(
    at < next ? { heads: heads.map((head) => [head[at]!]), bounds: {} } : { bounds },
    () => terms,
  )
}

/** The terms of the default that a schema declares for a field, if it can describe itself (Standard JSON Schema). */
function defaultOf(schema: Schema, field: string): Scalar[] | undefined {
  try {
    const options = { target: 'draft-07', libraryOptions: { unrepresentable: 'any' } }
    const whole = Object(schema['~standard']).jsonSchema.input(options)
    const declared = field.split('.').reduce((outer, name) => outer.properties[name], whole).default
    return declared === undefined ? undefined : [declared].flat().filter(isScalar)
  } catch {
    return undefined
  }
}

function textOf(terms: readonly unknown[]): string {
  return JSON.stringify(terms).slice(1, -1).slice(0, 50) || 'nothing'
}
