/** How nodes introduce themselves to each other. */

/** What a node tells in the handshake of every connection, proven with the cluster's secret. */
export interface Hello {
  /** 16 random bytes as 32 lower-case hex digits; made with the data directory. */
  readonly nodeId: string
  /** 32 hex digits, or '' for a node that has no cluster yet and wants to join. */
  readonly clusterId: string
  readonly name: string
  /** host:port where others reach this node's peer port. */
  readonly peerAddress: string
  /** How often this node's directory has been started; higher is later. */
  readonly boot: number
  /** 16 hex digits; changes after every unclean start. */
  readonly incarnation: string
  /** Wire versions spoken, lowest and highest. */
  readonly wireMin: number
  readonly wireMax: number
  /** Storage versions that it can read; the lowest is at least the one that it writes. */
  readonly storageMin: number
  readonly storageMax: number
  /** The version of its package, for people; '' where it does not say. */
  readonly build: string
  /** The node encrypts its links. Two nodes that set this never link in plain text. */
  readonly encrypts?: true
  /** 16 hex digits, new with every start. This and the following come from nodes that have a cluster. */
  readonly session?: string
  /** A majority of the members has admitted this start. */
  readonly isEstablished?: true
  readonly view?: PeerView
  /** Sent while two clusters with one id may be meeting. */
  readonly summary?: ClusterSummary
  readonly marks?: HelloMarks
}

/** How many rounds of tombstone GC a directory has answered. Marks are ordered by `since`, then by `rounds`. */
export interface GcMark {
  /** The boot of its member at which the directory began to count. */
  readonly since: number
  readonly rounds: number
}

/** How far a member's directory had come when it last told. All zero if it never has. */
export interface Progress extends GcMark {
  readonly boot: number
  readonly commit: number
}

/** Shows whether a directory has gone back in time (protocol/identity/rollback.ts). */
export interface HelloMarks {
  /** The sender's own. */
  readonly mark: GcMark
  /** What the sender remembers of the receiver. */
  readonly heard: Progress
  /** What the receiver should do if it is behind the mark in `heard`. */
  readonly advice: 'wait' | 'set-aside' | 'keep'
}

/** What the sender of a Hello knows about its receiver. */
export interface PeerView {
  /** The latest start of that member. Boot 0: none. */
  readonly boot: number
  readonly session: string
  /**
   * `linked`: the sender has a link with another process of that member. `running`: that process has answered since
   * this one first called. `removed`: the member was removed or replaced.
   */
  readonly claim: 'none' | 'linked' | 'running' | 'removed'
  /** The sender has a majority, and does not give way to the receiver. */
  readonly isApart: boolean
}

/** What a cluster holds, for people. */
export interface ClusterSummary {
  /** The names of its members, shortened. */
  readonly members: string
  /** An estimate. */
  readonly keys: number
}
