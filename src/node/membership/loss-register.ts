/**
 * Keeps the record of partitions that removals left without a copy (protocol/membership/losses.ts), until an operator
 * acknowledges it. Every member has all records on its disk. It sends them to all peers when it changes one, to a peer
 * that connects, and to one peer in turn every few seconds.
 *
 * They are kept outside the membership state, whose format earlier builds must still read. There is at most one for
 * each removed member.
 */
import type { LossJson } from '../../common/cluster-json.js'
import { limits } from '../../common/limits.js'
import type { Log } from '../../ports/log.js'
import {
  decodeLosses,
  encodeLosses,
  type Loss,
  mergeLoss,
  partitionsWithoutCopy,
} from '../../protocol/membership/losses.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { type Change, factsOf } from '../../protocol/membership/state.js'
import type { Table } from '../../protocol/membership/table.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF_LOSSES } from '../../wire/versions.js'
import type { LossAcknowledged, LossAcknowledgement } from '../administration.js'
import { listIn, RECORDS } from '../records.js'
import type { Failure } from '../requests.js'
import type { MessageHandlers, Service } from '../service.js'
import type { ReopenReport, StorageGuard } from '../storage/index.js'

const TELL_EVERY_MS = 2_000

interface LossRegisterDeps {
  readonly log: Pick<Log, 'error'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly membership: Pick<Membership, 'self' | 'state' | 'ring'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: Message): void
  wireWith(peer: string): number
}

interface Waiting {
  /** The request is answered when `#written` reaches this number. */
  readonly change: number
  readonly deadlineMs: number
  readonly done: (outcome: LossAcknowledged | Failure) => void
}

export class LossRegister implements Service {
  readonly handlers: MessageHandlers
  readonly #deps: LossRegisterDeps
  readonly #losses = new Map<string, Loss>()
  /** The table that was last searched for partitions without a copy. */
  #searched: Table | undefined
  /** Changes so far, and those that are on the disk. */
  #changes = 0
  #written = 0
  /** Nothing is written before the stored records are loaded. */
  #isLoaded = false
  #isWriting = false
  #tellAtMs = 0
  #turn = 0
  #waiting: Waiting[] = []

  constructor(deps: LossRegisterDeps) {
    this.#deps = deps
    this.handlers = { lossesKnown: (_, { losses }) => void this.#learn(decodeLosses(losses)) }
  }

  /** Reads the stored records. Until then the register only listens. */
  load(): void {
    this.#deps.guard.readSystem(RECORDS.losses, (record) => {
      this.#learn(listIn(record, decodeLosses))
      this.#isLoaded = true
      this.adopted()
    })
  }

  /** The losses that no operator has acknowledged, oldest first. */
  get open(): readonly LossJson[] {
    return [...this.#losses.values()]
      .filter(({ acknowledged }) => !acknowledged)
      .map(({ member: id, partitions, of }) => {
        return { id, name: this.#nameOf(id), partitions, of, atMs: this.#removalOf(id)?.atMs ?? 0 }
      })
      .sort((one, other) => one.atMs - other.atMs)
  }

  /** Answered once this node has it on its disk. Acknowledging twice changes nothing. */
  acknowledge({ member, deadlineMs }: LossAcknowledgement, done: Waiting['done']): void {
    if (!this.#isLoaded) return done({ status: 'error', code: 'NOT_READY' })
    if (this.#waiting.length >= limits.lossAcknowledgements)
      return done({ status: 'error', code: 'OVERLOADED' })
    const meant = [...this.#losses.values()].filter(
      (loss) => loss.member === member || this.#nameOf(loss.member) === member,
    )
    if (meant.length === 0) {
      const message = `No loss of data is recorded for the removal of ${member}; "rotunda doctor" lists those that are.`
      return done({ status: 'error', code: 'NOT_FOUND', message })
    }
    this.#publish(meant.map((loss) => ({ ...loss, acknowledged: true })))
    this.#waiting.push({ change: this.#changes, deadlineMs, done })
    this.#answer()
  }

  /**
   * A loss is recorded by the author of the removal, and by each node that starts one of the partitions empty. The
   * latter covers concurrent removals, and an author that crashes or runs an earlier build.
   */
  adopted(): void {
    const { self, state, ring } = this.#deps.membership
    const { table } = ring
    if (!this.#isLoaded || table === this.#searched) return
    this.#searched = table
    for (const [member, lost] of partitionsWithoutCopy(state)) {
      const isOwn =
        this.#removalOf(member)?.author === self || lost.some((one) => table.lists[one]?.[0] === self)
      if (isOwn)
        this.#publish([{ member, partitions: lost.length, of: table.partitions, acknowledged: false }])
    }
  }

  get isSaved(): boolean {
    return this.#written === this.#changes
  }

  tellAll(peer: string): void {
    this.#tell([peer])
  }

  peerUp(peer: string): void {
    this.#tell([peer])
  }

  /** Writes the records again if the storage may have lost them. */
  reopened({ lost }: ReopenReport): void {
    if (lost !== 'nothing' && this.#losses.size > 0) this.#changes++
  }

  tick(nowMs: number): void {
    const late = this.#waiting.filter(({ deadlineMs }) => deadlineMs <= nowMs)
    if (late.length > 0) this.#waiting = this.#waiting.filter(({ deadlineMs }) => deadlineMs > nowMs)
    const message = 'The acknowledgement was not written here in time; it may still be.'
    for (const { done } of late) done({ status: 'error', code: 'TIMEOUT', message })
    if (nowMs < this.#tellAtMs) return
    this.#tellAtMs = nowMs + TELL_EVERY_MS
    this.#write()
    const { ids } = this.#deps.peers
    if (ids.length > 0) this.#tell([ids[this.#turn++ % ids.length]!])
  }

  #publish(losses: readonly Loss[]): void {
    if (this.#learn(losses)) this.#tell(this.#deps.peers.ids)
  }

  /** True if anything was new. A record whose removal is not known yet is dropped: it comes again. */
  #learn(losses: readonly Loss[]): boolean {
    const before = this.#changes
    for (const heard of losses) {
      const { member, partitions, of, acknowledged } = heard
      const known = this.#losses.get(member)
      const merged = known === undefined ? heard : mergeLoss(known, heard)
      if (merged === known || this.#removalOf(member) === undefined) continue
      this.#losses.set(member, merged)
      this.#changes++
      if (known === undefined && !acknowledged)
        this.#deps.log.error('partitions-lost', { member: this.#nameOf(member), partitions, of })
    }
    if (this.#changes > before) this.#write()
    return this.#changes > before
  }

  #tell(peers: readonly string[]): void {
    if (this.#losses.size === 0) return
    const { send, wireWith, peers: members } = this.#deps
    const message = { type: 'lossesKnown', id: 0, losses: encodeLosses([...this.#losses.values()]) } as const
    // A node that is still joining is connected, but no member.
    for (const peer of peers)
      if (members.ids.includes(peer) && wireWith(peer) >= WIRE_OF_LOSSES) send(peer, message)
  }

  /** After a fault, a later tick tries again. */
  #write(): void {
    if (!this.#isLoaded || this.#isWriting || this.#written === this.#changes) return
    this.#isWriting = true
    const changes = this.#changes
    const value = encodeLosses([...this.#losses.values()])
    this.#deps.guard.write([{ type: 'system', name: RECORDS.losses, value }], (fault) => {
      this.#isWriting = false
      if (fault !== undefined) return
      this.#written = changes
      this.#answer()
      this.#write()
    })
  }

  #answer(): void {
    const ready = this.#waiting.filter(({ change }) => change <= this.#written)
    this.#waiting = this.#waiting.filter(({ change }) => change > this.#written)
    for (const { done } of ready) done({ status: 'ok' })
  }

  #removalOf(id: string): Change | undefined {
    return this.#deps.membership.state.changes.findLast(
      ({ kind, member, replaced }) => (kind === 'remove' ? member : replaced) === id,
    )
  }

  #nameOf(id: string): string {
    return factsOf(this.#deps.membership.state, id)?.name ?? id
  }
}
