/** The codec and the schema of one bucket. Each failure is a CodecError that names the key. */
import type { Caller } from './client.js'
import { CODECS, type Codec, type CodecName, issueText, type Schema } from './codecs.js'
import type { Deadline } from './deadline.js'
import { CodecError } from './errors.js'
import type { RawVersion } from './transport/target.js'

export interface ValueOptions<Value> {
  /** How values become bytes. Default `json`. */
  readonly codec?: CodecName | Codec<Value>
  /** Checks values that are read and written, and gives their type. */
  readonly schema?: Schema<Value>
}

type Key = string | Uint8Array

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
    this.schema = schema
  }

  /** Checks and encodes a value, and counts its bytes for the call. Without a schema it does so at once. */
  encoded(key: Key, value: Value, deadline: Deadline): Uint8Array | Promise<Uint8Array> {
    const encode = (checked: Value): Uint8Array => {
      const bytes = this.bytesOf(key, checked)
      // An aborted call has been released already.
      if (deadline.heldBytes > 0) this.#caller.charge(deadline, bytes?.length ?? 0)
      return bytes
    }
    return this.schema === undefined ? encode(value) : this.checked(key, value, deadline).then(encode)
  }

  bytesOf(key: Key, value: Value): Uint8Array {
    try {
      return this.codec.encode(value)
    } catch (error) {
      throw new CodecError(
        `${this.nameOf(key)} was not written: ${(error as Error).message}`,
        undefined,
        [],
        error,
      )
    }
  }

  /** The schema has not checked the result yet. */
  decoded(key: Key, { value: bytes, contentType }: Pick<RawVersion, 'value' | 'contentType'>): Value {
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

  /** `bytes`: those of a value that was read. */
  async checked(key: Key, value: unknown, deadline: Deadline, bytes?: Uint8Array): Promise<Value> {
    if (this.schema === undefined) return value as Value
    const checked = await deadline.awaits(this.schema['~standard'].validate(value))
    if (checked.issues === undefined) return checked.value
    const does = bytes === undefined ? 'was not written' : 'holds a value that the schema refuses'
    throw new CodecError(`${this.nameOf(key)} ${does}: ${issueText(checked)}`, bytes?.slice(), checked.issues)
  }

  nameOf(key: Key): string {
    return [this.#bucket, key]
      .map((part) => (typeof part === 'string' ? part : `bytes ${part.join()}`))
      .join('/')
  }
}
