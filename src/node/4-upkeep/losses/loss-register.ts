/**
 * Keeps the records of partitions that removals (protocol/losses/losses.ts) or disks (disk-losses.ts) have lost,
 * until an operator acknowledges them. Every member has all records on its disk. It sends them to all peers when it
 * changes one, to a peer that connects, and to one peer in turn every few seconds.
 *
 * They are kept outside the membership state. There is at most one for
 * each removed member, and a limited number for disks.
 */

import { limits } from '../../../common/limits.js'
import type { LossJson, UnsyncedLossJson } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import { usesAtomicKeys } from '../../../protocol/atomic/floor.js'
import {
  DISK_CAUSES,
  type DiskCause,
  type DiskLoss,
  decodeDiskLosses,
  encodeDiskLosses,
  mergeDiskLosses,
  partitionsOf,
} from '../../../protocol/losses/disk-losses.js'
import {
  decodeLosses,
  encodeLosses,
  type Loss,
  mergeLoss,
  partitionsWithoutCopy,
  partitionsWithRemovedMajority,
} from '../../../protocol/losses/losses.js'
import type { Change } from '../../../protocol/membership/history.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, movesOf, removedBy } from '../../../protocol/membership/state.js'
import { hostOf, type Table } from '../../../protocol/membership/table.js'
import type { Message } from '../../../wire/messages.js'
import type { LossAcknowledgement } from '../../1-base/api/administration.js'
import { listIn, RECORDS, readRecord } from '../../1-base/records.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { GossipedRecord, type Saved } from '../../2-local/peers/gossiped-record.js'

const TELL_EVERY_MS = 2_000

/** The records that hold the losses by disks. Each is also sent as a message of its own. */
const DISK_LISTS = [
  { name: RECORDS.diskLosses, causes: ['disks', 'damage'] },
  { name: RECORDS.unsyncedLosses, causes: ['unsynced'] },
  { name: RECORDS.majorityLosses, causes: ['majority'] },
]

const EVENTS = {
  disks: 'partitions-lost',
  damage: 'partitions-damaged',
  unsynced: 'unsynced-writes-lost',
  majority: 'repaired-without-quorum',
} as const

interface LossRegisterDeps {
  readonly clock: Clock
  readonly log: Pick<Log, 'error'>
  readonly guard: Pick<StorageGuard, 'write' | 'readSystem'>
  readonly membership: Pick<Membership, 'self' | 'state' | 'ring'>
  readonly peers: { readonly ids: readonly string[] }
  send(to: string, message: Message): void
  /** Makes new versions of atomic keys higher than any that may be lost, and keeps new updates from covering lost ones. */
  outrunLostVersions(): void
}

export class LossRegister implements Service {
  readonly handlers: MessageHandlers
  /** Counts this node's repairs that have found a loss with the cause `majority`. */
  repairsWithoutQuorum = 0
  readonly #deps: LossRegisterDeps
  readonly #losses = new Map<string, Loss>()
  #diskLosses: readonly DiskLoss[] = []
  /** The table that was last searched for partitions without a copy. */
  #searched: Table | undefined
  readonly waits: GossipedRecord['waits']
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
    this.waits = this.#record.waits
    this.handlers = {
      lossesKnown: (_, { losses }) => void this.#learn(decodeLosses(losses)),
      diskLossesKnown: (_, { losses }) => void this.#learnOfDisks(decodeDiskLosses(losses)),
    }
  }

  /** Reads the stored records. Until then the register only listens. */
  load(): void {
    const names = [RECORDS.losses, ...DISK_LISTS.map(({ name }) => name)]
    const readNext = (records: readonly (Uint8Array | undefined)[]): void => {
      const name = names[records.length]
      if (name !== undefined)
        return readRecord(this.#deps.guard, name, (record) => readNext([...records, record]))
      const [removals, ...disks] = records
      this.#learn(listIn(removals, decodeLosses))
      this.#learnOfDisks(disks.flatMap((record) => listIn(record, decodeDiskLosses)))
      this.#record.loaded()
      this.adopted()
    }
    readNext([])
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

  /** It is not among `open` either: usually nothing is missing, and later backups must not count as spoiled. */
  get majority(): UnsyncedLossJson | undefined {
    return this.#summaryOf(this.#openOf('majority'))
  }

  /** Records what a repair has found. Call it before this node counts as complete. */
  found(cause: DiskCause, found: readonly number[]): void {
    const { clock, membership } = this.#deps
    const { self: by, state, ring } = membership
    if (found.length === 0) return
    if (cause === 'majority') this.repairsWithoutQuorum++
    // Also for `unsynced`: a log that has lost synced writes looks like a crash in those modes.
    this.#deps.outrunLostVersions()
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

  /** Calls back once all records so far are on the disk. Never, if the node stops first. */
  whenSaved(saved: () => void): void {
    this.#record.whenSaved(Number.POSITIVE_INFINITY, saved)
  }

  /** Calls back once the acknowledgement is on this node's disk. Acknowledging twice changes nothing. */
  acknowledge({ member, deadlineMs }: LossAcknowledgement, done: Saved): void {
    if (!this.#record.isLoaded) return done({ status: 'error', code: 'NOT_READY' })
    if (this.waits.all.length >= limits.lossAcknowledgements)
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
   * latter covers concurrent removals, and an author that crashes.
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
    if (usesAtomicKeys(state)) this.#recordRemovedMajority()
  }

  /** The remaining owners record it. The record has the removal's time, so a restart does not undo its acknowledgement. */
  #recordRemovedMajority(): void {
    const { self: by, state, ring } = this.#deps.membership
    const partitions = partitionsWithRemovedMajority(state)
    const owners = partitions.flatMap((partition) => movesOf(state).current[partition]!.list)
    if (!owners.includes(by)) return
    const members = [...new Set(owners.map((id) => hostOf(state, id)))]
    const { atMs } = state.changes.findLast((change) => members.includes(removedBy(change) ?? ''))!
    const of = ring.partitions
    const known = partitionsOf(
      this.#diskLosses.filter((loss) => loss.atMs === atMs),
      of,
    )
    if (partitions.every((partition) => known.has(partition))) return
    this.#deps.outrunLostVersions()
    this.#learnOfDisks([{ by, atMs, cause: 'majority', partitions, of, members, acknowledged: false }])
    this.#tell(this.#deps.peers.ids)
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

  #publish(losses: readonly Loss[]): void {
    if (!this.#learn(losses)) return
    this.#deps.outrunLostVersions()
    this.#tell(this.#deps.peers.ids)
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
      this.#deps.log.error(EVENTS[cause], { members: members.join(), partitions, of })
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
      this.#send(peers, {
        type: 'lossesKnown',
        id: 0,
        losses: encodeLosses([...this.#losses.values()]),
      })
    for (const { losses } of this.#diskLists)
      if (losses.length > 0)
        this.#send(peers, { type: 'diskLossesKnown', id: 0, losses: encodeDiskLosses(losses) })
  }

  get #diskLists() {
    return DISK_LISTS.map(({ causes, ...list }) => ({
      ...list,
      losses: this.#diskLosses.filter(({ cause }) => causes.includes(cause)),
    }))
  }

  #send(peers: readonly string[], message: Message): void {
    const { send, peers: members } = this.#deps
    // A node that is still joining is connected, but no member.
    for (const peer of peers) if (members.ids.includes(peer)) send(peer, message)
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
