/** A system under comparison: its processes, and its own client library. */
export interface Peer {
  readonly name: string
  /** All processes that serve. */
  readonly pids: readonly number[]
  /** Opens a new client to this node (modulo the cluster size). With `toAll` it may use the other nodes too. */
  connect(number: number, toAll?: boolean): Promise<PeerClient>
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
  /** Absent if the system has no conditional writes. */
  readonly registers?: Registers | undefined
  close(): Promise<unknown>
}

/** Keys with conditional writes. A write resolves with the new version, or undefined if its condition failed. */
export interface Registers {
  /** Its reads are not linearizable. */
  readonly mayReadStale?: boolean
  read(key: string): Promise<{ readonly value: Uint8Array; readonly version: number } | undefined>
  create(key: string, value: Uint8Array): Promise<number | undefined>
  replace(key: string, value: Uint8Array, version: number): Promise<number | undefined>
  /** Adds 1, and resolves with the new number. */
  increment(key: string): Promise<number>
}

/** For a system without increments: they read and write until no other write comes between. */
export function withIncrementLoop(registers: Omit<Registers, 'increment'>): Registers {
  return {
    ...registers,
    async increment(key) {
      for (;;) {
        const found = await registers.read(key)
        const count = found === undefined ? 1 : Number(Buffer.from(found.value).toString()) + 1
        const value = Buffer.from(`${count}`)
        const written = await (found
          ? registers.replace(key, value, found.version)
          : registers.create(key, value))
        if (written !== undefined) return count
      }
    },
  }
}

/** It cannot run here; the message says what is missing. */
export class Missing extends Error {}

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
