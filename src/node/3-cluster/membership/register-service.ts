/**
 * Keeps a register (protocol/membership/register.ts) on this node's disk, and gossips it. The whole register
 * goes to all peers when this node sets an entry, to a peer that connects, and to one peer in turn every few seconds.
 * A peer that knows more answers with its own.
 */
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import { INDEX_REGISTER } from '../../../protocol/indexes/definitions.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import {
  CLUSTER_REGISTER,
  type Register,
  type RegisterFormat,
} from '../../../protocol/membership/register.js'
import type { RegisterKnown } from '../../../wire/membership.js'
import type { Message } from '../../../wire/messages.js'
import { listIn, RECORDS, readRecord } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { GossipedRecord, type Saved } from '../../2-local/peers/gossiped-record.js'

const TELL_EVERY_MS = 2_000

export const REGISTERS = {
  cluster: {
    format: CLUSTER_REGISTER,
    record: RECORDS.register,
    message: 'registerKnown',
  },
  indexes: {
    format: INDEX_REGISTER,
    record: RECORDS.indexes,
    message: 'indexesKnown',
  },
} as const

type RegisterKind = (typeof REGISTERS)[keyof typeof REGISTERS]

interface RegisterServiceDeps {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly membership: Pick<Membership, 'state'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: Message): void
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
  readonly waits: GossipedRecord['waits']
  readonly #record: GossipedRecord

  constructor(deps: RegisterServiceDeps, kind: RegisterKind = REGISTERS.cluster) {
    this.#kind = kind
    this.#format = kind.format
    this.handlers = {
      [kind.message]: (from: string, { register }: RegisterKnown) =>
        this.#heard(from, kind.format.decode(register)),
    }
    this.#deps = deps
    this.#clusterId = Buffer.from(deps.membership.state.birth.clusterId)
    this.#record = new GossipedRecord({
      guard: deps.guard,
      peers: deps.peers,
      gossipEveryMs: TELL_EVERY_MS,
      gossip: (peers) => this.#tell(peers),
      encode: () => {
        const value = Buffer.concat([this.#clusterId, kind.format.encode(this.#register)])
        return [{ type: 'system', name: kind.record, value, syncs: true }]
      },
    })
    this.waits = this.#record.waits
  }

  /** Reads the stored record. Until then the service only listens. */
  load(): void {
    readRecord(this.#deps.guard, this.#kind.record, (bytes) => {
      this.#register = this.#format.merge(
        this.#register,
        storedRegister(bytes, this.#clusterId, this.#format),
      )
      this.#record.loaded()
      this.onChange(this.#register)
    })
  }

  /** The same array until the entry changes. */
  get(name: string): Uint8Array | undefined {
    return this.#register.find((entry) => entry.name === name)?.value
  }

  /** Takes effect at once, and is answered when it is on this node's disk. */
  set(name: string, value: Uint8Array, deadlineMs: number, done: Saved): void {
    if (!this.#record.isLoaded) return done({ status: 'error', code: 'NOT_READY' })
    if (this.waits.all.length >= limits.registerWrites) return done({ status: 'error', code: 'OVERLOADED' })
    this.#register = this.#format.withEntry(this.#register, name, value, this.#deps.clock.wallMs())
    this.#tell(this.#deps.peers.ids)
    this.#record.changed()
    this.#record.whenSaved(deadlineMs, done)
    this.onChange(this.#register)
  }

  get isSaved(): boolean {
    return this.#record.isSaved
  }

  tellAll(peer: string): void {
    this.#tell([peer])
  }

  peerUp(peer: string): void {
    this.#record.linked(peer)
    this.#tell([peer])
  }

  tick(nowMs: number): void {
    this.#record.tick(nowMs)
  }

  #heard(from: string, heard: Register): void {
    const merged = this.#format.merge(this.#register, heard)
    if (merged !== this.#register) {
      this.#register = merged
      this.#record.changed()
      if (this.#record.isLoaded) this.onChange(merged)
    }
    if (this.#format.merge(heard, merged) !== heard) this.#tell([from])
  }

  #tell(some: readonly string[]): void {
    if (this.#register.length === 0) return
    const { send, peers } = this.#deps
    const message = {
      type: this.#kind.message,
      id: 0,
      register: this.#format.encode(this.#register),
    } as const
    // A node that is still joining is connected, but no member.
    for (const peer of some) if (peers.ids.includes(peer)) send(peer, message)
  }
}

/** Empty if the record is missing, damaged or of another cluster. */
export function storedRegister(
  record: Uint8Array | undefined,
  clusterId: Buffer,
  format: RegisterFormat,
): Register {
  const { length } = clusterId
  return listIn(record, (bytes) =>
    clusterId.equals(bytes.subarray(0, length)) ? format.decode(bytes.subarray(length)) : [],
  )
}
