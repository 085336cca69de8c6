/** The codec and the schema of one bucket. Each failure is a CodecError that names the key. */

import { md5Hex } from '../common/encoding/md5.js'
import { encoder } from '../common/encoding/msgpack.js'
import { keepsValue } from '../common/values/same-value.js'
import type { Caller } from './caller.js'
import { CODECS, type Codec, type CodecName, issueText, type Schema } from './codecs.js'
import type { Deadline } from './deadline.js'
import { CodecError } from './errors.js'
import { canonicalText } from './merges.js'
import { checkOption } from './options/arguments.js'
import { groupOf } from './options/option-places.js'
import { ConvertedReads, conversions } from './schemas/converted-reads.js'
import { allDifferences, type Difference, differingFields } from './schemas/differing-fields.js'
import { withStoredDigits } from './schemas/edits.js'
import { markElements, unmarkElements } from './schemas/elements.js'
import { newDefaults, type Place, tidiedFields } from './schemas/gaps.js'
import { classesIn, opened } from './schemas/instances.js'
import { type Encoded, type Refusal, SchemaWrite } from './schemas/schema-write.js'
import { MATCHES, type Note, OF_READ, surprisesOf, unsafeUses } from './schemas/surprises.js'
import { allParts, fingerprint, isSame, overlaid, restored, snapshotOf } from './schemas/trees.js'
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
  if (!Array.isArray(normalize)) return normalize ? [] : undefined
  checkOption(
    'normalize',
    normalize,
    normalize.every((field) => typeof field === 'string'),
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
    const search = new SchemaWrite(this.schema, this.codec).whole(value, earlier)
    return this.#found(key, search, deadline).then(({ bytes, value }) => {
      this.#warnOfInputs(this.codec.decode(new Uint8Array(bytes)), value, [])
      return this.#charged(bytes, deadline)
    })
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
      const own = await this.#found(key, write.edited(views, returned), deadline)
      const edited = codec.decode(new Uint8Array(own.bytes))
      const isEdited = !!normalize && (views.length !== 1 || !isSame(edited, views[0]!.stored))
      const all =
        normalize && !(isEdited && onlyUnedited)
          ? await this.#found(key, this.#normalized(write, own, normalize), deadline)
          : own
      const written = all === own ? edited : codec.decode(new Uint8Array(all.bytes))
      this.#noteRead(key, all.bytes, written, all.value, !!normalize && all === own)
      const warned = this.#warnOfInputs(written, all.value, inputs)
      const place = {
        stored: edited,
        read: opened(own.value, classes),
        views,
        returned: opened(returned, classes),
      }
      if (views[0]) this.#warnOfMoves(place, warned)
      const defaults = isDocument
        ? overlaid(newDefaults(place), tidiedFields(views[0]?.stored, edited, written))
        : undefined
      return { defaults, isEdited, isTidied: !isSame(edited, written), ...finished(all) }
    }
  }

  async #normalized(write: SchemaWrite, edited: Encoded, named: readonly string[]): Promise<Encoded> {
    const normalized = await write.normalized(edited, named)
    for (const path of normalized.kept)
      this.warn(
        'kept',
        path,
        `normalize keeps stored values of ${path.slice(1) || 'keys'} in ${this.#bucket} that the schema reads as something else. Indexes find the stored ones. To overwrite them, pass normalize: ['${path.slice(1)}']`,
      )
    return normalized
  }

  /** Warns of what a write stores anew, and reads show as something else. `before` has the versions that it edits. Returns the paths. */
  #warnOfInputs(written: unknown, shown: unknown, before: readonly unknown[]): string[] {
    // An update leaves old defaults out on purpose.
    const inputs = differingFields(written, shown).filter(
      ({ stored }) => stored !== undefined || before.length === 0,
    )
    const old = new Set(
      inputs[0] &&
        allParts(before)
          .slice(1)
          .map(({ path, input }) => path + fingerprint(input)),
    )
    const paths = inputs
      .filter(({ path, stored }) => !old.has(path + fingerprint(stored)))
      .map(({ path }) => path)
    for (const path of paths)
      this.warn(
        'input',
        path,
        `${path.slice(1) || 'a value'} in ${this.#bucket} is stored as the schema's input, not as reads show it. To store the output, such as a hash, convert it before the write, and let the schema only validate`,
      )
    return paths
  }

  /** Where the schema moves values between fields, an update can lose its edit, or the value of another field. */
  #warnOfMoves({ views: [view], returned, read }: Place, warned: readonly string[]): void {
    const converted = (from: unknown, to: unknown) =>
      differingFields(from, to).filter(({ stored }) => stored !== undefined)
    const changed = converted(returned, read)
    if (changed.length === 0) return
    const old = converted(view!.stored, restored(view!.shown))
    const shown = new Set(old.flatMap((one) => [one.path, one.path + fingerprint(one.read)]))
    for (const { path, stored: wanted, read: got } of changed) {
      const isLost = !keepsValue(wanted, got) && !warned.includes(path)
      if (shown.has(isLost ? path : path + fingerprint(wanted)))
        this.warn(
          'moved',
          path,
          `${path.slice(1)} in ${this.#bucket} was not stored as reads showed it, and does not read as an update has returned it. Backfill first, and name these fields in normalize`,
        )
    }
  }

  /** `kind` keeps the warnings about a field apart, so that those of one kind silence no other. */
  warn(kind: string, path: string, text: string): void {
    this.#caller.warnings.warn(text, `${kind} ${this.#bucket}/${groupOf(path, 2)}`)
  }

  /** Warns where a change and a read, in either order, make a surprise. Returns true if an added object may have another form. */
  noteUses(side: number, notes: readonly Note[]): boolean {
    let all = 0
    for (const note of notes) {
      const uses = note.uses && surprisesOf(this.schema!, `${this.#bucket}`, side, note)
      if (uses & ~MATCHES) this.warnOfChange(note.path)
      all |= uses
    }
    return (all & MATCHES) > 0
  }

  noteDifferences(differences: readonly Difference[]): void {
    this.noteUses(
      OF_READ,
      differences.map((one) => ({ path: one.path, uses: unsafeUses(one) })),
    )
  }

  warnOfChange(path: string): void {
    this.warn(
      'change',
      path,
      `change acts on the stored value of ${path.slice(1) || 'documents'} in ${this.#bucket}, which a read has shown as something else. Use update, or backfill first with its option normalize`,
    )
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
        this.#noteRead(key, bytes, value, checked.value, deadline.isBackfill)
      } catch {
        // The output cannot be compared, as when its `toJSON` throws. That fails no read.
        this.noteUses(OF_READ, [{ path: '', uses: ~0 }])
      }
      return checked.value
    }
    throw new CodecError(
      `${this.nameOf(key)} holds a value that the schema refuses: ${issueText(checked)}`,
      bytes.slice(),
      checked.issues,
    )
  }

  #noteRead(key: Key, bytes: Uint8Array, input: unknown, output: unknown, isBackfill = false): void {
    // A schema may have changed its input in place.
    const stored = this.codec === CODECS.json ? this.codec.decode(bytes) : input
    if (this.codec === CODECS.json && isSame(stored, output)) return
    if (!isBackfill) this.noteDifferences(allDifferences(stored, output))
    if (conversions(input, output).length > 0)
      ConvertedReads.of(this.schema!).add(this.nameOf(key), bytes, output)
  }

  nameOf(key: Key): string {
    return [this.#bucket, key]
      .map((part) => (typeof part === 'string' ? part : `bytes ${part.join()}`))
      .join('/')
  }
}
