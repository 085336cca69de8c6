/**
 * Keeps a register (protocol/membership/register.ts) on this node's disk, and gossips it. The whole register
 * goes to all peers when this node sets an entry, to a peer that connects, and to one peer in turn every few seconds.
 * A peer that knows more answers with its own.
 */
import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import { INDEX_REGISTER } from '../../protocol/indexes/definitions.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { CLUSTER_REGISTER, type Register, type RegisterFormat } from '../../protocol/membership/register.js'
import type { RegisterKnown } from '../../wire/membership.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF_INDEXES, WIRE_OF_REGISTER } from '../../wire/versions.js'
import type { Recorded } from '../administration.js'
import { listIn, RECORDS } from '../records.js'
import type { Failure } from '../requests.js'
import type { MessageHandlers, Service } from '../service.js'
import type { ReopenReport, RowRead, StorageGuard } from '../storage/index.js'

const TELL_EVERY_MS = 2_000

export const REGISTERS = {
  cluster: {
    format: CLUSTER_REGISTER,
    record: RECORDS.register,
    message: 'registerKnown',
    wire: WIRE_OF_REGISTER,
  },
  indexes: {
    format: INDEX_REGISTER,
    record: RECORDS.indexes,
    message: 'indexesKnown',
    wire: WIRE_OF_INDEXES,
  },
} as const

type RegisterKind = (typeof REGISTERS)[keyof typeof REGISTERS]

const NOT_SAVED: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The change is in effect, but this node has not written it to its disk in time.',
}

interface RegisterServiceDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly membership: Pick<Membership, 'state'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: Message): void
  wireWith(peer: string): number
}

interface Waiting {
  /** The request is answered when `#written` reaches this number. */
  readonly change: number
  readonly deadlineMs: number
  readonly done: (outcome: Recorded | Failure) => void
}

export class RegisterService implements Service {
  readonly handlers: MessageHandlers
  /** Called once the stored record is loaded, and after each change from then on. */
  onChange: (register: Register) => void = () => {}
  readonly #kind: RegisterKind
  readonly #format: RegisterFormat
  readonly #deps: RegisterServiceDeps
  /** The record begins with the cluster's id, so a node that switches clusters brings no entry along. */
  readonly #clusterId: Buffer
  #register: Register = []
  /** Changes so far, and those that are on the disk. */
  #changes = 0
  #written = 0
  /** Nothing is written before the stored record is loaded. */
  #isLoaded = false
  #isWriting = false
  #tellAtMs = 0
  #turn = 0
  /** Peers that have linked since the last turn. One that was still joining could not be told then. */
  readonly #linked = new Set<string>()
  #waiting: Waiting[] = []

  constructor(deps: RegisterServiceDeps, kind: RegisterKind = REGISTERS.cluster) {
    this.#kind = kind
    this.#format = kind.format
    this.handlers = {
      [kind.message]: (from: string, { register }: RegisterKnown) =>
        this.#heard(from, kind.format.decode(register)),
    }
    this.#deps = deps
    this.#clusterId = Buffer.from(deps.membership.state.birth.clusterId)
  }

  /** Reads the stored record. Until then the service only listens. */
  load(): void {
    this.#deps.guard.readSystem(this.#kind.record, (bytes) => {
      this.#register = this.#format.merge(
        this.#register,
        storedRegister(bytes, this.#clusterId, this.#format),
      )
      this.#isLoaded = true
      this.#write()
      this.onChange(this.#register)
    })
  }

  /** The same array until the entry changes. */
  get(name: string): Uint8Array | undefined {
    return this.#register.find((entry) => entry.name === name)?.value
  }

  /** Takes effect at once, and is answered when it is on this node's disk. */
  set(name: string, value: Uint8Array, deadlineMs: number, done: Waiting['done']): void {
    if (!this.#isLoaded) return done({ status: 'error', code: 'NOT_READY' })
    if (this.#waiting.length >= limits.registerWrites) return done({ status: 'error', code: 'OVERLOADED' })
    this.#register = this.#format.withEntry(this.#register, name, value, this.#deps.clock.wallMs())
    this.#waiting.push({ change: ++this.#changes, deadlineMs, done })
    this.#tell(this.#deps.peers.ids)
    this.#write()
    this.onChange(this.#register)
  }

  get isSaved(): boolean {
    return this.#written === this.#changes
  }

  tellAll(peer: string): void {
    this.#tell([peer])
  }

  peerUp(peer: string): void {
    this.#linked.add(peer)
    this.#tell([peer])
  }

  /** Writes the record again if the storage may have lost it. */
  reopened({ lost }: ReopenReport): void {
    if (lost !== 'nothing' && this.#register.length > 0) this.#changes++
  }

  tick(nowMs: number): void {
    if (this.#waiting.length > 0) this.#answer(({ deadlineMs }) => deadlineMs <= nowMs, NOT_SAVED)
    if (nowMs < this.#tellAtMs) return
    this.#tellAtMs = nowMs + TELL_EVERY_MS
    this.#write()
    const { ids } = this.#deps.peers
    if (ids.length > 0) this.#tell([...this.#linked.add(ids[this.#turn++ % ids.length]!)])
    this.#linked.clear()
  }

  #heard(from: string, heard: Register): void {
    const merged = this.#format.merge(this.#register, heard)
    if (merged !== this.#register) {
      this.#register = merged
      this.#changes++
      this.#write()
      if (this.#isLoaded) this.onChange(merged)
    }
    if (this.#format.merge(heard, merged) !== heard) this.#tell([from])
  }

  #tell(some: readonly string[]): void {
    if (this.#register.length === 0) return
    const { send, wireWith, peers } = this.#deps
    const message = {
      type: this.#kind.message,
      id: 0,
      register: this.#format.encode(this.#register),
    } as const
    // A node that is still joining is connected, but no member.
    for (const peer of some)
      if (peers.ids.includes(peer) && wireWith(peer) >= this.#kind.wire) send(peer, message)
  }

  /** After a fault, a later tick tries again. */
  #write(): void {
    if (!this.#isLoaded || this.#isWriting || this.isSaved) return
    this.#isWriting = true
    const changes = this.#changes
    const value = Buffer.concat([this.#clusterId, this.#format.encode(this.#register)])
    this.#deps.guard.write([{ type: 'system', name: this.#kind.record, value, syncs: true }], (fault) => {
      this.#isWriting = false
      if (fault !== undefined) return
      this.#written = changes
      this.#answer(({ change }) => change <= changes, { status: 'ok' })
      this.#write()
    })
  }

  #answer(isDue: (waiting: Waiting) => boolean, outcome: Recorded | Failure): void {
    const due = this.#waiting.filter(isDue)
    this.#waiting = this.#waiting.filter((waiting) => !isDue(waiting))
    for (const { done } of due) done(outcome)
  }
}

/** Empty if the record is missing, damaged or of another cluster. */
export function storedRegister(record: RowRead, clusterId: Buffer, format: RegisterFormat): Register {
  const { length } = clusterId
  return listIn(record, (bytes) =>
    clusterId.equals(bytes.subarray(0, length)) ? format.decode(bytes.subarray(length)) : [],
  )
}
