/** What a node is made of, and how it is told to be. */
import type { Audit } from '../ports/audit.js'
import type { Clock } from '../ports/clock.js'
import type { SideFile, Space } from '../ports/disk.js'
import type { Engine } from '../ports/engine.js'
import type { Host } from '../ports/host.js'
import type { Log } from '../ports/log.js'
import type { Network } from '../ports/network.js'
import type { Random } from '../ports/random.js'
import type { Scheduler } from '../ports/scheduler.js'
import type { ReplacedMember } from '../wire/messages.js'
import type { SupportedVersions } from '../wire/versions.js'
import type { Durability } from './storage/index.js'

export type { ReplacedMember }

export interface NodePorts {
  readonly clock: Clock
  readonly random: Random
  readonly scheduler: Scheduler
  readonly log: Log
  /** Absent: nobody wants to know. */
  readonly audit?: Audit
  readonly engine: Engine
  readonly sideFile: SideFile
  readonly space: Space
  readonly network: Network
  /** Absent: the node says nothing of it. */
  readonly machine?: Host
  /** Of the edge, for whoever asks how the node is; it may be renewed. Absent: clients are served in the clear. */
  readonly certificate?:
    | { readonly endsMs: number; readonly clientAuthoritiesEndMs?: number | undefined }
    | undefined
}

export interface NodeOptions {
  /** Unique in the cluster. */
  readonly name: string
  /** host:port told to clients. */
  readonly address: string
  /** host:port told to other nodes. */
  readonly peerAddress: string
  readonly zone: string
  /** Share of the data relative to others; 1 is usual. */
  readonly weight: number
  /**
   * Peer addresses to join through; with an empty directory and none, a new cluster begins. Where this node's own is among them, a cluster begins when all the others are there
   * and have none (protocol/membership/bootstrap.ts). A member dials them when it misses another one.
   */
  readonly join: readonly string[]
  /** An empty directory begins a new cluster whatever `join` names, and a cluster of its own stays one although others know this node as a member of theirs. */
  readonly newCluster?: boolean
  /** The place of a dead member (name or id) that it is to take when it joins, and whether with that one's weight and zone. */
  readonly place?: ReplacedMember
  /** For how long it misses one before that; 0 = never. Default `limits.seedsAfterMs`. */
  readonly seedsAfterMs?: number
  /** Processes that this member is to be made of; undefined: as many as it is. */
  readonly cores?: number
  /** Clients' writes are held back while the cluster has fewer members. */
  readonly awaitMembers?: number
  /** So long after its start a member serves no client unless it has heard another one, which would know if it was removed meanwhile; default 0. */
  readonly hearMembersMs?: number
  /** How long two replicas go without comparing their trees, about; 0 = this node begins no exchange. */
  readonly exchangeEveryMs?: number
  /** Exchanges of trees that this node conducts at a time, each with another peer: how many it hands over to at once. Default `limits.exchanges`. */
  readonly transfers?: number
  /** Bytes of rows a second that this node sends at most to new owners and to replicas that are filled or repaired; default: no limit but the governor. */
  readonly transferRate?: number
  /** How often this node conducts a round of reaping while it has tombstones to let go of, about; 0 = never. Default `limits.gcEveryMs`. */
  readonly gcEveryMs?: number
  /** A tombstone is left alone for so long; default `limits.gcAfterMs`. */
  readonly gcAfterMs?: number
  /** An expired value stays on the disks this long; default `limits.expiryGraceMs`. */
  readonly expiryGraceMs?: number
  /** Entries of a clock that are left alone, although nothing is left of their actors; default `limits.unusedEntries`. */
  readonly unusedEntries?: number
  /** A key whose clock has more of them is left alone for so long; default `limits.pruneAfterMs`. */
  readonly pruneAfterMs?: number
  /** How long all members have to be there before versions carry less of what their writers had seen; default `limits.prunableAfterMs`. */
  readonly prunableAfterMs?: number
  /** The rounds of reaping are remembered, so that an old backup can be told from one that brings back what was deleted. Default: false. */
  readonly reapHistory?: boolean
  /** It keeps API tokens, and tells other members of them. Default: false. */
  readonly tokens?: boolean
  /** What others on the network can do, in sentences for people: shown with its condition. */
  readonly exposure?: readonly string[]
  /** Only at a cluster's birth: copies of each key, and partitions (a power of two). */
  readonly n?: number
  readonly partitions?: number
  readonly durability: Durability
  readonly freeSpaceFloorBytes: number
  readonly cacheBytes: number
  /** Objects above this are shown to coordinators without their values first; default `limits.inlineObjectBytes`. */
  readonly inlineObjectBytes?: number
  /** Owners that have been there for so long are no more likely to be behind than others; default `limits.steadyMs`. */
  readonly steadyMs?: number
  /** Bytes that may be kept for owners that are away; default `limits.hintBytes`. */
  readonly hintBytes?: number
  /** Memory for the keys of tombstones that are known; default `limits.tombstoneBytes`. */
  readonly tombstoneBytes?: number
  /** The version of the package, told to other nodes for their logs; default ''. */
  readonly build?: string
  /** The versions of wire and storage that this node speaks; default: what this build does. Another range makes it an earlier build among others. */
  readonly speaks?: SupportedVersions
}

export interface StartFailure {
  /**
   * `config`: what was asked for cannot be (exit 2). `fault`: it should have worked (exit 1). `superseded`: this directory is an old
   * copy; set it aside and start on an empty one with `join`. `left`: it was asked to leave, and everything is with others (exit 0). `removed`: somebody removed or replaced it (exit 1). `stuck`: its storage
   * never closes, and neither does the node: only the end of the process helps (exit 1).
   */
  readonly kind: 'config' | 'fault' | 'superseded' | 'left' | 'removed' | 'stuck'
  /** One sentence or two for the operator. */
  readonly message: string
  readonly join?: readonly string[]
}

/** What a node at work asks of its options. */
export type RunningOptions = Pick<
  NodeOptions,
  | 'durability'
  | 'awaitMembers'
  | 'cores'
  | 'exchangeEveryMs'
  | 'transfers'
  | 'transferRate'
  | 'hintBytes'
  | 'tombstoneBytes'
  | 'gcEveryMs'
  | 'gcAfterMs'
  | 'expiryGraceMs'
  | 'inlineObjectBytes'
  | 'steadyMs'
  | 'unusedEntries'
  | 'pruneAfterMs'
  | 'prunableAfterMs'
  | 'speaks'
  | 'tokens'
  | 'join'
  | 'seedsAfterMs'
>
