/** How a bucket sends its writes. Plain keys have the writer here, documents the one in documents/document-writer.ts. */
import type { Deadline } from './deadline.js'
import { hasCode } from './errors.js'
import type { KeyReader } from './key-reader.js'
import type { Quorum } from './options/call-options.js'
import type { Base, Draft, SetValue } from './queue/key-work.js'
import type { Read } from './results.js'
import { MAY_BE_SHORT } from './transport/short-attempts.js'
import { type Fields, versionsOf, type Written, writtenIn } from './transport/target.js'

type Key = string | Uint8Array

export interface KeyWriter {
  readonly holds: 'values' | 'documents'
  /** The field of the deletes and changes that the key's first owner applies, in turn with updates. */
  readonly ordered: true | undefined
  put(key: Key, value: Uint8Array, how: Fields, deadline: Deadline): Promise<Written>
  set(key: Key, value: Uint8Array, how: Fields, deadline: Deadline, sets?: SetValue): Promise<Written>
  /** With `base.reruns` it rejects with STALE_READ if the key has changed since the read. */
  update(key: Key, draft: Draft, base: Base, w: Quorum | undefined, deadline: Deadline): Promise<Written>
}

/** How often an update may merge a key's siblings to get below the sibling cap. */
const MAX_MERGES = 16

function isAtSiblingCap(error: unknown): boolean {
  return hasCode(error, 'TOO_MANY_SIBLINGS') && !error.isIndeterminate
}

/** The fields by which a put keeps the key's expiry. That of the read serves a node that lacks the key. A new key gets the bucket's default. */
export function sameExpiry({ found, expiresAt }: Read<unknown>): Fields {
  if (!found) return {}
  return { keepExpiry: true, ...(expiresAt ? { expiresAt: expiresAt.toISOString() } : { ttl: 'none' }) }
}

/** Writes whole values. */
export class PutWriter<Value> implements KeyWriter {
  readonly holds = 'values'
  readonly ordered = undefined
  readonly #reader: KeyReader<Value>

  constructor(reader: KeyReader<Value>) {
    this.#reader = reader
  }

  async put(key: Key, value: Uint8Array, how: Fields, deadline: Deadline, sets?: SetValue): Promise<Written> {
    const { caller, name: bucket, coder } = this.#reader
    const { contentType } = coder.codec
    const operation = how.operation ?? caller.operation()
    const fields = { op: 'put', bucket, key, value, contentType, operation, ...how }
    const reply = await caller.call(fields, true, deadline)
    if (sets) sets.expiresAt = reply.expiresAt
    return writtenIn(reply)
  }

  set(key: Key, value: Uint8Array, how: Fields, deadline: Deadline, sets?: SetValue): Promise<Written> {
    return this.put(key, value, { replace: true, ...how }, deadline, sets)
  }

  /** If other clients have taken the key to the sibling cap since the read, merges the siblings and retries. */
  async update(
    key: Key,
    { value, expiry }: Draft,
    { versions, context, reruns, attempt, hasRivals }: Base,
    w: Quorum | undefined,
    deadline: Deadline,
    more?: Fields,
  ): Promise<Written> {
    // `seen` says that the read has found a value, which must not have expired since.
    const condition = reruns && { ifUnchanged: true, seen: versions[0] && 'none', [MAY_BE_SHORT]: !hasRivals }
    for (let merges = 0; ; merges++) {
      try {
        if (merges > 0) await this.#mergeSiblings(key, w, deadline, more)
        return await this.put(
          key,
          value,
          { context, w, ...condition, ...attempt, ...more, ...expiry },
          deadline,
        )
      } catch (error) {
        if (!isAtSiblingCap(error) || merges === MAX_MERGES) throw error
      }
    }
  }

  async #mergeSiblings(key: Key, w: unknown, deadline: Deadline, more?: Fields): Promise<void> {
    const reply = await this.#reader.read(key, undefined, deadline)
    if (versionsOf(reply).length < 2) return
    const { read, encode } = await this.#reader.toEdit(key, reply, deadline)
    const { bytes } = (await encode(read.value))!
    await this.put(key, bytes, { context: read.context, w, ...more, ...sameExpiry(read) }, deadline)
  }
}
