/** Messages for atomic keys (types 130 to 135 and 140), and their codecs. */

import { limits } from '../common/limits.js'
import { ABSENT, ANY, type AtomicOperation, type AtomicResult } from '../common/values/atomic-operation.js'
import { isLease, type LockClaim, type LockStep } from '../common/values/lock-value.js'
import {
  readContent,
  readExpiry,
  readHolder,
  readInteger,
  readNewContent,
  readResult,
  writeHolder,
  writeNewContent,
  writeResult,
} from '../formats/atomic-result.js'
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  readChoice,
  readDigest64,
  readRest,
  readRowKey,
  WireError,
  writeDigest64,
  writeShortBytes,
} from '../formats/bytes.js'
import { type RemoteFailure, type ReplicaStatus, readFailure, readStatus, writeFailure } from './fields.js'

/** Asks an owner for its vote. In every phase it merges durably, and tells how its row was before. */
export interface AtomicAsk {
  readonly type: 'atomicAsk'
  readonly id: number
  /** Quoted by the vote. */
  readonly step: number
  /** See src/protocol/atomic/electorate.ts. */
  readonly electorate: Digest64
  readonly phase: (typeof PHASES)[number]
  /** 0 for a read. */
  readonly ballot: number
  /** The asker has the state that was accepted at this ballot. */
  readonly known: number
  /** The object holds a new write, which a full disk may refuse. */
  readonly addsValue: boolean
  readonly rowKey: Uint8Array
  /** Only with `accept`. */
  readonly object: Uint8Array
}

export interface AtomicVote {
  readonly type: 'atomicVote'
  readonly id: number
  readonly step: number
  /** `refused`: this node never votes, because it does not sync its disk. The numbers count only with `ok`. */
  readonly status: ReplicaStatus
  readonly promised: number
  readonly accepted: number
  readonly floor: number
  readonly hasState: boolean
  /** The row's object, if the asker needs it. With `stale`, the membership state. */
  readonly object: Uint8Array
}

/** Names one forwarding of a write. See src/protocol/atomic/receipts.ts. */
export interface ForwardTicket {
  /** Drawn at each start of the forwarder. */
  readonly node: number
  readonly number: number
  /** The forwarder will not ask about its tickets below this number. */
  readonly oldestOpen: number
  /** In wall milliseconds. */
  readonly sentMs: number
}

export interface ForwardAtomic {
  readonly type: 'forwardAtomic'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  readonly operation: AtomicOperation
  /** With a get it asks for the outcome of the write that had this ticket. */
  readonly ticket?: ForwardTicket
}

export interface ForwardAtomicDone {
  readonly type: 'forwardAtomicDone'
  readonly id: number
  readonly outcome: RemoteFailure | ({ readonly status: 'ok' } & AtomicResult)
}

/** Asks what the receiver's membership state, as it is on its disk, says about the sender. */
export interface AdoptionAsk {
  readonly type: 'adoptionAsk'
  readonly id: number
}

export interface AdoptionAnswer {
  readonly type: 'adoptionAnswer'
  readonly id: number
  readonly boot: number
  readonly revision: number
  readonly floor: number
}

/** The sender runs with durability `os`. Only diagnostics use it. */
export interface NeverVotes {
  readonly type: 'neverVotes'
  readonly id: number
}

export type AtomicMessage =
  AtomicAsk | AtomicVote | ForwardAtomic | ForwardAtomicDone | AdoptionAsk | AdoptionAnswer | NeverVotes

/** The orders are the wire's: append only. */
const PHASES = ['read', 'prepare', 'accept'] as const
const KINDS = [
  'get',
  'put',
  'delete',
  'increment',
  'set',
  'remove',
  'take',
  'lock',
  'retry',
  'record',
  'hold',
  'release',
] as const
const STEPS = ['acquire', 'renew', 'release'] as const

const FAILURE = 255
const NOTHING = new Uint8Array(0)

export function encodeAtomic(writer: ByteWriter, message: AtomicMessage): void {
  switch (message.type) {
    case 'atomicAsk':
      return writeAsk(writer, message)
    case 'atomicVote':
      return writeVote(writer, message)
    case 'forwardAtomic':
      writer.u32(message.leftMs)
      writeShortBytes(writer, message.rowKey)
      writeOperation(writer, message.operation)
      return writeTicket(writer, message.ticket)
    case 'forwardAtomicDone':
      if (message.outcome.status === 'error') return writeFailure(writer, message.outcome)
      return writeResult(writer, message.outcome)
    case 'adoptionAsk':
    case 'neverVotes':
      return
    case 'adoptionAnswer':
      writer.u53(message.boot)
      writer.u53(message.revision)
      writer.u53(message.floor)
      return
    default:
      message satisfies never
  }
}

export function decodeAtomic(type: AtomicMessage['type'], id: number, body: ByteReader): AtomicMessage {
  switch (type) {
    case 'atomicAsk':
      return readAsk(id, body)
    case 'atomicVote':
      return readVote(id, body)
    case 'forwardAtomic':
      return {
        type,
        id,
        leftMs: body.u32(),
        rowKey: readRowKey(body, body.u16()),
        operation: readOperation(body),
        ...(body.left > 0 && { ticket: readTicket(body) }),
      }
    case 'forwardAtomicDone':
      return { type, id, outcome: readOutcome(body) }
    case 'adoptionAsk':
    case 'neverVotes':
      return { type, id }
    case 'adoptionAnswer':
      return { type, id, boot: body.u53(), revision: body.u53(), floor: body.u53() }
  }
}

function writeAsk(writer: ByteWriter, ask: AtomicAsk): void {
  writer.u32(ask.step)
  writeDigest64(writer, ask.electorate)
  writer.u8(PHASES.indexOf(ask.phase))
  writer.u53(ask.ballot)
  writer.u53(ask.known)
  writer.u8(Number(ask.addsValue))
  writeShortBytes(writer, ask.rowKey)
  writer.raw(ask.object)
}

function readAsk(id: number, body: ByteReader): AtomicAsk {
  return {
    type: 'atomicAsk',
    id,
    step: body.u32(),
    electorate: readDigest64(body),
    phase: readChoice(body, PHASES),
    ballot: body.u53(),
    known: body.u53(),
    addsValue: asFlag(body.u8()),
    rowKey: readRowKey(body, body.u16()),
    object: readRest(body),
  }
}

function writeVote(writer: ByteWriter, vote: AtomicVote): void {
  writer.u32(vote.step)
  writer.u8(vote.status)
  writer.u53(vote.promised)
  writer.u53(vote.accepted)
  writer.u53(vote.floor)
  writer.u8(Number(vote.hasState))
  writer.raw(vote.object)
}

function readVote(id: number, body: ByteReader): AtomicVote {
  return {
    type: 'atomicVote',
    id,
    step: body.u32(),
    status: readStatus(body),
    promised: body.u53(),
    accepted: body.u53(),
    floor: body.u53(),
    hasState: asFlag(body.u8()),
    object: readRest(body),
  }
}

function writeTicket(writer: ByteWriter, ticket: ForwardTicket | undefined): void {
  if (ticket === undefined) return
  for (const field of [ticket.node, ticket.number, ticket.oldestOpen, ticket.sentMs]) writer.u53(field)
}

function readTicket(body: ByteReader): ForwardTicket {
  return { node: body.u53(), number: body.u53(), oldestOpen: body.u53(), sentMs: body.u53() }
}

/** `retry` needs `WIRE_NEEDED.updateNames`, and the kinds after it `WIRE_NEEDED.transactions`. */
function kindOf(operation: AtomicOperation): (typeof KINDS)[number] {
  if ('retry' in operation) return 'retry'
  if ('isRecord' in operation) return 'record'
  if (operation.kind === 'hold' || !('expects' in operation) || operation.expects !== ANY)
    return operation.kind
  return operation.kind === 'put' ? 'set' : operation.takes ? 'take' : 'remove'
}

function writeOperation(writer: ByteWriter, operation: AtomicOperation): void {
  writer.u8(KINDS.indexOf(kindOf(operation)))
  if (operation.kind === 'get') return
  if (operation.kind === 'lock') return writeStep(writer, operation)
  if (operation.kind === 'hold' || operation.kind === 'release') return writeHolding(writer, operation)
  if (operation.kind === 'increment') {
    writer.f64(operation.by)
    writer.u53(Math.ceil(operation.ttlMs))
    return
  }
  if ('retry' in operation) {
    writer.u53(operation.retry.ageMs)
    writer.u53(operation.retry.firstSentMs)
  } else if (operation.expects !== ANY) writer.u53(operation.expects)
  writeShortBytes(writer, operation.name ?? NOTHING)
  if (operation.kind === 'delete') return
  writer.u53(Math.ceil(operation.ttlMs))
  writer.u53(operation.expiryMs ?? 0)
  writer.bytes(operation.attributes)
  writer.bytes(operation.value)
}

function readOperation(body: ByteReader): AtomicOperation {
  const kind = readChoice(body, KINDS)
  if (kind === 'get') return { kind }
  if (kind === 'lock') return { kind, ...readStep(body) }
  if (kind === 'hold' || kind === 'release') return readHolding(kind, body)
  if (kind === 'increment') return { kind, by: readInteger(body), ttlMs: readTtl(body) }
  const retry = kind === 'retry' && { retry: { ageMs: body.u53(), firstSentMs: body.u53() } }
  const expects = kind === 'put' || kind === 'delete' || kind === 'record' ? body.u53() : retry ? ABSENT : ANY
  const given = bounded(body.raw(body.u16()), limits.operationBytes)
  const name = given.length > 0 ? given : undefined
  if (retry && name === undefined) throw new WireError('a retry has no name')
  if (kind === 'take') return { kind: 'delete', expects, name, takes: true }
  if (kind === 'delete' || kind === 'remove') return { kind: 'delete', expects, name }
  const ttlMs = readTtl(body)
  const expiryMs = readExpiry(body)
  const isRecord = kind === 'record'
  return {
    kind: 'put',
    expects,
    name,
    ttlMs,
    ...(expiryMs > 0 && { expiryMs }),
    ...retry,
    ...(isRecord && { isRecord }),
    ...readContent(body, isRecord ? limits.transactionRecordBytes : limits.atomicValueBytes),
  }
}

type Holding = Extract<AtomicOperation, { kind: 'hold' | 'release' }>

function writeHolding(writer: ByteWriter, operation: Holding): void {
  writeHolder(writer, operation)
  if (operation.kind === 'release') {
    writer.u53(operation.stamp)
    writer.u8(Number(operation.write !== undefined))
    if (operation.write !== undefined) writeNewContent(writer, operation.write)
    return
  }
  const { expects, writes, reads, waits } = operation
  for (const flag of [writes, reads, waits, expects !== ANY]) writer.u8(Number(flag))
  if (expects !== ANY) writer.u53(expects)
}

function readHolding(kind: Holding['kind'], body: ByteReader): Holding {
  const [holder, flag] = [readHolder(body), () => asFlag(body.u8())]
  if (kind === 'release')
    return { kind, ...holder, stamp: body.u53(), write: flag() ? readNewContent(body) : undefined }
  return { kind, ...holder, writes: flag(), reads: flag(), waits: flag(), expects: flag() ? body.u53() : ANY }
}

function writeStep(writer: ByteWriter, step: LockStep): void {
  writer.u8(STEPS.indexOf(step.step))
  if (step.step === 'acquire') {
    writer.u8(Number(step.queues))
    return writeClaim(writer, step)
  }
  writer.text(step.lease)
  if (step.step === 'renew') return writer.u53(step.ttlMs)
  writer.u8(Number(step.attempt !== undefined))
  if (step.attempt !== undefined) writer.text(step.attempt)
  writer.u8(Number(step.heir !== undefined))
  if (step.heir !== undefined) writeClaim(writer, step.heir)
}

function readStep(body: ByteReader): LockStep {
  const step = readChoice(body, STEPS)
  if (step === 'acquire') return { step, queues: asFlag(body.u8()), ...readClaim(body) }
  const lease = readLease(body)
  if (step === 'renew') return { step, lease, ttlMs: readTtl(body) }
  const attempt = asFlag(body.u8()) ? readLease(body) : undefined
  return { step, lease, attempt, heir: asFlag(body.u8()) ? readClaim(body) : undefined }
}

function writeClaim(writer: ByteWriter, { lease, attempt, label, ttlMs }: LockClaim): void {
  for (const text of [lease, attempt, label]) writer.text(text)
  writer.u53(ttlMs)
}

function readClaim(body: ByteReader): LockClaim {
  const [lease, attempt, label] = [readLease(body), readLease(body), body.text(limits.lockLabelBytes)]
  const ttlMs = readTtl(body)
  if (ttlMs === 0) throw new WireError('a lock has no lease')
  return { lease, attempt, label, ttlMs }
}

function readLease(body: ByteReader): string {
  const text = body.text(limits.operationBytes)
  if (!isLease(text)) throw new WireError('the name of a lease is malformed')
  return text
}

function readTtl(body: ByteReader): number {
  const ttlMs = body.u53()
  if (ttlMs > limits.ttlSeconds * 1_000) throw new WireError('a time to live is out of range')
  return ttlMs
}

/** The bytes of values in a message, for the outbox. */
export function atomicValueBytes(
  message: AtomicAsk | AtomicVote | ForwardAtomic | ForwardAtomicDone,
): number {
  if (message.type === 'forwardAtomic') {
    const { operation } = message
    if (operation.kind === 'release') return operation.write?.value?.length ?? 0
    return operation.kind === 'put' ? operation.value.length : 0
  }
  if (message.type !== 'forwardAtomicDone') return message.object.length
  if ('removed' in message.outcome) return message.outcome.removed.value.length
  return 'current' in message.outcome ? (message.outcome.current?.value.length ?? 0) : 0
}

function readOutcome(body: ByteReader): ForwardAtomicDone['outcome'] {
  const mark = body.u8()
  return mark === FAILURE ? readFailure(body) : readResult(mark, body)
}
