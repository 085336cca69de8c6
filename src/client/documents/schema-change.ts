/** A change through a schema: the exact update whose function applies its operators (schemas/operators.ts). */
import { jsonText } from '../codecs.js'
import type { Deadline } from '../deadline.js'
import { amended, hasCode, RotundaError } from '../errors.js'
import type { KeyReader } from '../key-reader.js'
import { KeyUpdate, type UpdateCall } from '../key-update.js'
import { unconfirmed } from '../many-keys/migrate.js'
import type { Base, Count, Draft, RunCallback } from '../queue/key-work.js'
import { partAt } from '../schemas/trees.js'
import { SKIP } from '../skip.js'
import { type CallReply, type Fields, versionsOf, type Written } from '../transport/target.js'
import type { Edited } from '../value-coder.js'
import type { Operand } from './document-change.js'
import type { DocumentWriter } from './document-writer.js'

export interface ChangeCall<Value> extends Omit<UpdateCall<Value>, 'change' | 'reruns' | 'migration'> {
  readonly operands: readonly Operand[]
  readonly mayCreate: boolean
  /** The field `return` of the request. */
  readonly returns: 'body' | undefined
}

/** No document has this digest. So the node only says whether it knows the operation. */
const PROBE = jsonText({ update: { from: {}, to: {}, digest: '0'.repeat(32) } })

function removes({ operator, argument }: Operand): boolean {
  return operator === 'remove' || (operator === 'set' && argument === null)
}

export class SchemaChange<Value> extends KeyUpdate<Value> {
  override readonly advice = 'A change through a bucket without the schema needs no read and no majority'
  readonly #reader: KeyReader<Value>
  readonly #writer: DocumentWriter<Value>
  readonly #call: ChangeCall<Value>

  constructor(reader: KeyReader<Value>, writer: DocumentWriter<Value>, call: ChangeCall<Value>) {
    const { operands, mayCreate } = call
    const change = (document: unknown) => {
      if (document !== undefined) return document
      const message = 'the document does not exist, and this change may not create it; nothing was written'
      if (!mayCreate) throw new RotundaError({ code: 'NOT_FOUND', message })
      return operands.length > 0 && operands.every(removes) ? SKIP : {}
    }
    super(reader, writer, { ...call, change, reruns: true })
    this.#reader = reader
    this.#writer = writer
    this.#call = call
  }

  override get options(): string | undefined {
    return super.options && `change ${super.options} ${this.#call.returns}`
  }

  /** Only a majority of the owners can say that a document is missing, if the change would end for that. */
  override async read(): Promise<CallReply> {
    const reply = await super.read().catch((error) => {
      if (!hasCode(error, 'FORBIDDEN')) throw error
      const message = `a change through a schema reads the document. Give the token the scope read, or use a bucket without the schema: ${error.message}`
      throw amended(error, { message })
    })
    const { key, r = 'quorum', deadline } = this.#call
    if (versionsOf(reply).length > 0 || r === 'quorum' || r === 'all') return reply
    const creates = await super.draft(reply, undefined, (change) => change()).catch(() => undefined)
    return creates ? reply : this.#reader.read(key, 'quorum', deadline)
  }

  override async draft(reply: CallReply, before: Draft | undefined, run: RunCallback) {
    const isUnsure = reply.sloppy && !before && versionsOf(reply).length === 0
    const draft = await super.draft(reply, before, run).catch((error) => {
      throw isUnsure && (hasCode(error, 'NOT_FOUND') || hasCode(error, 'CODEC')) ? unconfirmed() : error
    })
    if (isUnsure && !draft && !this.#call.attempts.isRepeat) throw unconfirmed()
    return draft
  }

  /** A field counts as incremented unless one of the changes that share the write has set it. */
  protected override countsAfter({ start }: Edited<Value>, before: Draft | undefined): Draft['counts'] {
    const counts = new Map<string, Count>(before?.counts)
    for (const { operator, path } of this.#call.operands) {
      const id = `${operator === 'increment'} ${JSON.stringify(path)}`
      if (operator === 'replace' || operator === 'set') counts.set(id, { path, start: undefined })
      else if (operator === 'increment' && !counts.has(id))
        counts.set(id, { path, start: Number(partAt(start, path) ?? 0) })
    }
    return counts
  }

  override write(draft: Draft, base: Base, shared: Deadline): Promise<Written | undefined> {
    return super.write(draft, { ...base, returns: this.#call.returns }, shared)
  }

  /** True if an earlier call with this `operation` has counted. The schema may refuse to apply it a second time. */
  async hasCounted(): Promise<boolean> {
    const { key, w, deadline, attempts } = this.#call
    const send = (attempt: Fields, within: Deadline) =>
      this.#writer.change(key, PROBE, { w, ...attempt }, within)
    try {
      await attempts.write(send, 0, deadline)
      return true
    } catch (error) {
      if (hasCode(error, 'STALE_READ')) return false
      throw error
    }
  }
}
