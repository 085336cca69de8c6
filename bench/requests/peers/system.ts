/** A system under comparison: its processes, and its own client library. */
export interface Peer {
  readonly name: string
  /** All processes that serve. */
  readonly pids: readonly number[]
  /** Opens a new client to this node (modulo the cluster size). */
  connect(number: number): Promise<PeerClient>
  /** The processes of one node. */
  pidsOf(number: number): readonly number[]
  /** The node that leads now, where one does. */
  leader(): Promise<number | undefined>
  stop(): Promise<void>
}

export interface PeerClient {
  /** Writes three replicas, and resolves when enough of them have it on disk. */
  put(key: string, value: Uint8Array): Promise<unknown>
  /** `ofOne`: reads a single replica, which may be stale. */
  get(key: string, ofOne: boolean): Promise<Uint8Array | undefined>
  close(): Promise<unknown>
}

export interface PeerPlan {
  /** For data and logs. */
  readonly directory: string
  /** Client ports, then peer ports. */
  readonly ports: readonly number[]
  /** The ports to advertise instead, if the nodes are behind a proxy. */
  readonly told?: readonly number[]
  /** Default: 3. */
  readonly nodes?: number
  /** Another build of Rotunda: the folder that it was built in. */
  readonly build?: string | undefined
}
