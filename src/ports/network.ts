/** Messages between nodes: ordered, checked and bounded, on connections that may break at any time. */
import type { Hello } from '../common/network/hello.js'

export type { Hello }

/** `control` carries probes, gossip and membership and is never behind bulk; `data` carries everything else. Each is a socket of its own. */
export type Channel = 'control' | 'data'

/** Makes this node's Hello for a peer. `theirs`: the peer's own, if it has come already. */
export type HelloSource = (peerId?: string, theirs?: Hello) => Hello

/** A peer that a node keeps a connection with. */
export interface NamedPeer {
  readonly id: string
  readonly address: string
  /** If set, a different node found at this address is told that this name was expected. */
  readonly name?: string
}

export type DialFailure =
  | 'unreachable'
  | 'deadline'
  /** Closed before our proof was answered: their secret is another one, or they are busy. */
  | 'refused'
  /** Their secret is another one. */
  | 'bad-proof'
  | 'malformed'
  /** Another node than the one expected lives there. */
  | 'wrong-node'
  /** The address leads back to this node. */
  | 'same-node'
  | 'other-cluster'
  | 'no-common-version'
  | 'in-the-clear'
  | 'no-such-link'
  | 'duplicate'
  | 'too-many-peers'
  | 'stopping'

export interface AddressFault {
  /** False if a later attempt may succeed, as when a name is not known yet. */
  readonly isFinal: boolean
  /** A clause for people. */
  readonly text: string
}

export interface NetworkSink {
  /**
   * Whether to link with this compatible node. Asked in every handshake of a control connection, also when the other
   * side refuses. A refused dialler tries again. Absent: yes.
   */
  admits?(hello: Hello, isDialled: boolean): boolean
  /**
   * Both channels to this peer are up and proven. `hello.clusterId` is this node's own (any, if this node has none yet), or ''
   * for a peer that wants to join. Comes before every frame of this connection, and never twice without a `peerDown` between.
   */
  peerUp(peerId: string, hello: Hello): void
  /** The connection is gone; everything sent on it and not answered may or may not have arrived. Once for each `peerUp`. */
  peerDown(peerId: string, reason: string): void
  /** One whole message batch as the peer sent it. The bytes belong to the receiver and stay unchanged. */
  frame(peerId: string, channel: Channel, bytes: Uint8Array): void
  /**
   * The peer is no longer congested. Called once after `isCongested` returned true, unless the connection closes
   * first.
   */
  drained?(peerId: string): void
  /** An address given to `dial` could not be connected, or refused. Retried until given up. `text` is for people. */
  dialFailed(address: string, reason: DialFailure, text: string): void
  /** An attempt to connect to a peer of `setPeers` failed. Retried for as long as it is one. */
  peerDialFailed?(peerId: string): void
  /**
   * An address given to `dial` leads to this peer, which is up: comes after its `peerUp`, or by itself when the peer was up
   * already. Dialling rests while that peer is up, begins again when it goes down, and ends with `undial`.
   */
  dialReached?(address: string, peerId: string): void
  /**
   * This node is incompatible with one that has the same secret. Called after every such attempt, in either direction.
   * `reason` is a sentence.
   */
  refused?(hello: Hello, why: 'other-cluster' | 'no-common-version', reason: string): void
  /** A node with the same secret is of another cluster, or not the one that was dialled. Called at both ends. */
  stranger?(hello: Hello): void
  /** A node with the same secret dialled this address, expecting another node of this name. No link results. */
  sought?(hello: Hello, name: string): void
}

export type SendResult =
  | 'sent'
  /** No proven connection to this peer now. Nothing was taken. */
  | 'down'
  /** The send window is full, this frame included: the peer has taken nothing for long. Nothing was taken. */
  | 'full'

/** The sink is never called from within a call to this port. */
export interface Network {
  /** Starts listening; `done` gets an error text when the address cannot be had. `hello()` is asked anew for every handshake. */
  start(hello: HelloSource, sink: NetworkSink, done: (error?: string) => void): void
  /**
   * Keeps one connection to each of these peers, reconnecting with jittered backoff. Disconnects peers no longer
   * listed.
   */
  setPeers(peers: readonly NamedPeer[]): void
  /** Connects to an address whose node is not known yet (a seed), with retries, until `dialReached` for it or `undial`. */
  dial(address: string): void
  undial(address: string): void
  /** Dials a node that is no peer once, so that both sides see each other's Hello. A failure is reported only as `stranger`. */
  probe(peer: NamedPeer): void
  /**
   * Dials a node that wants to join at the address that it advertises, and makes no link. `members`: the peer addresses of
   * those who will dial it. `done` gets undefined if they can. Absent: every address leads to its node.
   */
  checkAddress?(peer: NamedPeer, members: readonly string[], done: (fault?: AddressFault) => void): void
  /** Closes the connection to this peer now (it misbehaved, or was refused). */
  drop(peerId: string, reason: string): void
  /**
   * Queues one frame; the parts are joined on the wire. They are copied: the bytes are the caller's again at once. Frames sent within
   * one turn leave in one write. 1 byte … `limits.peerDataFrameBytes` or `peerControlFrameBytes`, else RangeError.
   *
   * Frames of one channel arrive in the order sent, with one exception: a frame larger than a piece (64 KiB) may be overtaken by
   * frames sent after it. With `inOrder` the frame overtakes nothing: when it arrives, all that was sent before it on that
   * channel has arrived. Between the two channels there is no order.
   */
  send(peerId: string, channel: Channel, parts: readonly Uint8Array[], inOrder?: boolean): SendResult
  isUp(peerId: string): boolean
  /** Peers whose connection is not encrypted although this node encrypts. Absent: nothing is known of that. */
  inTheClear?(): readonly string[]
  /** Peers of `setPeers` that answer at their address with another secret. Absent: this network has no secrets. */
  withOtherSecret?(): readonly string[]
  /** Those at whose address another node answers, with another secret. */
  withStranger?(): readonly string[]
  /**
   * True if the `data` channel is backed up: senders should hold back bulk until `drained`. The rest of the window is
   * for small messages, such as questions and answers without a value.
   */
  isCongested(peerId: string): boolean
  /** Closes everything. Nothing reaches the sink until the next `start`. */
  stop(done: () => void): void
}

/**
 * Routes a new connection by its first bytes. The processes of a member share one client port and one peer port, on
 * which the first process listens. Returns undefined to keep the connection, or a function that sends it to another
 * process: call that once the local listeners are removed.
 */
export type SocketHandoff<Connection> = (begun: Buffer) => ((connection: Connection) => void) | undefined
