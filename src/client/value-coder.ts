/** The codec and the schema of one bucket. Each failure is a CodecError that names the key. */

import { md5Hex } from '../common/encoding/md5.js'
import { encoder } from '../common/encoding/msgpack.js'
import type { Caller } from './caller.js'
import { CODECS, type Codec, type CodecName, issueText, type Schema } from './codecs.js'
import type { Deadline } from './deadline.js'
import { CodecError } from './errors.js'
import { canonicalText } from './merges.js'
import { checkOption } from './options/arguments.js'
import { draftOf, type EditOptions, INVALID } from './schemas/schema-edit.js'
import { Refusal, SchemaRunner } from './schemas/schema-runner.js'
import { storedWhole } from './schemas/schema-write.js'
import { copyOf } from './schemas/trees.js'
import { withStoredDigits } from './stored-digits.js'
import type { KeyState, RawVersion } from './transport/target.js'

export interface ValueOptions<Value, Input = unknown> {
  /** How values become bytes. Default `json`. */
  readonly codec?: CodecName | Codec<Value>
  /** Checks values that are read and written, and gives their type. Reads give its output, and writes also take its input. */
  readonly schema?: Schema<Value, Input>
  /** What `set`, `put`, `create` and `replace` take a value for if the schema can encode, and it is valid both ways. Default: they refuse it. */
  readonly takes?: 'input' | 'output' | undefined
}

/** The result of an update as bytes, and what a read makes of them. */
export interface Edited<Value> {
  readonly bytes: Uint8Array
  readonly value: Value
  /** As in a `SchemaDraft`. */
  readonly defaults?: unknown
  readonly start?: unknown
}

export type Editor<Value> = (returned: unknown, options?: EditOptions) => Promise<Edited<Value> | undefined>

type Key = string | Uint8Array
type Stored = Pick<RawVersion, 'value' | 'contentType'>

const OPENING_BRACE = 0x7b
const NO_OBJECT =
  'a document must be a JSON object, and the function of an update must return the whole document; db.bucket stores other values'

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

/** What was read is an output, and such a bucket takes inputs. So a value that may be made of either must mean the same. */
async function checkOneMeaning(runner: SchemaRunner, value: unknown): Promise<void> {
  try {
    await runner.outputOf(value, undefined)
  } catch (error) {
    if (!(error instanceof Refusal)) throw error
    throw new Refusal(
      error.message.replace(/Open the .*/, "After tx.get, set it through a bucket with { takes: 'output' }"),
    )
  }
}

export class ValueCoder<Value> {
  readonly codec: Codec
  readonly schema: Schema<Value> | undefined
  readonly #caller: Caller
  readonly #bucket: Key
  readonly #takes: ValueOptions<Value>['takes']
  readonly #holdsDocuments: boolean

  constructor(
    caller: Caller,
    bucket: Key,
    { codec = 'json', schema, takes }: ValueOptions<Value>,
    holdsDocuments = false,
  ) {
    this.#holdsDocuments = holdsDocuments
    this.#caller = caller
    this.#bucket = bucket
    this.codec = typeof codec === 'string' ? CODECS[codec] : (codec as Codec)
    if (this.codec === undefined) throw new TypeError(`no codec is called ${codec}`)
    checkOption('schema', schema, !!schema?.['~standard'], 'a Standard Schema, such as one of Zod')
    checkOption(
      'takes',
      takes,
      !!schema && /^(in|out)put$/.test(takes!),
      "'input' or 'output', beside a schema",
    )
    this.schema = schema
    this.#takes = takes
  }

  /** Checks and encodes a value, and counts its bytes for the call. Without a schema it does so at once. */
  encoded(key: Key, value: unknown, deadline: Deadline): Uint8Array | Promise<Uint8Array> {
    if (this.schema === undefined) return this.#charged(key, this.#bytesOf(key, value), deadline)
    const write = (runner: SchemaRunner) => storedWhole(runner, copyOf(value), this.#takes)
    return this.#throughSchema(key, write, deadline).then(({ bytes }) => this.#charged(key, bytes, deadline))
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
   * Returns the function that encodes the result of an update. That gives undefined if a migration has nothing to write.
   * Call this before a merge or an update's function can mutate what was `read`: each version, the newest first.
   */
  editor(key: Key, read: readonly (readonly [Stored, Value])[], deadline: Deadline): Editor<Value> {
    const { schema, codec } = this
    const versions =
      schema && read.map(([raw, shown]) => ({ input: this.decoded(key, raw), output: copyOf(shown) }))
    const stored = read.map(([raw]) => raw.value)
    return async (returned, options = {}) => {
      if (returned === undefined && codec === CODECS.json)
        throw this.#refused(key, 'the function returned undefined; return a value, or SKIP to write nothing')
      const draft = versions
        ? await this.#throughSchema(
            key,
            (runner) => draftOf(runner, versions, returned, options),
            deadline,
            stored[0],
          )
        : { bytes: this.#bytesOf(key, returned), output: returned, defaults: undefined, start: undefined }
      if (draft === undefined) return undefined
      const exact = codec === CODECS.json ? withStoredDigits(stored, draft.bytes) : draft.bytes
      const bytes = this.#charged(key, exact, deadline, deadline.draftBytes)
      deadline.draftBytes = bytes?.length ?? 0
      return { bytes, value: draft.output as Value, defaults: draft.defaults, start: draft.start }
    }
  }

  /** The value of an atomic key as a read gives it, and its editor. */
  async opened(key: Key, state: KeyState, deadline: Deadline): Promise<[Value, Editor<Value>]> {
    const stored = state as Stored
    const value = await this.checked(key, this.decoded(key, stored), deadline, stored.value)
    return [value, this.editor(key, [[stored, value]], deadline)]
  }

  /**
   * For the `set` of a transaction: takes the value as it is now, and returns the function that encodes it. If that gets
   * what was `read`, the value is an edit of it, as in an update. A stored value that this bucket cannot read is replaced.
   */
  captured(key: Key, value: unknown, deadline: Deadline) {
    if (this.schema === undefined) {
      const bytes = this.#bytesOf(key, value)
      return async (read?: KeyState) => {
        try {
          return read?.value && this.codec === CODECS.json ? withStoredDigits([read.value], bytes) : bytes
        } catch {
          // What was read is no JSON.
          return bytes
        }
      }
    }
    const copy = this.#copyOf(key, value)
    return async (read?: KeyState, editor?: Editor<unknown>): Promise<Uint8Array> => {
      if (read && this.#takes === 'input')
        await this.#throughSchema(key, (runner) => checkOneMeaning(runner, copy), deadline)
      const unlessUnreadable = (error: unknown) => (error instanceof CodecError ? [] : Promise.reject(error))
      const edit =
        editor ?? (read?.value && (await this.opened(key, read, deadline).catch(unlessUnreadable))[1])
      return edit ? (await edit(copy))!.bytes : this.encoded(key, copy, deadline)
    }
  }

  #copyOf(key: Key, value: unknown): unknown {
    try {
      return copyOf(value)
    } catch (cause) {
      throw this.#refused(key, `the new value is invalid: ${cause}`, cause)
    }
  }

  async #throughSchema<Result>(
    key: Key,
    write: (runner: SchemaRunner) => Promise<Result>,
    deadline: Deadline,
    stored?: Uint8Array,
  ): Promise<Result> {
    try {
      return await deadline.awaits(write(new SchemaRunner(this.schema!, this.codec, deadline)))
    } catch (error) {
      // A circular value overflows the stack.
      if (error instanceof RangeError) throw this.#refused(key, `the new value is invalid: ${error}`, error)
      if (!(error instanceof Refusal)) throw error
      const { message, issues, cause, isStored } = error
      throw new CodecError(
        `${this.nameOf(key)} was not written: ${message}`,
        isStored ? stored?.slice() : undefined,
        issues,
        cause,
      )
    }
  }

  #refused(key: Key, reason: string, cause?: unknown): CodecError {
    return new CodecError(`${this.nameOf(key)} was not written: ${reason}`, undefined, [], cause)
  }

  #charged(key: Key, bytes: Uint8Array, deadline: Deadline, freedBytes = 0): Uint8Array {
    if (this.#holdsDocuments && bytes[0] !== OPENING_BRACE) throw this.#refused(key, NO_OBJECT)
    // An aborted call has been released already.
    if (deadline.heldBytes > 0) this.#caller.charge(deadline, (bytes?.length ?? 0) - freedBytes)
    return bytes
  }

  #bytesOf(key: Key, value: unknown): Uint8Array {
    try {
      return this.codec.encode(value)
    } catch (cause) {
      throw this.#refused(key, (cause as Error).message, cause)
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

  /** Runs the schema on a value that was read from `bytes`. With `mayBeInvalid`, one that it refuses gives INVALID. */
  async checked(
    key: Key,
    value: unknown,
    deadline: Deadline,
    bytes: Uint8Array,
    mayBeInvalid = false,
  ): Promise<Value> {
    if (this.schema === undefined) return value as Value
    const checked = await deadline.awaits(this.schema['~standard'].validate(value))
    if (checked.issues === undefined) return checked.value
    if (mayBeInvalid) return INVALID as Value
    throw new CodecError(
      `${this.nameOf(key)} holds a value that the schema refuses: ${issueText(checked)}`,
      bytes.slice(),
      checked.issues,
    )
  }

  nameOf(key: Key): string {
    return [this.#bucket, key]
      .map((part) => (typeof part === 'string' ? part : `bytes ${part.join()}`))
      .join('/')
  }
}
