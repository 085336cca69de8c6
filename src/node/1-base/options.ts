/** The ports and options that a node is constructed with. */

import type { KeysJson } from '../../common/status/cluster-json.js'
import type { SupportedVersions } from '../../formats/version-ranges.js'
import type { Audit } from '../../ports/audit.js'
import type { Clock } from '../../ports/clock.js'
import type { SideFile, Space } from '../../ports/disk.js'
import type { Engine } from '../../ports/engine.js'
import type { Host } from '../../ports/host.js'
import type { Log } from '../../ports/log.js'
import type { Network } from '../../ports/network.js'
import type { Random } from '../../ports/random.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { ReplacedMember } from '../../wire/messages.js'
import type { Durability } from './storage/index.js'

export type { ReplacedMember }

/** Whether the node's member could start again with its files as they are now. */
export interface NextStart {
  /** Why it could not, as last checked. */
  readonly fault: string | undefined
  /** A check has taken too long and still runs, so `fault` may be out of date. */
  readonly isLate: boolean
  /** Brings `fault` up to date. Calls `done` within a second. */
  check(done: () => void): void
}

export interface NodePorts {
  readonly clock: Clock
  readonly random: Random
  readonly scheduler: Scheduler
  readonly log: Log
  /** Absent: there is no audit log. */
  readonly audit?: Audit
  readonly engine: Engine
  readonly sideFile: SideFile
  readonly space: Space
  readonly network: Network
  /** Absent: the node reports nothing about its host. */
  readonly host?: Host
  /** Absent: the node has no files, or the primary process checks them. */
  readonly nextStart?: NextStart | undefined
  /** Names the secrets and CAs that are in use. Absent: the node has none. */
  readonly keyIds?: () => KeysJson
  /** The server's TLS certificate, for diagnostics. It may be renewed. Absent: clients are served without TLS. */
  readonly certificate?:
    | {
        readonly endsMs: number
        readonly warningMs?: number
        /** The node issues it from the cluster's CA, whose end `endsMs` is. */
        readonly isIssued?: boolean
        /** The advertised host, if the certificate does not name it. */
        readonly lacksHost?: string | undefined
        readonly clientAuthoritiesEndMs?: number | undefined
        readonly clientAuthoritiesWarningMs?: number | undefined
      }
    | undefined
}

export interface NodeOptions {
  /** Unique in the cluster. */
  readonly name: string
  /** The host:port advertised to clients. */
  readonly address: string
  /** The host:port advertised to other nodes. */
  readonly peerAddress: string
  readonly zone: string
  /** Share of the data relative to others; 1 is usual. */
  readonly weight: number
  /** Those of the two that the operator has named. After the first join they are only compared. */
  readonly given?: { readonly zone?: string; readonly weight?: number }
  /**
   * Seed addresses. None is the same as only its own. If its own address is listed, a cluster is founded once all other
   * seeds are up and have none (protocol/joining/bootstrap.ts). A member also dials the seeds when another member is
   * missing.
   */
  readonly join: readonly string[]
  /**
   * With an empty directory, founds a cluster regardless of `join`. The node stays in it even if another cluster knows
   * it as a member.
   */
  readonly newCluster?: boolean
  /** Without `newCluster` it founds no cluster, and waits for members instead. */
  readonly joinOnly?: boolean
  /** No cluster can call this node, because its secret or its peer port is new. So it founds one without waiting. */
  readonly isUnknown?: boolean
  /** Why other hosts cannot dial this node, although `join` names some. A node without a cluster then does not start. */
  readonly whyUnreachable?: string | undefined
  /** The dead member (name or id) to replace on joining, and whether to inherit its weight and zone. */
  readonly place?: ReplacedMember
  /** How long a member must be missing before the seeds are dialled. Default `limits.seedsAfterMs`. */
  readonly seedsAfterMs?: number
  /** The number of processes for this member. Default: unchanged. */
  readonly cores?: number
  /** Clients' writes are held back while the cluster has fewer members. */
  readonly awaitMembers?: number
  /** Approximate interval of anti-entropy between two replicas; 0 = this node starts no exchange. */
  readonly exchangeEveryMs?: number
  /**
   * Concurrent tree exchanges, each with a different peer. This also limits partition transfers. Default
   * `limits.exchanges`.
   */
  readonly transfers?: number
  /** Stream throttle in bytes a second for transfers, rebuilds and repair. By default only the governor limits them. */
  readonly transferRate?: number
  /** Approximate interval of tombstone GC rounds while there are tombstones; 0 = never. Default `limits.gcEveryMs`. */
  readonly gcEveryMs?: number
  /** Minimum age of a tombstone before GC. Default `limits.gcAfterMs`. */
  readonly gcAfterMs?: number
  /** The same for atomic keys. Default `limits.atomicRestMs`. */
  readonly atomicRestMs?: number
  /** Never forwards a request for an atomic key. That is safe, and makes rounds collide. Default: false. */
  readonly atomicAllLead?: boolean
  /** An expired value stays on the disks this long; default `limits.expiryGraceMs`. */
  readonly expiryGraceMs?: number
  /** All nodes read one wall clock, as in a test cluster. It is the cluster's time then, with every jump. */
  readonly sharesClock?: boolean
  /** How long expired values wait for several members; default `limits.expiryPatienceMs`. */
  readonly expiryPatienceMs?: number
  /** How many version vector entries without a surviving version are tolerated. Default `limits.unusedEntries`. */
  readonly unusedEntries?: number
  /** How many named changes a document remembers. Default `limits.documentOperations`. */
  readonly documentOperations?: number
  /** Delay before a version vector with more of them is pruned. Default `limits.pruneAfterMs`. */
  readonly pruneAfterMs?: number
  /** How long all members must be up before fingerprints are pruned. Default `limits.prunableAfterMs`. */
  readonly prunableAfterMs?: number
  /** Memory for the keys of recent commits. Default `limits.changeLogBytes`. */
  readonly changeLogBytes?: number
  /** Keys that may wait for the client of a watch. Default `limits.watchQueueKeys`. */
  readonly watchQueueKeys?: number
  /** The size of a page of a watch. Default `limits.watchPageKeys` and `limits.watchPageBytes`. */
  readonly watchPageKeys?: number
  readonly watchPageBytes?: number
  /** Warnings about what others on the network can do. Reported in the node's condition. */
  readonly exposure?: readonly string[]
  /** Clients need a token or a certificate. Reported likewise. */
  readonly requiresAuth?: boolean
  /** For a node with a server. At its start it asks the members for their tokens. */
  readonly tokenRule?: {
    /** It is open until the cluster has had a token, and so serves nobody before it knows. */
    readonly isOpenByDefault: boolean
    /** Its directory last ran a release that did not record that the cluster has no tokens. */
    readonly isUpgrade: boolean
  }
  /** Directories that were set aside with writes that no member has. Reported likewise. */
  readonly unmerged?: (kind: Unmerged) => readonly string[]
  /** All directories that were set aside. A compaction names them, because it cannot reach their rows. */
  readonly setAside?: () => readonly string[]
  /** The replication factor and number of partitions (a power of two). Used only to found a cluster. */
  readonly n?: number
  readonly partitions?: number
  readonly durability: Durability
  readonly minFreeBytes: number
  readonly cacheBytes: number
  /** For larger objects a replica sends the metadata first. Default `limits.inlineObjectBytes`. */
  readonly inlineObjectBytes?: number
  /** An owner that has been up this long is no more likely to be behind than others. Default `limits.steadyMs`. */
  readonly steadyMs?: number
  /** How often the scrub reads all tables. Default `limits.scrubPeriodMs`. */
  readonly scrubPeriodMs?: number
  /** This process's share of the host's memory, and a sentence if that is too little. */
  readonly memory?: { readonly limitBytes: number; readonly shortage: string | undefined }
  /** Capacity for hints. Default `limits.hintBytes`. */
  readonly hintBytes?: number
  /** Memory for the keys of tombstones that are known; default `limits.tombstoneBytes`. */
  readonly tombstoneBytes?: number
  /** The version of the package, told to other nodes for their logs; default ''. */
  readonly build?: string
  /** The supported wire and storage versions. Default: this build's. Tests of the negotiation give others. */
  readonly speaks?: SupportedVersions
  /** For the simulator. See `IdRules.candidate`. */
  readonly idCandidate?: (isInUse: (id: number) => boolean) => number
}

export interface StartFailure {
  /**
   * - `config`: the settings are invalid (exit 2).
   * - `fault`: an operating error (exit 1).
   * - `superseded`: the directory is an old copy, or of a cluster founded by mistake. Set it aside and start on an empty one with `join`.
   * - `clone`: another process runs as this member. The directory must not be started again (exit 1).
   * - `left`: the node was asked to leave and has transferred everything (exit 0), unless `unmerged` is set (exit 1).
   * - `removed`: an operator removed or replaced it (exit 1).
   * - `stuck`: the storage and thus the node cannot close, so the process must end (exit 1).
   */
  readonly kind: 'config' | 'fault' | 'superseded' | 'clone' | 'left' | 'removed' | 'stuck'
  /** One sentence or two for the operator. */
  readonly message: string
  readonly join?: readonly string[]
  /** With `superseded` or `left`: the directory may hold acknowledged writes that no member has. */
  readonly unmerged?: Unmerged
  /** With `superseded`: so are the directories of the member's other processes. */
  readonly withWorkers?: boolean
  /** With `fault`: the cluster has refused to admit the node. */
  readonly isRefusal?: boolean
}

/**
 * Where such writes were made. A cluster that began by mistake holds nothing else, so all of it can be merged. A
 * snapshot of a single node, or another old copy, also holds old values and atomic keys, which must not come back.
 */
export type Unmerged = 'second-cluster' | 'snapshot' | 'old-copy'
