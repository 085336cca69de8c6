/** The codec and the schema of one bucket. Each failure is a CodecError that names the key. */

import { md5Hex } from '../common/encoding/md5.js'
import { encoder } from '../common/encoding/msgpack.js'
import type { Caller } from './caller.js'
import { CODECS, type Codec, type CodecName, issueText, type Schema } from './codecs.js'
import type { Deadline } from './deadline.js'
import { CodecError } from './errors.js'
import { canonicalText } from './merges.js'
import { checkOption } from './options/arguments.js'
import { ConvertedReads, conversions } from './schemas/converted-reads.js'
import { withStoredDigits } from './schemas/edits.js'
import { markElements, unmarkElements } from './schemas/elements.js'
import { newDefaults, tidiedFields } from './schemas/gaps.js'
import { classesIn, opened } from './schemas/instances.js'
import { type Encoded, type Refusal, SchemaWrite } from './schemas/schema-write.js'
import { isSame, overlaid, snapshotOf } from './schemas/trees.js'
import type { RawVersion } from './transport/target.js'

export interface ValueOptions<Value, Input = unknown> {
  /** How values become bytes. Default `json`. */
  readonly codec?: CodecName | Codec<Value>
  /** Checks values that are read and written, and gives their type. Reads give its output, and writes also take its input. */
  readonly schema?: Schema<Value, Input>
}

export interface NormalizeOptions {
  /**
   * Also stores the schema's defaults and computed fields that the function has left alone, so that indexes find them. It
   * keeps a stored value that reads show as another, unless a list names its field: `['total', 'address.phone']`.
   */
  readonly normalize?: boolean | readonly string[] | undefined
}

/** The fields that `normalize` may overwrite. Undefined without that option. */
export function namedFields({ normalize }: NormalizeOptions, schema: unknown): readonly string[] | undefined {
  checkOption('normalize', normalize, !normalize || !!schema, 'left out in a bucket without a schema')
  if (normalize === undefined || typeof normalize === 'boolean') return normalize ? [] : undefined
  checkOption(
    'normalize',
    normalize,
    Array.isArray(normalize) && normalize.every((field) => typeof field === 'string'),
    'true or a list of field names',
  )
  return [...normalize]
}

export interface Edited<Value> extends Encoded<Value> {
  /** As in a `Draft`. */
  readonly defaults: unknown
  /** With `normalize`: true if the function or a merge has changed what is stored. */
  readonly isEdited?: boolean
  /** True if `normalize` has changed something. */
  readonly isTidied?: boolean
}

export interface EditOptions {
  readonly normalize?: readonly string[] | undefined
  /** Does not normalize a value that `isEdited`. */
  readonly onlyUnedited?: boolean
}

type Key = string | Uint8Array
type Stored = Pick<RawVersion, 'value' | 'contentType'>

/** For the advice in an error: the codec of this content type if it reads the bytes, else `text` if that does. */
function codecThatReads(bytes: Uint8Array, contentType: string): CodecName {
  const names = Object.keys(CODECS) as CodecName[]
  for (const name of [
    ...names.filter((one) => contentType.startsWith(CODECS[one].contentType)),
    'text' as const,
  ])
    try {
      CODECS[name].decode(bytes)
      return name
    } catch {
      // The next one may read them.
    }
  return 'bytes'
}

export class ValueCoder<Value> {
  readonly codec: Codec
  readonly schema: Schema<Value> | undefined
  readonly #caller: Caller
  readonly #bucket: Key

  constructor(caller: Caller, bucket: Key, { codec = 'json', schema }: ValueOptions<Value>) {
    this.#caller = caller
    this.#bucket = bucket
    this.codec = typeof codec === 'string' ? CODECS[codec] : (codec as Codec)
    if (this.codec === undefined) throw new TypeError(`no codec is called ${codec}`)
    checkOption('schema', schema, !!schema?.['~standard'], 'a Standard Schema, such as one of Zod')
    this.schema = schema
  }

  /** Checks and encodes a value, and counts its bytes for the call. Without a schema it does so at once. */
  encoded(key: Key, value: unknown, deadline: Deadline): Uint8Array | Promise<Uint8Array> {
    if (this.schema === undefined) return this.#charged(this.#bytesOf(key, value), deadline)
    const earlier = ConvertedReads.of(this.schema).find(this.nameOf(key), value)
    const write = new SchemaWrite(this.schema, this.codec)
    const search = write.whole(value, earlier).then((found) => {
      const stored = earlier && this.codec.decode(new Uint8Array(earlier.bytes))
      return write.guarded(found, [{ stored, shown: undefined }])
    })
    return this.#found(key, search, deadline).then(({ bytes }) => this.#charged(bytes, deadline))
  }

  /** A schema or a program's codec may store the same value as other bytes each time. So the node compares repeats by what the caller gave. */
  digestField(operation: unknown, given: unknown): { operationDigest: string } | undefined {
    if (operation === undefined || (!this.schema && Object.values<unknown>(CODECS).includes(this.codec)))
      return undefined
    try {
      return { operationDigest: md5Hex(encoder.encode(canonicalText(given))) }
    } catch {
      // A codec may take what has no such text, such as a cycle.
      return undefined
    }
  }

  /**
   * Returns the function that encodes the result of an update. Fields that were left alone keep their stored values.
   * Call this before a merge or an update's function can mutate what was `read`: each version, the newest first.
   */
  editor(key: Key, read: readonly (readonly [Stored, Value])[], deadline: Deadline, isDocument = false) {
    const { schema, codec } = this
    const inputs = schema ? read.map(([raw]) => this.decoded(key, raw)) : []
    const outputs = read.map(([, shown]) => shown)
    const classes = classesIn(inputs, outputs)
    const views = inputs.map((stored, at) => ({ stored, shown: opened(outputs[at], classes, snapshotOf) }))
    for (const [at, { stored }] of views.entries()) markElements({ stored, shown: outputs[at] })
    return async (
      returned: unknown,
      { normalize, onlyUnedited }: EditOptions = {},
    ): Promise<Edited<Value>> => {
      if (views.length > 0) unmarkElements([returned, outputs])
      if (returned === undefined && codec === CODECS.json)
        throw this.refused(key, {
          reason: 'the function returned undefined; return a value, or SKIP to write nothing',
        })
      const stored = codec === CODECS.json ? read.map(([raw]) => raw.value) : []
      const finished = (encoded: Encoded) => {
        const bytes = this.#charged(withStoredDigits(stored, encoded.bytes), deadline, deadline.draftBytes)
        deadline.draftBytes = bytes?.length ?? 0
        return { bytes, value: encoded.value as Value }
      }
      if (!schema) {
        return { defaults: undefined, ...finished({ bytes: this.#bytesOf(key, returned), value: returned }) }
      }
      const write = new SchemaWrite(schema, codec, classes)
      const search = write.edited(views, returned).then((found) => write.guarded(found, views, returned))
      const own = await this.#found(key, search, deadline)
      const place = write.placeOf(own, views, write.opened(returned))
      const edited = place.stored
      const isEdited = !!normalize && (views.length !== 1 || !isSame(edited, views[0]!.stored))
      const all =
        normalize && !(isEdited && onlyUnedited)
          ? await this.#found(key, write.normalized(own, normalize), deadline)
          : own
      const written = write.placeOf(all).stored
      this.#noteRead(key, all.bytes, written, all.value)
      const defaults = isDocument
        ? overlaid(newDefaults(place), tidiedFields(views[0]?.stored, edited, written))
        : undefined
      return { defaults, isEdited, isTidied: !isSame(edited, written), ...finished(all) }
    }
  }

  async #found(key: Key, search: Promise<Encoded | Refusal>, deadline: Deadline): Promise<Encoded> {
    // A circular value overflows the stack.
    const result = await deadline.awaits(search.catch((cause): Refusal => ({ reason: `${cause}`, cause })))
    if ('bytes' in result) return result
    throw this.refused(key, result)
  }

  refused(key: Key, { reason, issues, cause }: Refusal): CodecError {
    return new CodecError(`${this.nameOf(key)} was not written: ${reason}`, undefined, issues, cause)
  }

  #charged(bytes: Uint8Array, deadline: Deadline, freedBytes = 0): Uint8Array {
    // An aborted call has been released already.
    if (deadline.heldBytes > 0) this.#caller.charge(deadline, (bytes?.length ?? 0) - freedBytes)
    return bytes
  }

  #bytesOf(key: Key, value: unknown): Uint8Array {
    try {
      return this.codec.encode(value)
    } catch (cause) {
      throw this.refused(key, { reason: (cause as Error).message, cause })
    }
  }

  /** The schema has not checked the result yet. */
  decoded(key: Key, { value: bytes, contentType }: Stored): Value {
    try {
      // A copy: the bytes are part of a frame, which would stay in memory with them. A Buffer's own slice() does not copy.
      return this.codec.decode(Uint8Array.prototype.slice.call(bytes)) as Value
    } catch (error) {
      const why = (error as Error).message
      const advice = `To read it, open the bucket with { codec: '${codecThatReads(bytes, contentType)}' }; or write it again as ${this.codec.contentType}`
      throw new CodecError(
        `${this.nameOf(key)} holds ${contentType} that this bucket cannot read: ${why}. ${advice}`,
        bytes.slice(),
        [],
        error,
      )
    }
  }

  /** Runs the schema on a value that was read from `bytes`. */
  async checked(key: Key, value: unknown, deadline: Deadline, bytes: Uint8Array): Promise<Value> {
    if (this.schema === undefined) return value as Value
    const checked = await deadline.awaits(this.schema['~standard'].validate(value))
    if (checked.issues === undefined) {
      try {
        this.#noteRead(key, bytes, value, checked.value)
      } catch {
        // The output cannot be compared, as when its `toJSON` throws. That fails no read.
      }
      return checked.value
    }
    throw new CodecError(
      `${this.nameOf(key)} holds a value that the schema refuses: ${issueText(checked)}`,
      bytes.slice(),
      checked.issues,
    )
  }

  #noteRead(key: Key, bytes: Uint8Array, input: unknown, output: unknown): void {
    if (conversions(input, output).length > 0)
      ConvertedReads.of(this.schema!).add(this.nameOf(key), bytes, output)
  }

  nameOf(key: Key): string {
    return [this.#bucket, key]
      .map((part) => (typeof part === 'string' ? part : `bytes ${part.join()}`))
      .join('/')
  }
}
