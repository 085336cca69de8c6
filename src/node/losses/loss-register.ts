/**
 * Keeps the records of partitions that removals (protocol/losses/losses.ts) or disks (disk-losses.ts) have lost,
 * until an operator acknowledges them. Every member has all records on its disk. It sends them to all peers when it
 * changes one, to a peer that connects, and to one peer in turn every few seconds.
 *
 * They are kept outside the membership state, whose format earlier builds must still read. There is at most one for
 * each removed member, and a limited number for disks.
 */
import type { LossJson, UnsyncedLossJson } from '../../common/cluster-json.js'
import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import {
  DISK_CAUSES,
  type DiskCause,
  type DiskLoss,
  decodeDiskLosses,
  encodeDiskLosses,
  mergeDiskLosses,
  partitionsOf,
} from '../../protocol/losses/disk-losses.js'
import {
  decodeLosses,
  encodeLosses,
  type Loss,
  mergeLoss,
  partitionsWithoutCopy,
} from '../../protocol/losses/losses.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { type Change, factsOf } from '../../protocol/membership/state.js'
import { hostOf, type Table } from '../../protocol/membership/table.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF_DISK_LOSSES, WIRE_OF_LOSSES, WIRE_OF_UNSYNCED_LOSSES } from '../../wire/versions.js'
import type { LossAcknowledgement } from '../administration.js'
import { GossipedRecord, type Saved } from '../membership/gossiped-record.js'
import { listIn, RECORDS } from '../records.js'
import type { MessageHandlers, Service } from '../service.js'
import type { ReopenReport, StorageGuard } from '../storage/index.js'

const TELL_EVERY_MS = 2_000
/** Rows are recovered one by one, and a damaged block has many. */
const WARN_EVERY_MS = 1_000

interface LossRegisterDeps {
  readonly clock: Clock
  readonly log: Pick<Log, 'error' | 'warn'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly membership: Pick<Membership, 'self' | 'state' | 'ring'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: Message): void
  wireWith(peer: string): number
}

export class LossRegister implements Service {
  readonly handlers: MessageHandlers
  /** Counts the calls of `foundWithoutQuorum` that named partitions. */
  repairsWithoutQuorum = 0
  readonly #deps: LossRegisterDeps
  readonly #losses = new Map<string, Loss>()
  #diskLosses: readonly DiskLoss[] = []
  #warnAtMs = 0
  /** The table that was last searched for partitions without a copy. */
  #searched: Table | undefined
  readonly #record: GossipedRecord

  constructor(deps: LossRegisterDeps) {
    this.#deps = deps
    this.#record = new GossipedRecord({
      guard: deps.guard,
      peers: deps.peers,
      gossipEveryMs: TELL_EVERY_MS,
      gossip: (peers) => this.#tell(peers),
      encode: () => [
        { type: 'system', name: RECORDS.losses, value: encodeLosses([...this.#losses.values()]) },
        ...this.#diskLists.map(
          ({ name, losses }) => ({ type: 'system', name, value: encodeDiskLosses(losses) }) as const,
        ),
      ],
    })
    this.handlers = {
      lossesKnown: (_, { losses }) => void this.#learn(decodeLosses(losses)),
      diskLossesKnown: (_, { losses }) => void this.#learnOfDisks(decodeDiskLosses(losses)),
    }
  }

  /** Reads the stored records. Until then the register only listens. */
  load(): void {
    const { guard } = this.#deps
    guard.readSystem(RECORDS.losses, (removals) => {
      guard.readSystem(RECORDS.diskLosses, (disks) => {
        guard.readSystem(RECORDS.unsyncedLosses, (unsynced) => {
          this.#learn(listIn(removals, decodeLosses))
          this.#learnOfDisks([disks, unsynced].flatMap((record) => listIn(record, decodeDiskLosses)))
          this.#record.loaded()
          this.adopted()
        })
      })
    })
  }

  /** The losses that no operator has acknowledged, oldest first. */
  get open(): readonly Required<LossJson>[] {
    const removals = [...this.#losses.values()]
      .filter(({ acknowledged }) => !acknowledged)
      .map(({ member: id, partitions, of }): Required<LossJson> => {
        const [name, atMs] = [this.#nameOf(id), this.#removalOf(id)?.atMs ?? 0]
        return { id, name, cause: 'removal', members: [name], partitions, of, atMs }
      })
    const disks = (['disks', 'damage'] as const).flatMap((cause) => {
      const summary = this.#summaryOf(this.#openOf(cause))
      return summary === undefined ? [] : { ...summary, cause }
    })
    return [...removals, ...disks].sort((one, other) => one.atMs - other.atMs)
  }

  /** It is not among `open`: no backup has those writes, and later backups are as good as any. */
  get unsynced(): UnsyncedLossJson | undefined {
    return this.#summaryOf(this.#openOf('unsynced'))
  }

  /** Records a loss: no owner had a whole copy of these partitions. */
  found(cause: DiskCause, found: readonly number[]): void {
    const { clock, membership } = this.#deps
    const { self: by, state, ring } = membership
    const of = ring.partitions
    const known = partitionsOf(this.#openOf(cause), of)
    const partitions = found.filter((partition) => !known.has(partition))
    if (partitions.length === 0) return
    const owners = partitions.flatMap((partition) => ring.owners[partition]!)
    const members = [...new Set(owners.map((id) => hostOf(state, id)))]
    // Date it after all other records. With a clock that is behind, it would otherwise be dropped as the oldest.
    const atMs = Math.max(0, Math.floor(clock.wallMs()), ...this.#diskLosses.map((loss) => loss.atMs + 1))
    this.#learnOfDisks([{ by, atMs, cause, partitions, of, members, acknowledged: false }])
    this.#tell(this.#deps.peers.ids)
  }

  /**
   * This node goes on with a whole copy of these partitions, but a quorum of their owners had lost rows. A write that
   * the other owners had missed is gone. Usually there is none, and no node can tell, so no loss is recorded.
   */
  foundWithoutQuorum(partitions: readonly number[]): void {
    const { clock, log, membership } = this.#deps
    if (partitions.length === 0) return
    this.repairsWithoutQuorum++
    if (clock.monotonicMs() < this.#warnAtMs) return
    this.#warnAtMs = clock.monotonicMs() + WARN_EVERY_MS
    log.warn('repaired-without-quorum', { partitions: partitions.length, of: membership.ring.partitions })
  }

  /** Calls back once all records so far are on the disk. Never, if the node stops first. */
  whenSaved(saved: () => void): void {
    this.#record.whenSaved(Number.POSITIVE_INFINITY, saved)
  }

  /** Calls back once the acknowledgement is on this node's disk. Acknowledging twice changes nothing. */
  acknowledge({ member, deadlineMs }: LossAcknowledgement, done: Saved): void {
    if (!this.#record.isLoaded) return done({ status: 'error', code: 'NOT_READY' })
    if (this.#record.waiting >= limits.lossAcknowledgements)
      return done({ status: 'error', code: 'OVERLOADED' })
    const named = member.split(',')
    const isMeant = (id: string) => named.includes(id) || named.includes(this.#nameOf(id))
    const namesMember = ({ members }: DiskLoss) => members.some(isMeant)
    const removals = [...this.#losses.values()].filter((loss) => isMeant(loss.member))
    if (removals.length === 0 && !this.#diskLosses.some(namesMember)) {
      const message = `No loss of data is recorded for ${member}; "rotunda doctor" lists those that are.`
      return done({ status: 'error', code: 'NOT_FOUND', message, reason: 'see-doctor' })
    }
    // The records of one cause are shown as one loss, so they are acknowledged together.
    const disks = DISK_CAUSES.map((cause) => this.#openOf(cause)).filter((open) => open.some(namesMember))
    this.#learn(removals.map((loss) => ({ ...loss, acknowledged: true })))
    this.#learnOfDisks(disks.flat().map((loss) => ({ ...loss, acknowledged: true })))
    this.#tell(this.#deps.peers.ids)
    this.#record.whenSaved(deadlineMs, done)
  }

  /**
   * A loss is recorded by the author of the removal, and by each node that starts one of the partitions empty. The
   * latter covers concurrent removals, and an author that crashes or runs an earlier build.
   */
  adopted(): void {
    const { self, state, ring } = this.#deps.membership
    const { table } = ring
    if (!this.#record.isLoaded || table === this.#searched) return
    this.#searched = table
    for (const [member, lost] of partitionsWithoutCopy(state)) {
      const isOwn =
        this.#removalOf(member)?.author === self || lost.some((one) => table.lists[one]?.[0] === self)
      if (isOwn)
        this.#publish([{ member, partitions: lost.length, of: table.partitions, acknowledged: false }])
    }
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

  /** Writes the records again if the storage may have lost them. */
  reopened({ lost }: ReopenReport): void {
    if (lost !== 'nothing' && this.#losses.size + this.#diskLosses.length > 0) this.#record.changed()
  }

  tick(nowMs: number): void {
    this.#record.tick(nowMs)
  }

  #publish(losses: readonly Loss[]): void {
    if (this.#learn(losses)) this.#tell(this.#deps.peers.ids)
  }

  /** True if anything was new. A record whose removal is not known yet is dropped: it comes again. */
  #learn(losses: readonly Loss[]): boolean {
    let isNew = false
    for (const heard of losses) {
      const { member, partitions, of, acknowledged } = heard
      const known = this.#losses.get(member)
      const merged = known === undefined ? heard : mergeLoss(known, heard)
      if (merged === known || this.#removalOf(member) === undefined) continue
      this.#losses.set(member, merged)
      isNew = true
      if (known === undefined && !acknowledged)
        this.#deps.log.error('partitions-lost', { member: this.#nameOf(member), partitions, of })
    }
    if (isNew) this.#record.changed()
    return isNew
  }

  #learnOfDisks(heard: readonly DiskLoss[]): void {
    const before = this.#diskLosses
    this.#diskLosses = mergeDiskLosses(before, heard)
    if (this.#diskLosses === before) return
    this.#record.changed()
    for (const cause of DISK_CAUSES) {
      const open = this.#openOf(cause)
      if (open.every((loss) => before.includes(loss))) continue
      const { members, partitions, of } = this.#summaryOf(open)!
      const event =
        cause === 'disks'
          ? 'partitions-lost'
          : cause === 'damage'
            ? 'partitions-damaged'
            : 'unsynced-writes-lost'
      this.#deps.log.error(event, { members: members.join(), partitions, of })
    }
  }

  #openOf(cause: DiskCause): readonly DiskLoss[] {
    return this.#diskLosses.filter((loss) => loss.cause === cause && !loss.acknowledged)
  }

  /** Records of one cause as one loss. It bears the name of its first member. */
  #summaryOf(losses: readonly DiskLoss[]): UnsyncedLossJson | undefined {
    if (losses.length === 0) return undefined
    const { atMs } = losses[0]!
    const ids = [...new Set(losses.flatMap(({ members }) => members))]
    ids.sort((one, other) => (this.#nameOf(one) < this.#nameOf(other) ? -1 : 1))
    const members = ids.map((id) => this.#nameOf(id))
    const of = Math.max(...losses.map((loss) => loss.of))
    return {
      id: ids[0]!,
      name: members[0]!,
      members,
      partitions: partitionsOf(losses, of).size,
      of,
      atMs,
    }
  }

  #tell(peers: readonly string[]): void {
    if (this.#losses.size > 0)
      this.#send(peers, WIRE_OF_LOSSES, {
        type: 'lossesKnown',
        id: 0,
        losses: encodeLosses([...this.#losses.values()]),
      })
    for (const { wire, losses } of this.#diskLists)
      if (losses.length > 0)
        this.#send(peers, wire, { type: 'diskLossesKnown', id: 0, losses: encodeDiskLosses(losses) })
  }

  /** Two lists, so that earlier builds still read the one that they know. */
  get #diskLists() {
    const all = this.#diskLosses
    return [
      {
        name: RECORDS.diskLosses,
        wire: WIRE_OF_DISK_LOSSES,
        losses: all.filter(({ cause }) => cause !== 'unsynced'),
      },
      {
        name: RECORDS.unsyncedLosses,
        wire: WIRE_OF_UNSYNCED_LOSSES,
        losses: all.filter(({ cause }) => cause === 'unsynced'),
      },
    ]
  }

  #send(peers: readonly string[], wire: number, message: Message): void {
    const { send, wireWith, peers: members } = this.#deps
    // A node that is still joining is connected, but no member.
    for (const peer of peers) if (members.ids.includes(peer) && wireWith(peer) >= wire) send(peer, message)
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
