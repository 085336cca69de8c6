/**
 * One write of a document: the changes that have gathered, applied to the coordinator's newest row. Each change gets a
 * verdict of its own (verdict.ts), and is applied whole or not at all.
 */

import { md5Hex } from '../../common/encoding/md5.js'
import { type Failure, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import {
  CODES,
  clockOf,
  type Dot,
  decodeObject,
  highestCounter,
  KernelError,
  type Prunable,
  type Sibling,
} from '../../kernel/index.js'
import { OF_CHANGES, OF_DOCUMENT_UPDATES, withChosenName } from '../coordinator/chosen-names.js'
import { withRetryMark } from '../coordinator/retry-marks.js'
import type { DerivedWrite, Deriver } from '../effects.js'
import { isSameDot } from '../updates/ballots.js'
import { isRewrite } from '../updates/fate.js'
import { applyChange } from './apply.js'
import { type Change, hasReadDocument, parseExpiry, tooLarge } from './change.js'
import { withCreatorsOfRead } from './deletes/deletes.js'
import { purged } from './deletes/hidden-values.js'
import { withExpiredAsRemains } from './deletes/missed-deletes.js'
import { bareTombstone, isTouch, withSkips } from './deletes/tombstone.js'
import { type Document, EMPTY_DOCUMENT, hashOf, type MarkedDot, markOf, NEVER_MS } from './document.js'
import { type Encoded, encodeDocument } from './encoding/format.js'
import { fieldsOfPut, isJsonObject } from './encoding/json-text.js'
import { hasEndedSilently, withNextLife } from './lives.js'
import { keptExpiry, withNamedExpiry } from './named-expiry.js'
import { knowsName, nameOf, withoutOldNames } from './names.js'
import type { ChangeOrder } from './order.js'
import {
  documentsAmong,
  documentToRemove,
  hasRemains,
  isDocument,
  mayBeJsonObject,
  newestOf,
  putOf,
} from './origins.js'
import { withTrueExpiry } from './shared-expiry.js'
import { showDocument } from './show.js'
import { beginConditional, beginWrite } from './terms.js'
import { withTotals } from './totals.js'
import { raisedTo } from './updates/failed-updates.js'
import { Seen, seenText } from './updates/update.js'
import { attemptName, type Draft, type Grounds, runName, verdictOf } from './verdict.js'
import { documentAttributes, lastExpiryMs, shownBytes } from './versions.js'

export interface DocumentRules {
  /** The hash of this node's id. As a fallback it has another. */
  readonly node: number
  /** Wall time, by which versions have expired. */
  readonly nowMs: number
  /** The bucket's `resolve: newest` and time to live. */
  readonly newest: boolean
  readonly ttlMs: number | undefined
  /** How many names the document remembers. */
  readonly keptNames: number
  readonly prunable: Prunable | undefined
  /** Of a round of exact updates (updates/round.ts). It applies at most one. */
  readonly ballot?: number | undefined
  /** The updates that an earlier round has written, and the dot of that version. */
  readonly earlier?: { readonly orders: readonly ChangeOrder[]; readonly dot: Dot } | undefined
  /** Refuses a change for what it makes of the document. */
  readonly refusalOf?: ((changed: Document, before: Document) => Failure | undefined) | undefined
}

/** Changes between two sweeps of old increments into totals. A sweep reads every counter with recent increments. */
const SWEEP_CHANGES = 16
/** The kernel copies a derived value at once, so all writes share this. A buffer for each would cost full collections. */
const SHARED_BUFFER = Buffer.allocUnsafeSlow(256 * 1024)
const NOTHING = new Uint8Array(0)

type Begun = ReturnType<typeof beginWrite>

/** What a write starts from. */
interface Base {
  readonly document: Document
  /** The siblings that it was made of. */
  readonly versions: readonly Sibling[]
  /** The key is missing, or all is replaced. So the expiry and the meta of `versions` are not kept. */
  readonly isNew: boolean
}

export class DocumentWrite implements Deriver {
  /** The orders that were refused. The others share the outcome of the write. */
  readonly refusals = new Map<ChangeOrder, Failure>()
  /** As in `Update`. */
  readonly refusalsAfterWrite = new Map<ChangeOrder, Failure>()
  /** The orders that this write applies, or writes again under its ballot. */
  written: readonly ChangeOrder[] = []
  /** The document's expiry after the write; 0: never. */
  expiryMs = 0
  /** The order whose client knows the whole document as it was written. */
  fullyKnownTo: ChangeOrder | undefined
  /** The key is unknown and no order creates it, so there is nothing to write. Unless refused or `unread`, they have succeeded. */
  staysUnknown = false
  /** Set it when a majority of the owners has been read. */
  isInformed = false
  /** Set it when a `local` write has read a majority of its zone, where this node's earlier ones are. */
  hasOwnWrites = false
  /** Set it if no owner was read. It is then the refusal of changes that remove something, or need a document and find none. */
  unread: Failure | undefined
  readonly #orders: () => readonly ChangeOrder[]
  readonly #rules: DocumentRules
  #judged: readonly ChangeOrder[] = []
  /** The kernel's dot of this write. */
  #dot!: MarkedDot

  /** `orders` gives those that are still wanted when the row is at hand. */
  constructor(orders: () => readonly ChangeOrder[], rules: DocumentRules) {
    this.#orders = orders
    this.#rules = rules
  }

  derive(object: Uint8Array, actor: Uint8Array): DerivedWrite | number {
    const orders = this.#orders()
    this.#judged = orders
    try {
      return this.#derive(orders, object, actor)
    } catch (error) {
      if (!(error instanceof KernelError || error instanceof RotundaError)) throw error
      const failure = error instanceof KernelError ? NO_JSON_OBJECT : failureOf(error)
      for (const order of orders) this.refusals.set(order, failure)
      return CODES.BAD_WRITE
    }
  }

  withNames(object: Uint8Array, hasCounted: boolean): Uint8Array {
    const isExact = this.#rules.ballot !== undefined
    return this.#judged.reduce((named, order) => {
      if (this.refusals.has(order)) return named
      const marked =
        order.ageMs === undefined || order.operation.length === 0
          ? named
          : withRetryMark(named, { ...order, operation: attemptName(order, isExact) })
      const isLasting = !isExact || (hasCounted && !this.refusalsAfterWrite.has(order))
      return isLasting ? withChosenName(marked, order, isExact ? OF_DOCUMENT_UPDATES : OF_CHANGES) : marked
    }, object)
  }

  /** The queue lets `replaceAll` share a write only with others of its kind. */
  #derive(
    orders: readonly ChangeOrder[],
    object: Uint8Array,
    actor: Uint8Array,
    isWhole = orders.some(({ change }) => change.replaceAll !== undefined),
  ): DerivedWrite | number {
    const { node, nowMs, newest, prunable, earlier } = this.#rules
    // A touch that this node has just written is not yet applied to the version of a change that overtook it.
    const { clock, siblings } =
      object.length === 0
        ? { clock: NOTHING, siblings: [] }
        : decodeObject(withExpiredAsRemains(withTrueExpiry(object), nowMs))
    const live = liveIn(siblings, nowMs, newest)
    const tombstones = siblings.filter(({ tombstone }) => tombstone)
    const base = isWhole
      ? { document: documentToRemove(siblings), versions: live, isNew: true }
      : baseOf(live, tombstones, newest)
    const counter = highestCounter(clock, actor)
    const [lastMark, mark] = [markOf({ actor, counter }), markOf({ actor, counter: counter + 1 })]
    this.#dot = { mark, counter: counter + 1 }
    const hasReadMajority = this.isInformed || this.hasOwnWrites
    const writer = { node, lastMark, mark, isInformed: hasReadMajority }
    const exists = isWhole ? showsDocument(live, tombstones) : !base.isNew
    // With the time of an earlier life, a late step of a clear would take the next one for old.
    const stored = exists
      ? withKeptExpiry(base, siblings)
      : { ...base.document, begunMs: NEVER_MS, expiry: undefined }
    const begun = beginWrite(withSkips(stored, tombstones), writer)
    const grounds: Grounds = {
      object,
      siblings,
      versions: base.versions,
      document: base.document,
      isNew: base.isNew,
      exists,
      tombstones,
      isInformed: this.isInformed || (this.hasOwnWrites && siblings.length > 0),
      hasReadMajority,
      unread: this.unread,
      keptNames: this.#rules.keptNames,
      isExact: this.#rules.ballot !== undefined,
      applied: earlier && siblings.some(({ dot }) => isSameDot(dot, earlier.dot)) ? earlier.orders : [],
      nowMs,
    }
    let { applied, repeated, encoded } = this.#apply(orders, grounds, begun, false)
    if (applied.some(({ maxValueBytes }) => encoded.value.length > maxValueBytes))
      ({ applied, repeated, encoded } = this.#apply(orders, grounds, begun, true))
    this.written = [...applied, ...repeated]
    const keepsExpiry = !base.isNew || applied.length === 0 || (exists && !applied.some(resetsExpiry))
    this.expiryMs = this.#expiryAfter(applied, keepsExpiry ? base.versions : [])
    if (applied.length === 0) this.fullyKnownTo = creatorAmong(orders, base)
    else if (knowsResult(applied, base)) this.fullyKnownTo = applied.at(-1)
    if (this.written.length + this.refusalsAfterWrite.size === 0) return this.#unwritten(orders, object)
    // A rewrite must keep the fields of a put, which the base of a `replaceAll` lacks.
    if (isWhole && applied.length === 0) return this.#derive(orders, object, actor, false)
    const beside = newest ? [] : live.filter((sibling) => !base.versions.includes(sibling))
    // Another document beside this one still needs the remains.
    if (beside.some(isDocument)) beside.push(...tombstones.filter(hasRemains))
    if (!this.isInformed && !isWhole) beside.push(...firstExpired(object, siblings, nowMs))
    const replaced = siblings.filter((sibling) => !beside.includes(sibling))
    const context = beside.length === 0 ? clock : clockOf(replaced.map(({ dot }) => dot))
    const beginsLife = !exists && object.length > 0 && hasEndedSilently(siblings, nowMs, newest)
    return {
      context: beginsLife ? withNextLife(context, clock, siblings) : context,
      write: {
        tombstone: false,
        incomplete: false,
        wallMs: siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs + Number(newest)), nowMs),
        expiryMs: this.expiryMs,
        // With a name the kernel would take this version for a copy of another attempt, and drop its other changes.
        operation: NOTHING,
        operationIsClients: false,
        attributes: documentAttributes(base.isNew ? undefined : newestOf(base.versions)),
        value: encoded.value,
        prunable,
      },
    }
  }

  #unwritten(orders: readonly ChangeOrder[], object: Uint8Array): DerivedWrite | number {
    // A retry that has nothing to do still needs a row for its mark.
    const isRetry = (order: ChangeOrder) => order.ageMs !== undefined && !this.refusals.has(order)
    if (object.length === 0 && (this.unread ?? this.#rules.ballot) === undefined && orders.some(isRetry))
      return { context: NOTHING, write: bareTombstone(this.#rules.nowMs) }
    this.staysUnknown = object.length === 0 && orders.length > 0
    return this.refusals.size < orders.length && object.length > 0 ? CODES.ALREADY : CODES.BAD_WRITE
  }

  /** With `isNearLimit` the document is encoded after each change, to find those that make it too large. */
  #apply(
    orders: readonly ChangeOrder[],
    grounds: Grounds,
    begun: Begun,
    isNearLimit: boolean,
  ): { applied: ChangeOrder[]; repeated: ChangeOrder[]; encoded: Encoded } {
    const { ballot } = this.#rules
    const applied: ChangeOrder[] = []
    const repeated: ChangeOrder[] = []
    let draft = this.#draft(grounds, begun.document, false)
    let encoded: Encoded | undefined
    let conditionalTerm: number | undefined
    this.refusals.clear()
    this.refusalsAfterWrite.clear()
    for (const order of orders) {
      const verdict = verdictOf(order, grounds, draft)
      if (typeof verdict !== 'string') {
        if (!isRewrite(verdict)) this.refusals.set(order, verdict)
        else if (verdict.refusal === undefined) repeated.push(order)
        else this.refusalsAfterWrite.set(order, verdict.refusal)
      }
      if (verdict !== 'apply') continue
      try {
        const { document } = draft
        const conditional = asConditional(order, document, begun.term, conditionalTerm)
        const changed = this.#changed(order, document, conditional ?? { document, term: begun.term })
        if (isNearLimit) encoded = this.#encodeWithin(order.maxValueBytes, changed, document)
        draft = this.#draft(grounds, changed, true)
        conditionalTerm ??= conditional?.term
        applied.push(order)
      } catch (error) {
        this.refusals.set(order, failureOf(error))
      }
    }
    const document = applied.length === 0 ? underBallot(draft.document, ballot) : draft.document
    return { applied, repeated, encoded: encoded ?? this.#encode(document, SHARED_BUFFER) }
  }

  /** Throws RotundaError if the change does not fit the document, or its result breaks a rule. */
  #changed(order: ChangeOrder, before: Document, begun: Begun): Document {
    const { change, operation, wallMs, purges } = order
    const name = operation.length === 0 ? undefined : nameOf(operation)
    const { ballot } = this.#rules
    const run = ballot === undefined ? undefined : runName(order)
    const attempt = { change: asReadNow(change, before), name, alsoNamed: run && nameOf(run), wallMs, ballot }
    const changed = applyChange(purges ? purged(begun.document) : begun.document, begun.term, attempt)
    const refusal = this.#rules.refusalOf?.(changed, before)
    if (refusal !== undefined) throw new RotundaError(refusal.code, refusal.message, refusal.numbers)
    if (!namesExpiry(order)) return changed
    const { ttlMs, nowMs } = this.#rules
    const endMs = (order.expiryMs ?? (ttlMs && nowMs + ttlMs)) || NEVER_MS
    return withNamedExpiry(changed, begun.term, endMs, this.#dot)
  }

  #draft(grounds: Grounds, document: Document, isChanged: boolean): Draft {
    let digestNow: string | undefined
    const isAsRead: Draft['isAsRead'] = ({ digest, seen }) => {
      if (isChanged && this.#rules.ballot !== undefined) return false
      // The same changes give the same JSON, which is much work to show.
      if (seen && !isChanged && isAlone(grounds) && seen === seenText(grounds.document)) return true
      digestNow ??= md5Hex(this.#shown(grounds, document, isChanged))
      return digest === digestNow
    }
    return { document, isChanged, isAsRead }
  }

  /** What a read would return, if the changes that have led to `document` were written. */
  #shown(grounds: Grounds, document: Document, isChanged: boolean): Uint8Array {
    const { nowMs, newest } = this.#rules
    return isChanged || isAlone(grounds) ? showDocument(document) : shownBytes(grounds.object, nowMs, newest)
  }

  #encode(changed: Document, buffer?: Buffer): Encoded {
    const { keptNames } = this.#rules
    const document = withoutOldNames(changed, keptNames)
    const { writers, terms, names, creators } = document
    const limit = limits.documentEntries
    if (Math.max(writers.length, terms.length, names.length, creators.length) > limit)
      throw tooLarge('The CRDT metadata of the document is full: put its JSON again', { limit })
    const isDue = document.unswept >= Math.min(SWEEP_CHANGES, keptNames)
    return encodeDocument(isDue ? withTotals(document, keptNames) : document, buffer)
  }

  /**
   * A join can pass the limit. A change that adds nothing to the fields is always taken, so that they can shrink again.
   * They are compared without a sweep, because a total is larger than a single increment.
   */
  #encodeWithin(limitBytes: number, changed: Document, before: Document): Encoded {
    const encoded = this.#encode(changed)
    const gotBytes = encoded.value.length
    const fieldBytes = (document: Document) => encodeDocument(document, SHARED_BUFFER).fieldBytes
    if (gotBytes <= limitBytes || fieldBytes(changed) <= fieldBytes(before)) return encoded
    const sentence = `The document would have ${gotBytes} bytes with its CRDT metadata, and a value has at most ${limitBytes}. Remove fields, or set counters to their values, which drops the record of their increments`
    throw tooLarge(sentence, { limitBytes, gotBytes })
  }

  #expiryAfter(applied: readonly ChangeOrder[], versions: readonly Sibling[]): number {
    const { ttlMs, nowMs } = this.#rules
    const named = applied.findLast(namesExpiry)?.expiryMs
    if (named !== undefined) return named
    if (versions.length > 0) return lastExpiryMs(versions) ?? 0
    const defaultMs = ttlMs === undefined ? NEVER_MS : nowMs + ttlMs
    // An update keeps the expiry that it read, but must not end other changes of this write with it.
    const wanted = applied.map(({ change }) => parseExpiry(change.update?.expiresAt) ?? defaultMs)
    const lastMs = Math.max(0, ...wanted)
    return lastMs === NEVER_MS ? 0 : lastMs
  }
}

/** True if the object has nothing but one version of a document. */
function isAlone({ siblings, versions, isNew }: Grounds): boolean {
  return !isNew && siblings.length === 1 && isDocument(versions[0]!)
}

/** The document with this ballot for its latest exact updates. */
function underBallot(document: Document, ballot: number | undefined): Document {
  return ballot === undefined ? document : { ...document, updates: raisedTo(ballot, document.updates) }
}

/** The document and the term for a change, if it is conditional. `term` is that of an earlier one in this write. */
function asConditional(
  { change, mustExist, readContext }: ChangeOrder,
  stored: Document,
  ordinary: number,
  term: number | undefined,
): Begun | undefined {
  if (!mustExist && readContext === undefined && !hasReadDocument(change)) return undefined
  const seen = change.update?.seen
  const document = seen ? withCreatorsOfRead(stored, new Seen(stored, seen).creators) : stored
  return term === undefined ? beginConditional(document, ordinary) : { document, term }
}

/** An update whose digest fits has in effect read all changes, also those that cancel each other out. */
function asReadNow(change: Change, document: Document): Change {
  if (change.update?.digest === undefined) return change
  return { ...change, update: { ...change.update, seen: seenText(document) } }
}

/** A single version has its own record, which a join lacks. */
function withKeptExpiry({ document, versions }: Base, siblings: readonly Sibling[]): Document {
  if (siblings.length === 1) return document
  return { ...document, expiry: keptExpiry(versions, siblings.filter(isTouch)) }
}

function namesExpiry(order: ChangeOrder): boolean {
  return order.expiryMs !== undefined || resetsExpiry(order)
}

/** With a digest, `replaceAll` is the write of an update, which keeps the expiry. */
function resetsExpiry({ change }: ChangeOrder): boolean {
  return change.replaceAll !== undefined && change.update?.digest === undefined
}

function showsDocument(live: readonly Sibling[], tombstones: readonly Sibling[]): boolean {
  if (live.some((sibling) => !isDocument(sibling) && mayBeJsonObject(sibling))) return true
  if (!tombstones.some(hasRemains)) return live.some(isDocument)
  return documentsAmong([...live, ...tombstones]).some(({ isDeleted }) => !isDeleted)
}

/** The order that repeats the only change of a document. */
function creatorAmong(orders: readonly ChangeOrder[], { document }: Base): ChangeOrder | undefined {
  const { terms, origin } = document
  if (origin !== 0 || terms.length !== 1 || terms[0]!.seen !== 1) return undefined
  return orders.find(({ operation }) => operation.length > 0 && knowsName(document, nameOf(operation)))
}

/** True if the last change has replaced everything, has created the document, or is an update that had read everything. */
function knowsResult(applied: readonly ChangeOrder[], { document, isNew }: Base): boolean {
  const { replaceAll, update } = applied.at(-1)!.change
  if (replaceAll !== undefined) return true
  if (applied.length > 1) return false
  if (isNew) return true
  return update?.seen !== undefined && document.terms.length > 0 && new Seen(document, update.seen).hasAll
}

/** The values that have not expired. With `newest`, one that was written last and has expired takes the others along. */
function liveIn(siblings: readonly Sibling[], nowMs: number, newest: boolean): readonly Sibling[] {
  const values = siblings.filter(({ tombstone }) => !tombstone)
  const live = values.filter(({ expiryMs }) => expiryMs === undefined || expiryMs > nowMs)
  return newest && !live.includes(newestOf(values)!) ? [] : live
}

/**
 * The oldest expired version. A coordinator that has read no majority may have missed a touch of it, and must not replace it.
 * Later versions are its own, which no other node can have touched. So it keeps only one, and they cannot pile up.
 * One whose expiry a sibling has shortened would live again without that sibling, so the stored expiry counts.
 */
function firstExpired(object: Uint8Array, siblings: readonly Sibling[], nowMs: number): Sibling[] {
  const hasExpired = ({ tombstone, expiryMs = NEVER_MS }: Sibling) => !tombstone && expiryMs <= nowMs
  const expired = siblings.filter(hasExpired)
  const stored = expired.length < 2 ? expired : decodeObject(object).siblings.filter(hasExpired)
  const [first] = expired
    .filter(({ dot }) => stored.some((one) => isSameDot(one.dot, dot)))
    .sort((a, b) => a.wallMs - b.wallMs)
  return first === undefined ? [] : [first]
}

/**
 * The newest document, or else the newest JSON object that was put, with its copies. A put beside a document is never
 * joined with it: it may hold the same counts as plain numbers. With `newest` only the value written last is a choice.
 */
function baseOf(live: readonly Sibling[], tombstones: readonly Sibling[], newest: boolean): Base {
  const documents = documentsAmong([...live, ...tombstones])
  if (live.length === 1 && documents[0]?.isDeleted === false)
    return { document: documents[0].joined, versions: live, isNew: false }
  const deleted = documents.flatMap((versions) => (versions.isDeleted ? versions.siblings : []))
  const shown = newest && live.length > 0 ? [newestOf(live)!] : live
  const choices = shown.filter((sibling) => !deleted.includes(sibling))
  const version = newestOf(choices.filter(isDocument)) ?? (choices.length === 0 ? newestOf(shown) : undefined)
  const own = documents.find(({ siblings }) => siblings.includes(version!))
  if (own !== undefined) return { document: own.joined, versions: own.siblings, isNew: own.isDeleted }
  if (choices.length === 0) return { document: documentToRemove(tombstones), versions: [], isNew: true }
  const put = newestOf(choices.filter((sibling) => mayBeJsonObject(sibling) && isJsonObject(sibling.value)))
  if (put === undefined) throw new RotundaError(NO_JSON_OBJECT.code, NO_JSON_OBJECT.message)
  const copies = choices.filter(({ value }) => Buffer.compare(value, put.value) === 0)
  const [origin, root] = [hashOf(put.value), fieldsOfPut(put.value)]
  return {
    document: { ...EMPTY_DOCUMENT, origin, puts: copies.map(putOf), root },
    versions: copies,
    isNew: false,
  }
}

const NO_JSON_OBJECT: Failure = {
  status: 'error',
  code: 'WRONG_TYPE',
  message: 'The value of this key is no JSON object, so it cannot be changed; nothing was written.',
}

/** Throws all but a RotundaError again. */
function failureOf(error: unknown): Failure {
  if (!(error instanceof RotundaError)) throw error
  const { code, message, numbers } = error
  return { status: 'error', code, message, numbers }
}
