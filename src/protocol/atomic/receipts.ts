/**
 * Receipts tell a node whether its write of an atomic key was applied, after it has lost the answer. They are part of
 * the key's state, so they are as linearizable as the value.
 *
 * A forwarded write has a *ticket*, and the decision that applies it adds a receipt with its result. If the owner is
 * lost, the forwarder sends an *inquiry* to the next one: a get with that ticket.
 *
 *     a receipt is there             the write's result
 *     none, and none was forgotten   "not applied", and the *fence* rises to the ticket's time. The old owner may be
 *                                    alive, and cannot apply the write any more. The forwarder sends it anew
 *     receipts were forgotten        unknown
 *
 * A coordinator also leaves a receipt for each write of its own. Unlike its ballot among the key's names, that outlasts
 * any number of writes by a rival.
 *
 * A node's later tickets drop the receipts that it no longer needs, so a row has about one for each write in flight.
 * The fence and the mark of the forgotten are compared only with the times of tickets, so a wrong clock causes needless
 * doubt and no second count. This is the scheme of Liskov, Shrira and Wroclawski, "Efficient at-most-once messages
 * based on synchronized clocks" (1991). Only a key that has lost all its receipts takes both marks from the clock.
 */

import { varintLength, writeVarint } from '../../common/encoding/varint.js'
import { limits } from '../../common/limits.js'
import type { AtomicResult } from '../../common/values/atomic-operation.js'
import { decodeResult, encodeResult } from '../../formats/atomic-result.js'
import { KernelError, Reader } from '../../kernel/index.js'
import type { ForwardTicket } from '../../wire/atomic.js'
import { type Candidate, type Decision, decide, type Moment, type Verdict } from './decide.js'
import type { Register } from './register.js'

export interface TicketedCandidate extends Candidate {
  readonly ticket?: ForwardTicket | undefined
}

/** `fenced`: the write was not applied, and cannot be under its ticket. */
export type TicketedVerdict = Verdict | 'fenced'

export interface TicketedDecision extends Omit<Decision, 'verdicts'> {
  readonly verdicts: readonly TicketedVerdict[]
  /** They are accepted together with `state`. */
  readonly receipts: Receipts
}

/** Names the coordinator's own receipts, whose numbers are ballots. `sentMs` is when its round began. */
export type Signature = Pick<ForwardTicket, 'node' | 'sentMs'>

interface Receipt extends Omit<ForwardTicket, 'oldestOpen'> {
  /** Empty for a coordinator's own, and if the result is too large to keep. */
  readonly result: Uint8Array
}

export interface Receipts {
  /** Writes with tickets up to this time are not applied. */
  fenceMs: number
  /** Receipts for tickets up to this time may be missing. */
  forgottenMs: number
  /** So may those of all writes up to this ballot. */
  readonly lostBallot: number
  /** Oldest first. */
  list: Receipt[]
}

/** The answer to an inquiry about a write that was not applied. No write has this result. */
const NOT_APPLIED: AtomicResult = { result: 'read', current: undefined }
const NOTHING = new Uint8Array(0)

/** Like `decide`. It answers from the receipts what they can tell, and adds those of the new write. */
export function decideWithReceipts(
  register: Register,
  candidates: readonly TicketedCandidate[],
  moment: Moment,
  own: Signature,
): TicketedDecision {
  const receipts = receiptsOf(register, moment.wallMs)
  const { fenceMs } = receipts
  for (const { ticket, operation } of candidates)
    if (ticket !== undefined && operation.kind === 'get' && find(receipts, ticket) === undefined)
      receipts.fenceMs = Math.max(receipts.fenceMs, ticket.sentMs)

  const open: Candidate[] = []
  const places: number[] = []
  const verdicts = candidates.map((candidate, index): TicketedVerdict => {
    const known = knownVerdict(receipts, candidate, own)
    if (known !== undefined) return known
    const firstBallot = candidate.proposals[0]?.ballot ?? 0
    const isUnapplied = firstBallot > receipts.lostBallot && own.sentMs > receipts.forgottenMs
    open.push(isUnapplied ? { ...candidate, proposals: [] } : candidate)
    places.push(index)
    return 'later'
  })
  const decision = decide(register, open, moment)
  decision.verdicts.forEach((verdict, at) => {
    verdicts[places[at]!] = verdict
  })
  const writers = decision.writers.map((at) => places[at]!)

  if (writers.length > 0) {
    dropUnneeded(receipts, candidates, own)
    for (const index of writers) {
      const { ticket } = candidates[index]!
      if (ticket !== undefined) receipts.list.push(receiptFor(ticket, verdicts[index] as AtomicResult))
    }
    receipts.list.push({ node: own.node, number: moment.ballot, sentMs: own.sentMs, result: NOTHING })
    forgetOldest(receipts, moment.wallMs)
  }
  const isChanged = decision.isChanged || receipts.fenceMs > fenceMs
  return { state: decision.state, receipts, verdicts, writers, isChanged }
}

function knownVerdict(
  receipts: Receipts,
  { ticket, operation, proposals }: TicketedCandidate,
  { node }: Signature,
): TicketedVerdict | undefined {
  for (const { ballot, result } of proposals)
    if (find(receipts, { node, number: ballot }) !== undefined) return result
  if (ticket === undefined) return undefined
  const receipt = find(receipts, ticket)
  if (receipt !== undefined) return decodeResult(receipt.result) ?? 'unknown'
  if (operation.kind === 'get') return ticket.sentMs > receipts.forgottenMs ? NOT_APPLIED : 'unknown'
  if (ticket.sentMs > receipts.fenceMs) return undefined
  return proposals.length === 0 ? 'fenced' : 'unknown'
}

function find(
  { list }: Receipts,
  { node, number }: Pick<ForwardTicket, 'node' | 'number'>,
): Receipt | undefined {
  return list.find((receipt) => receipt.number === number && receipt.node === node)
}

function receiptFor({ node, number, sentMs }: ForwardTicket, result: AtomicResult): Receipt {
  const bytes = encodeResult(result)
  return { node, number, sentMs, result: bytes.length > limits.receiptResultBytes ? NOTHING : bytes }
}

/** Nodes never ask for these again, so they do not count as forgotten. */
function dropUnneeded(receipts: Receipts, candidates: readonly TicketedCandidate[], own: Signature): void {
  let firstBallot = Number.POSITIVE_INFINITY
  let oldestOpen: Map<number, number> | undefined
  for (const { ticket, proposals } of candidates) {
    firstBallot = Math.min(firstBallot, proposals[0]?.ballot ?? firstBallot)
    if (ticket === undefined) continue
    oldestOpen ??= new Map()
    oldestOpen.set(ticket.node, ticket.oldestOpen)
  }
  receipts.list = receipts.list.filter(
    ({ node, number }) => number >= (node === own.node ? firstBallot : (oldestOpen?.get(node) ?? 0)),
  )
}

function forgetOldest(receipts: Receipts, wallMs: number): void {
  const surplus = receipts.list.length - limits.atomicReceipts
  receipts.list = receipts.list.filter(({ sentMs }, at) => {
    if (at >= surplus && sentMs >= wallMs - limits.maxTimeoutMs) return true
    receipts.forgottenMs = Math.max(receipts.forgottenMs, sentMs)
    return false
  })
}

/** A key has lost its receipts if 0.2.0 wrote it last, or if its expired value was removed. */
function receiptsOf({ accepted, receipts }: Register, wallMs: number): Receipts {
  const lostMs = accepted === 0 ? 0 : Math.max(0, Math.floor(wallMs))
  const stored = receipts && decodeReceipts(receipts)
  return stored ?? { fenceMs: lostMs, forgottenMs: lostMs, lostBallot: accepted, list: [] }
}

/** Undefined if the bytes are malformed. */
export function decodeReceipts(bytes: Uint8Array): Receipts | undefined {
  const reader = new Reader(bytes, 'bad-object')
  try {
    const [fenceMs, forgottenMs, lostBallot] = [reader.varint(), reader.varint(), reader.varint()]
    const list: Receipt[] = []
    while (reader.left > 0) {
      const [node, number, sentMs] = [reader.varint(), reader.varint(), reader.varint()]
      const length = reader.varint()
      list.push({ node, number, sentMs, result: length === 0 ? NOTHING : reader.take(length) })
    }
    return { fenceMs, forgottenMs, lostBallot, list }
  } catch (error) {
    if (!(error instanceof KernelError)) throw error
    return undefined
  }
}

export function encodeReceipts({ fenceMs, forgottenMs, lostBallot, list }: Receipts): Uint8Array {
  let length = varintLength(fenceMs) + varintLength(forgottenMs) + varintLength(lostBallot)
  for (const { node, number, sentMs, result } of list) {
    length += varintLength(node) + varintLength(number) + varintLength(sentMs)
    length += varintLength(result.length) + result.length
  }
  const bytes = Buffer.allocUnsafe(length)
  let at = 0
  for (const field of [fenceMs, forgottenMs, lostBallot]) at = writeVarint(bytes, at, field)
  for (const { node, number, sentMs, result } of list) {
    at = writeVarint(bytes, writeVarint(bytes, at, node), number)
    at = writeVarint(bytes, writeVarint(bytes, at, sentMs), result.length)
    if (result.length > 0) bytes.set(result, at)
    at += result.length
  }
  return bytes
}
