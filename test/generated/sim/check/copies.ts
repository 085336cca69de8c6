/**
 * Who holds a copy of a row, who should, and who may have lost one. Checkers and scenarios ask here.
 *
 * A loss cuts both ways. Say n1 stores a write and acknowledges it, and then its disk is wiped:
 *
 * - n1 still *counts* for the write, since its acknowledgement was true (`credited`). It counts for no version that it
 *   never had.
 * - n1 is no *source* of it any more: no node can be blamed for not getting it from there (`hasLostSince`).
 *
 * Nodes disagree about the owners during a move, so a node is judged by its own ring. An owner is a node id, not a
 * name: a host that comes back as a new node does not own what its namesake did.
 */
import type { RingView } from '../../../../src/node/1-base/api/cluster-view.js'
import { decodeIdentity } from '../../../../src/node/1-base/records.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import { movesOf, removed } from '../../../../src/protocol/membership/state.js'
import { decodeState } from '../../../../src/protocol/membership/state-codec.js'
import { fallbackKey, readFallback } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import { losesData } from '../swarm.js'
import type { World } from '../world.js'
import type { Excuse } from './excuses.js'
import { partitionOfRow } from './row-book.js'

/** Seal and commit number, before each of a node's own records. */
const RECORD_HEAD_BYTES = 13
const RECENT_RECORDS = 16
/** A node may still act on an acknowledgement this long after its sender died. */
const LAST_WORD_MS = 10_000

type Cluster = Pick<World, 'allHosts' | 'config' | 'deadHosts' | 'hosts' | 'rows' | 'timeline'>
type Member = Pick<RingView['members'][number], 'id' | 'name'>

/** The rows of one key that a host counts for. */
export interface Credit {
  readonly node: string
  readonly rows: readonly Uint8Array[]
  /** Those that it holds as a fallback. */
  readonly hinted: readonly Uint8Array[]
}

export class Copies {
  readonly #cluster: Cluster
  /** Every node id that a host has had. */
  readonly #hostsById = new Map<string, SimHost>()
  /** Hosts that have lost rows which they had acknowledged from memory, and when they last did. */
  readonly #forgotAtMs = new Map<SimHost, number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  identitySaved(host: SimHost, record: Uint8Array): void {
    this.#hostsById.set(identityIn(record).nodeId, host)
  }

  /** The host has lost rows that it may have acknowledged from memory. */
  forgot(host: SimHost): void {
    this.#forgotAtMs.set(host, this.#cluster.timeline.nowMs)
  }

  // Who should hold a copy

  /** The host on which this node runs, or once ran. */
  homeOf(nodeId: string): SimHost | undefined {
    return this.#hostsById.get(nodeId)
  }

  /** As `homeOf`, unless the host has become another node or has no identity. */
  hostOf(nodeId: string): SimHost | undefined {
    const host = this.homeOf(nodeId)
    return host !== undefined && nodeIdOn(host) === nodeId ? host : undefined
  }

  /** The rings that members have saved. A member that is down comes back with its own. */
  rings(): Ring[] {
    const { hosts, deadHosts } = this.#cluster
    return [...new Set(hosts.flatMap((host) => (deadHosts.isDead(host) ? [] : (ringOn(host) ?? []))))]
  }

  /** The distinct lists of the row's owners in all of those rings, by node id. A move has several. */
  listsOf(engineKey: string): (readonly string[])[] {
    const lists = this.rings().flatMap((ring) => ring.listsOf(partitionOfRow(engineKey, ring.partitions)))
    const isSame = (one: readonly string[], other: readonly string[]) =>
      one.length === other.length && one.every((id) => other.includes(id))
    return lists.filter((list, at) => lists.findIndex((other) => isSame(list, other)) === at)
  }

  /** The nodes for which a fallback holds the row. */
  hintTargets(engineKey: string): string[] {
    return this.#cluster.allHosts.flatMap(({ disk }) => {
      const record = disk.get(fallbackKey(engineKey.slice(1)))
      return hintedRow(record) === undefined ? [] : readFallback(record!).targets
    })
  }

  /** Leaves out the members whose hosts have become other nodes. */
  hostsOf(members: readonly Member[]): SimHost[] {
    return members.flatMap((member) => this.#cluster.allHosts.find((host) => isMember(host, member)) ?? [])
  }

  /** The owners that `asker` can get the row from. It does not ask one whose removal it knows of. */
  sources(asker: SimHost, ring: RingView, engineKey: string): SimHost[] {
    const state = membershipOn(asker)
    const gone = state === undefined ? [] : removed(state)
    return this.hostsOf(ownersIn(ring, engineKey).filter(({ id }) => !gone.includes(id)))
  }

  // Who holds one

  /** What the disk keeps in the durability mode in force. A damaged row counts, since its node may not know yet. */
  durable({ disk }: SimHost, engineKey: string): Uint8Array | undefined {
    const present = disk.get(engineKey)
    return this.#cluster.config.durability === 'os' ? present : present && disk.durable(engineKey)
  }

  /** What the host can rightly have acknowledged since then: what is durable and, after a loss, all that it has had. */
  credited(host: SimHost, engineKey: string, sinceMs: number): readonly Uint8Array[] {
    if (host.lostSomethingAtMs >= sinceMs) return this.#cluster.rows.everOn(host.name, engineKey)
    const stored = this.durable(host, engineKey)
    return stored === undefined ? [] : [stored]
  }

  /** As `credited`, for each host and with its hints. */
  credits(engineKey: string, sinceMs: number): Credit[] {
    const hintKey = fallbackKey(engineKey.slice(1))
    return this.#cluster.allHosts.map((host) => ({
      node: host.name,
      rows: this.credited(host, engineKey, sinceMs),
      hinted: this.credited(host, hintKey, sinceMs).flatMap((record) => hintedRow(record) ?? []),
    }))
  }

  /**
   * The hosts that `asker` may rely on when it drops a copy: those that are credited with a row that `isEnough`. A dead
   * or removed one counts only for a moment, or while it runs and `asker` takes it for an owner.
   */
  holders(
    asker: SimHost,
    engineKey: string,
    sinceMs: number,
    isEnough: (row: Uint8Array) => boolean,
  ): SimHost[] {
    const { allHosts, deadHosts, timeline } = this.#cluster
    return allHosts.filter((host) => {
      if (!this.credited(host, engineKey, sinceMs).some(isEnough)) return false
      const goneMs = timeline.nowMs - (deadHosts.goneSinceMs(host) ?? timeline.nowMs)
      return goneMs <= LAST_WORD_MS || (host.state === 'up' && isOwner(host, asker.node?.ring(), engineKey))
    })
  }

  // Who may have lost one

  /** False for a dead or removed host, and for an old copy of a directory that no peer has noticed yet. */
  isCurrent(host: SimHost): boolean {
    return !host.mayShowOldCopy && this.#cluster.deadHosts.goneSinceMs(host) === undefined
  }

  /**
   * True if the cluster takes the host's rows as they are. After a loss it does so only once the host is refilled, and
   * never if the host has left.
   */
  isTrusted(host: SimHost): boolean {
    return this.isCurrent(host) && (!hasEverLost(host) || (isRefilled(host) && !hasLeft(host)))
  }

  /** True if the host has lost something that it had acknowledged since then, or is taken for dead. */
  hasLostSince(host: SimHost, sinceMs: number): boolean {
    return this.#hasForgottenSince(host, sinceMs) || this.#cluster.deadHosts.hasDied(host)
  }

  /** As `hasLostSince`, for any of the hosts. One that has been dead and off since before then had nothing to lose. */
  hasAnyLostSince(sinceMs: number, hosts = this.#cluster.allHosts): boolean {
    const wasDead = (host: SimHost) =>
      host.state === 'off' && host.endedAtMs < sinceMs && this.#cluster.deadHosts.hasDied(host)
    return hosts.some((host) => !wasDead(host) && this.hasLostSince(host, sinceMs))
  }

  #hasForgottenSince(host: SimHost, sinceMs: number): boolean {
    const lostMs = Math.max(host.lostSomethingAtMs, this.#forgotAtMs.get(host) ?? Number.NEGATIVE_INFINITY)
    return lostMs >= sinceMs || host.mayShowOldCopy
  }

  /** True if a quorum read may miss a write that began then: it was acknowledged from memory, and two hosts lost theirs. */
  mayMissWrite(begunMs = 0): boolean {
    if (this.#forgotAtMs.size < 2) return false
    const { allHosts, deadHosts } = this.#cluster
    // A host that was dead before the write began has acknowledged nothing of it.
    const runsRemoved = (host: SimHost) =>
      host.state !== 'off' && (deadHosts.isBeingRemoved(host) || deadHosts.goneSinceMs(host) !== undefined)
    return allHosts.filter((host) => this.#hasForgottenSince(host, begunMs) || runsRemoved(host)).length > 1
  }

  /** True if such a write may be gone for good, since no sound disk had to have it. */
  mayHaveLostWrite(begunMs = 0): boolean {
    const { config } = this.#cluster
    return this.mayMissWrite(begunMs) && (config.durability !== 'buffered' || losesData(config))
  }

  /** What is left of an answer's excuse for one write. Crashes excuse no write that began after them. */
  excuseFor(begunMs: number, excuse: Excuse | undefined): Excuse | undefined {
    return excuse === 'lost from memory' && !this.mayMissWrite(begunMs) ? undefined : excuse
  }
}

/** The list that serves reads, in order. Removed members stay in it until their partitions have moved. */
export function ownersIn(ring: RingView | undefined, engineKey: string): Member[] {
  return ring?.owners[partitionOfRow(engineKey, ring.partitions)]?.map((at) => ring.members[at]!) ?? []
}

export function isOwner(host: SimHost, ring: RingView | undefined, engineKey: string): boolean {
  return ownersIn(ring, engineKey).some((member) => isMember(host, member))
}

/**
 * True if the host has the row, and knows that it has all of its partition: it is an owner, or a transfer to it has
 * ended. A future or former owner may have any part. Damage is reported apart from losses, so such a row counts.
 */
export function isKnownCopy(host: SimHost, engineKey: string): boolean {
  const record = host.disk.get('smembership')
  if (record === undefined || host.disk.get(engineKey) === undefined) return false
  const lists = entrustedIn(record)
  return lists[partitionOfRow(engineKey, lists.length)]!.some((member) => isMember(host, member))
}

/** What a read of the disk gives now, durable or not. */
export function readable({ disk }: SimHost, engineKey: string): Uint8Array | undefined {
  return disk.damaged.has(engineKey) ? undefined : disk.get(engineKey)
}

/** True if the row is damaged on some host and readable on none. It stays so until its key is written again. */
export function isBeyondRepair(hosts: readonly SimHost[], engineKey: string): boolean {
  return (
    hosts.some(({ disk }) => disk.damaged.has(engineKey)) && !hosts.some((host) => readable(host, engineKey))
  )
}

/** The row within the record of a fallback. */
export function hintedRow(record: Uint8Array | undefined): Uint8Array | undefined {
  const row = record && readFallback(record).row
  return row?.length ? row : undefined
}

export function hasEverLost(host: SimHost): boolean {
  return host.lostSomethingAtMs > Number.NEGATIVE_INFINITY
}

/** True if the node runs, and does not take its directory for incomplete. */
export function isRefilled({ state, node }: SimHost): boolean {
  if (state !== 'up') return false
  const { self, members } = node!.cluster()
  return members.some(({ id, incomplete }) => id === self && !incomplete)
}

function hasLeft({ node }: SimHost): boolean {
  const { self, members } = node!.cluster()
  return members.some((member) => member.id === self && member.hasLeft === true)
}

export const membershipIn = cached((record) => decodeState(record.subarray(RECORD_HEAD_BYTES)))
const ringIn = cached((record) => new Ring(membershipIn(record)))
const identityIn = cached((record) => decodeIdentity(record.subarray(RECORD_HEAD_BYTES)))

/** By partition, its owners and the members that it was transferred to. */
const entrustedIn = cached((record): Member[][] => {
  const state = membershipIn(record)
  const { current, transfers } = movesOf(state)
  return current.map(({ list }, partition) => {
    const ids = [...list, ...transfers.flatMap(({ transferred }) => transferred.get(partition) ?? [])]
    return state.facts.filter(({ id }) => ids.includes(id))
  })
})

export function nodeIdOn({ disk }: SimHost): string | undefined {
  const record = disk.get('sidentity')
  return record && identityIn(record).nodeId
}

/** By the membership that the host has saved last. */
export function ringOn({ disk }: SimHost): Ring | undefined {
  const record = disk.get('smembership')
  return record && ringIn(record)
}

function membershipOn({ disk }: SimHost) {
  const record = disk.get('smembership')
  return record && membershipIn(record)
}

/** A host with an empty directory may still come back as the member of its name. */
function isMember({ name, disk }: SimHost, member: Member): boolean {
  if (name !== member.name) return false
  const record = disk.get('sidentity')
  return record === undefined || identityIn(record).nodeId === member.id
}

/** Members save the same state one after another, so recent records are also found by their bytes. */
function cached<Value>(read: (record: Uint8Array) => Value): (record: Uint8Array) => Value {
  const values = new WeakMap<Uint8Array, Value>()
  const recent: Uint8Array[] = []
  const isAlike = (one: Uint8Array, other: Uint8Array) =>
    one.length === other.length &&
    Buffer.compare(one.subarray(RECORD_HEAD_BYTES), other.subarray(RECORD_HEAD_BYTES)) === 0
  return (record) => {
    if (values.has(record)) return values.get(record)!
    const twin = recent.findLast((other) => isAlike(record, other))
    values.set(record, twin === undefined ? read(record) : values.get(twin)!)
    if (twin === undefined && recent.push(record) > RECENT_RECORDS) recent.shift()
    return values.get(record)!
  }
}

/** True until cleanup has ended a move on this host. */
export function hasUnownedRows(host: SimHost): boolean {
  const ring = host.node?.ring()
  return (
    ring !== undefined && host.disk.keys().some((key) => key.startsWith('d') && !isOwner(host, ring, key))
  )
}
