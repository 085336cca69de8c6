/** One replica of one key, with the real kernel and the real document writes, but no node, network or disk. */

import type { Failure } from '../../src/common/errors.js'
import { limits } from '../../src/common/limits.js'
import {
  applyWrite,
  applyWriteBound,
  CODES,
  decodeObject,
  encodeAttributes,
  mergeBound,
  mergeRow,
  pruneRow,
  readContext,
  rowActor,
  rowObject,
  type Sibling,
  type Write,
} from '../../src/kernel/index.js'
import type { Change } from '../../src/protocol/documents/change.js'
import { hashOf } from '../../src/protocol/documents/document.js'
import { type DocumentRules, DocumentWrite } from '../../src/protocol/documents/document-write.js'
import { showDocuments } from '../../src/protocol/documents/versions.js'
import { ActorSource } from '../../src/protocol/replica/actor-source.js'
import { writeFor } from '../../src/protocol/replica/derived-write.js'

const NOTHING = new Uint8Array(0)
export const START_MS = 1_800_000_000_000

export interface Asked {
  readonly change: Change
  readonly operation?: Uint8Array | undefined
  readonly expiryMs?: number | undefined
  readonly maxValueBytes?: number
  readonly ageMs?: number | undefined
}

export class DocumentReplica {
  row: Uint8Array = NOTHING
  nowMs = START_MS
  readonly #node: number
  readonly #rules: Partial<DocumentRules>
  #starts = 0
  #actors!: ActorSource

  /** Replicas of one key need different names. */
  constructor(name: string, rules: Partial<DocumentRules> = {}) {
    this.#node = hashOf(Buffer.from(name))
    this.#rules = rules
    this.restart()
  }

  get object(): Uint8Array {
    return rowObject(this.row)
  }

  /** The values as they are stored. */
  get versions(): Sibling[] {
    return this.row.length === 0
      ? []
      : decodeObject(this.object).siblings.filter(({ tombstone }) => !tombstone)
  }

  /** What a reader is shown: one text, unless there is a conflict. */
  get texts(): string[] {
    return showDocuments(this.versions).map(({ value }) => Buffer.from(value).toString())
  }

  get json(): unknown {
    const { texts } = this
    if (texts.length > 1) throw new Error(`a conflict: ${texts.join(' and ')}`)
    return texts[0] && JSON.parse(texts[0])
  }

  /** As after an unclean stop. */
  restart(): void {
    const incarnation = hashOf(Buffer.from(`${this.#node} ${this.#starts++}`))
    this.#actors = new ActorSource(incarnation.toString(16).padStart(16, '0'), 0)
  }

  merge(object: Uint8Array): void {
    if (object.length === 0) return
    const out = Buffer.allocUnsafe(mergeBound(this.row, object))
    const length = mergeRow(this.row, object, false, out)
    if (length > 0) this.row = out.subarray(0, length)
  }

  prune(): void {
    const out = Buffer.allocUnsafe(this.row.length)
    this.row = out.subarray(0, pruneRow(this.row, out))
  }

  change(change: Change, name?: string): Failure | undefined {
    return this.write([{ change, operation: name === undefined ? undefined : Buffer.from(name) }])[0]
  }

  /** One write. Returns the refusal of each change, if any. */
  write(
    asked: readonly Asked[],
    more: Partial<DocumentRules> & { isInformed?: boolean } = {},
  ): (Failure | undefined)[] {
    const rules = {
      node: this.#node,
      nowMs: this.nowMs++,
      newest: false,
      ttlMs: undefined,
      keptNames: limits.documentOperations,
      prunable: undefined,
      ...this.#rules,
      ...more,
    }
    const orders = asked.map(
      ({ change, operation = NOTHING, expiryMs, maxValueBytes = limits.valueBytes, ageMs }) => ({
        ageMs,
        change,
        operation,
        wallMs: rules.nowMs,
        expiryMs,
        maxValueBytes,
      }),
    )
    const deriver = new DocumentWrite(() => orders, rules)
    deriver.isInformed = more.isInformed ?? true
    const planned = writeFor(
      { write: { ...this.#fields(), deriver }, context: NOTHING },
      this.row,
      this.#actors.next,
    )
    if (deriver.bug !== undefined) throw deriver.bug
    if (typeof planned !== 'number') this.#apply(planned.write, planned.context)
    return orders.map((order) => deriver.refusals.get(order))
  }

  /** Replaces what is here, unless it is blind. */
  put(
    value: string | Uint8Array,
    { contentType = 'application/json', isBlind = false, expiryMs = 0 } = {},
  ): void {
    const attributes = encodeAttributes({ contentType, contentEncoding: '', meta: [] })
    const write = { ...this.#fields(), attributes, expiryMs, value: Buffer.from(value), wallMs: this.nowMs++ }
    this.#apply(write, isBlind || this.row.length === 0 ? NOTHING : readContext(this.object))
  }

  delete(): void {
    this.#apply({ ...this.#fields(), tombstone: true }, readContext(this.object))
  }

  #fields(): Write {
    const empty = { operation: NOTHING, attributes: NOTHING, value: NOTHING }
    return { ...empty, tombstone: false, incomplete: false, wallMs: this.nowMs, operationIsClients: false }
  }

  #apply(write: Write, context: Uint8Array): void {
    const out = Buffer.allocUnsafe(applyWriteBound(this.row, context, write))
    const caps = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes }
    const code = applyWrite(this.row, this.#actors.next, context, write, caps, out)
    if (code <= CODES.ALREADY) throw new Error(`the kernel refused the write with ${code}`)
    this.row = out.subarray(0, code)
    this.#actors.used(rowActor(this.row))
  }
}

/** Every replica hears of all others. */
export function exchange(...replicas: DocumentReplica[]): void {
  for (const other of replicas) replicas[0]!.merge(other.object)
  for (const other of replicas) other.merge(replicas[0]!.object)
}
