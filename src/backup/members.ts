/** What backup and restore need of a running cluster. The command implements it over HTTP (cli/remote/http-members.ts). */

import type { ClusterJson, LastBackupJson, MemberJson } from '../common/status/cluster-json.js'

export type Member = Pick<MemberJson, 'id' | 'name' | 'address' | 'tls'>

/** The current placement table, as one node has it. */
export interface RingSnapshot {
  readonly q: number
  readonly digest: string
  /** For each partition, the ids of the owners to read from. */
  readonly owners: readonly (readonly string[])[]
}

export interface MemberRequest {
  readonly method: 'GET' | 'PUT' | 'POST'
  readonly path: string
  readonly query?: Readonly<Record<string, string | undefined>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  /** The node's deadline. */
  readonly timeoutMs?: number
}

export interface MemberAnswer {
  readonly status: number
  readonly headers: { readonly 'content-type'?: string | undefined }
  readonly body: Buffer
}

/** The properties are as of the last call of `ring`. */
export interface Members {
  readonly clusterId: string
  readonly settings: Pick<ClusterJson, 'n' | 'q' | 'ringDigest'>
  readonly all: readonly Member[]
  /** 0 if the cluster has never used atomic keys. */
  readonly atomicFloor: number
  /** False if no atomic key was ever written, or a member runs 0.11.0. Then only `usesTransactions` tells. */
  readonly mayHaveTransactions: boolean
  readonly lastBackup: LastBackupJson | undefined
  /** The cluster's wall time, by which values expire. */
  readonly nowMs: number
  member(id: string): Member | undefined
  /** Refreshes the members and the placement table. */
  ring(): Promise<RingSnapshot>
  /** The member's own view of the cluster; undefined if it is unreachable. */
  view(member: Member): Promise<ClusterJson | undefined>
  /** True if it is still a member. */
  isThere(member: Member): Promise<boolean>
  /** Retries while the member is busy or starting. Undefined if it is down. Other errors are thrown. */
  ask(member: Member, request: MemberRequest): Promise<MemberAnswer | undefined>
  /** For requests that any member can serve. Members take turns. Throws Fault if none answers. */
  askAny(request: MemberRequest): Promise<MemberAnswer>
  /** Parses an answer. Throws Fault unless it is a JSON object with these fields. */
  json<T extends object>(answer: MemberAnswer, fields: readonly (keyof T)[]): T
}
