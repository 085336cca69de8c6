/** One replica of one key, with the real kernel and the real document writes, but no node, network or disk. */

import type { Failure } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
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
  withExtensionsOf,
} from '../../../src/kernel/index.js'
import { DeleteMachine, TouchMachine } from '../../../src/protocol/coordinator/read-then-write.js'
import type { CoordinatedWrite, WritePlan, WriteTask } from '../../../src/protocol/coordinator/write-plan.js'
import type { Change } from '../../../src/protocol/documents/change.js'
import { conditionalContent } from '../../../src/protocol/documents/conditional-put.js'
import { hashOf } from '../../../src/protocol/documents/document.js'
import { type DocumentRules, DocumentWrite } from '../../../src/protocol/documents/document-write.js'
import { rowForPut } from '../../../src/protocol/documents/lives.js'
import { shareExpiry, withTouchOfPut } from '../../../src/protocol/documents/shared-expiry.js'
import { type Shown, visibleVersions } from '../../../src/protocol/documents/versions.js'
import type { WriteFields } from '../../../src/protocol/effects.js'
import { ActorSource } from '../../../src/protocol/replica/actor-source.js'
import { writeFor } from '../../../src/protocol/replica/derived-write.js'
import { withLineage } from '../../../src/protocol/replica/lineage.js'
import { latestExpiryMs, versionsOf } from '../../../src/server/values.js'

const NOTHING = new Uint8Array(0)
export const START_MS = 1_800_000_000_000

export interface Asked {
  readonly change: Change
  readonly operation?: Uint8Array | undefined
  readonly expiryMs?: number | undefined
  readonly maxValueBytes?: number
  readonly ageMs?: number | undefined
  readonly mustExist?: boolean | undefined
  readonly readContext?: Uint8Array | undefined
  readonly purges?: boolean | undefined
}

interface Deciding {
  task(object: Uint8Array | undefined): WriteTask | Failure | undefined
}

interface DeleteOptions {
  readonly context?: Uint8Array
  readonly name?: string
  readonly read?: Uint8Array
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
    return this.shown.map(({ value }) => Buffer.from(value).toString())
  }

  get shown(): readonly Shown[] {
    if (this.row.length === 0) return []
    return versionsOf(visibleVersions(this.object, this.nowMs, this.#rules.newest ?? false)).live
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
    const incoming = withTouchOfPut(this.row, object)
    const out = Buffer.allocUnsafe(mergeBound(this.row, incoming))
    const length = mergeRow(this.row, incoming, false, out)
    if (length <= 0) return
    this.row = out.subarray(0, shareExpiry(out, length))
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
    more: Partial<DocumentRules> & { isInformed?: boolean; hasOwnWrites?: boolean } = {},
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
      ({ change, operation = NOTHING, expiryMs, maxValueBytes = limits.valueBytes, ...rest }) => ({
        ...rest,
        change,
        operation,
        wallMs: rules.nowMs,
        expiryMs,
        maxValueBytes,
      }),
    )
    const deriver = new DocumentWrite(() => orders, rules)
    deriver.isInformed = more.isInformed ?? true
    deriver.hasOwnWrites = more.hasOwnWrites ?? false
    const planned = writeFor(
      { write: { ...this.#fields(), deriver }, context: NOTHING },
      this.row,
      this.#actors.next,
    )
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

  /** The put of a plain key's update, after a read of this object. */
  putKeepingExpiry(value: string, read = this.object): void {
    const expiryMs = latestExpiryMs(visibleVersions(read, this.nowMs, false)) ?? 0
    const write = {
      ...this.#fields(),
      expiryMs,
      keepsExpiry: true,
      value: Buffer.from(value),
      wallMs: this.nowMs++,
    }
    this.#apply(write, readContext(read))
  }

  /** What the put of an update takes from a read. */
  get read(): { context: Uint8Array; seen: string } {
    const [only, sibling] = this.shown
    return { context: readContext(this.object), seen: (!sibling && only?.seen) || 'none' }
  }

  /** The put of an update. Returns the refusal, if any. */
  putUpdate(json: unknown, read = this.read, name = ''): Failure | undefined {
    const write = {
      ...this.#fields(),
      attributes: encodeAttributes({ contentType: 'application/json', contentEncoding: '', meta: [] }),
      value: Buffer.from(JSON.stringify(json)),
      operation: Buffer.from(name),
      operationIsClients: name !== '',
      prunable: { beforeMs: 0, table: NOTHING },
    }
    const { newest = false } = this.#rules
    const visible = this.row.length === 0 ? undefined : visibleVersions(this.object, this.nowMs++, newest)
    const content = conditionalContent(
      { ...write, ...read, maxValueBytes: limits.valueBytes },
      visible,
      false,
    )
    if ('status' in content) return content
    this.#apply({ ...write, value: content.value, attributes: content.attributes }, read.context)
    return undefined
  }

  /** `read` is what the coordinator's quorum read has found. Returns the refusal, if any. */
  delete({ context, name = '', read = this.object }: DeleteOptions = {}): Failure | undefined {
    const operation = { operation: Buffer.from(name), operationIsClients: name !== '' }
    const outcome = this.#run(DeleteMachine, { ...operation, tombstone: true, context }, read)
    return typeof outcome === 'boolean' ? undefined : outcome
  }

  /** A delete as releases up to 0.2.0 stored it: its tombstone carries nothing of the document. */
  deleteWithoutRemains(): void {
    this.#apply({ ...this.#fields(), wallMs: this.nowMs++, tombstone: true }, readContext(this.object))
  }

  /** One that removes nothing, with any attributes. */
  addTombstone(attributes: Uint8Array): void {
    this.#apply({ ...this.#fields(), tombstone: true, attributes }, NOTHING)
  }

  /** Returns whether the key was there. */
  touch(expiryMs: number, read = this.object): boolean {
    return this.#run(TouchMachine, { expiryMs }, read) === true
  }

  /** Carries out what the machine decides after its read. */
  #run(
    Machine: typeof DeleteMachine | typeof TouchMachine,
    fields: object,
    read: Uint8Array,
  ): boolean | Failure {
    const { newest = false } = this.#rules
    const write = { ...this.#fields(), wallMs: this.nowMs++, ...fields } as CoordinatedWrite
    const machine = new Machine(write, {} as WritePlan, { r: 1, newest })
    const task = (machine as unknown as Deciding).task(read.length === 0 ? undefined : read)
    if (task === undefined) return false
    if ('status' in task) return task
    this.merge((task.kind === 'keep' ? task.object : task.base) ?? NOTHING)
    const planned = task.kind === 'keep' ? 0 : writeFor(task, this.row, this.#actors.next)
    if (typeof planned !== 'number') this.#apply(planned.write, planned.context)
    return true
  }

  #fields(): Write {
    const empty = { operation: NOTHING, attributes: NOTHING, value: NOTHING }
    return { ...empty, tombstone: false, incomplete: false, wallMs: this.nowMs, operationIsClients: false }
  }

  #apply(given: WriteFields, context: Uint8Array): void {
    const { write, extensions } = withLineage({ write: given, context }, this.object)
    this.row = rowForPut(this.row, write)
    const out = Buffer.allocUnsafe(applyWriteBound(this.row, context, write))
    const caps = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes }
    const code = applyWrite(this.row, this.#actors.next, context, write, caps, out)
    if (code <= CODES.ALREADY) throw new Error(`the kernel refused the write with ${code}`)
    this.row = out.subarray(0, code)
    this.#actors.used(rowActor(this.row))
    if (extensions === undefined) return
    const envelope = this.row.subarray(0, this.row.length - this.object.length)
    this.row = Buffer.concat([envelope, ...withExtensionsOf(this.object, rowActor(this.row)!, extensions)])
  }
}

/** Every replica hears of all others. */
export function exchange(...replicas: DocumentReplica[]): void {
  for (const other of replicas) replicas[0]!.merge(other.object)
  for (const other of replicas) other.merge(replicas[0]!.object)
}
