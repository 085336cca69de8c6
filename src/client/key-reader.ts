/** Reads the plain keys or documents of one bucket, and turns a node's answer into values: by codec, schema and merge. */
import type { Caller } from './caller.js'
import type { Deadline } from './deadline.js'
import { SiblingsError, type Version } from './errors.js'
import { type Merge, UnmergedField } from './merges.js'
import type { Quorum } from './options/call-options.js'
import type { Read, Versions } from './results.js'
import { type CallReply, type KeyState, markedAs, type RawVersion, versionsOf } from './transport/target.js'
import { ValueCoder, type ValueOptions } from './value-coder.js'

type Key = string | Uint8Array

export const BESIDE_DOCUMENT =
  'a put, import or restore has left a value beside the document: choose one and write it with set'

function lastExpiry(versions: readonly Version<unknown>[]): { expiresAt: Date } | undefined {
  if (versions.some(({ expiresAt }) => expiresAt === undefined)) return undefined
  return { expiresAt: new Date(Math.max(...versions.map(({ expiresAt }) => expiresAt!.getTime()))) }
}

export class KeyReader<Value> {
  declare readonly caller: Caller
  declare readonly name: Key
  declare readonly coder: ValueCoder<Value>
  readonly #merge: Merge<Value> | undefined
  readonly #holdsDocuments: boolean

  constructor(
    caller: Caller,
    name: Key,
    options: ValueOptions<Value> & { readonly merge?: Merge<Value> },
    holdsDocuments: boolean,
  ) {
    this.caller = caller
    this.name = name
    this.coder = new ValueCoder(caller, name, options, holdsDocuments)
    this.#merge = options.merge
    this.#holdsDocuments = holdsDocuments
  }

  /** What decides the value of a key with siblings. */
  get merging(): readonly unknown[] {
    return [this.#merge, this.#holdsDocuments]
  }

  read(key: Key, r: Quorum | undefined, deadline: Deadline): Promise<CallReply> {
    return this.caller.call({ op: 'get', bucket: this.name, key, r }, false, deadline)
  }

  async versions(
    key: Key,
    reply: KeyState,
    deadline: Deadline,
    mayBeInvalid = false,
  ): Promise<Versions<Value>> {
    const decoded = versionsOf(reply).map((version) => this.#decoded(key, version))
    // Without a schema nothing is awaited: promises are much of what a read costs.
    const versions =
      this.coder.schema === undefined
        ? decoded
        : await Promise.all(
            decoded.map(async (version, at) => ({
              ...version,
              value: await this.coder.checked(
                key,
                version.value,
                deadline,
                versionsOf(reply)[at]!.value,
                mayBeInvalid,
              ),
            })),
          )
    const { context = null, etag } = reply
    return markedAs(reply, etag === undefined ? { versions, context } : { versions, context, etag })
  }

  /** What `get` makes of an answer. */
  async readOf(key: Key, reply: KeyState, deadline: Deadline): Promise<Read<Value>> {
    return this.toRead(key, await this.versions(key, reply, deadline))
  }

  /** What `get` makes of an answer, and the function that encodes an edit of it. A change `repairs` an invalid value. */
  async toEdit(key: Key, reply: KeyState, deadline: Deadline, repairs = false) {
    const all = await this.versions(key, reply, deadline, repairs && versionsOf(reply).length === 1)
    const versions = versionsOf(reply)
      .map((raw, at) => [raw, all.versions[at]!.value] as const)
      .sort(([one], [other]) => +new Date(other.writtenAt!) - +new Date(one.writtenAt!))
    const encode = this.coder.editor(key, versions, deadline)
    return { read: this.toRead(key, all), encode }
  }

  toRead(key: Key, all: Versions<Value>): Read<Value> {
    return markedAs(all, this.#merged(key, all))
  }

  #merged(key: Key, { versions, context, etag }: Versions<Value>): Read<Value> {
    const [first, second] = versions
    if (first === undefined) return { found: false, context }
    let { value } = first
    if (second !== undefined) {
      const unmerged = (advice?: string) =>
        new SiblingsError(this.coder.nameOf(key), versions, context!, advice)
      if (this.#merge === undefined)
        throw unmerged(this.#holdsDocuments ? `${BESIDE_DOCUMENT}, or give the bucket a merge` : undefined)
      try {
        value = this.#merge(
          versions.map((version) => version.value),
          versions,
        )
      } catch (error) {
        throw error instanceof UnmergedField ? unmerged(error.message) : error
      }
    }
    const expiry = lastExpiry(versions)
    if (etag === undefined) return { found: true, value, context: context!, ...expiry }
    return { found: true, value, context: context!, etag, ...expiry }
  }

  /** The schema has not checked its value yet. */
  #decoded(key: Key, raw: RawVersion): Version<Value> {
    const { contentType, meta, writtenAt, expiresAt } = raw
    const version = {
      value: this.coder.decoded(key, raw),
      contentType,
      meta: meta!,
      writtenAt: new Date(writtenAt!),
    }
    return expiresAt ? { expiresAt: new Date(expiresAt), ...version } : version
  }
}
