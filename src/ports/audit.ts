/** The audit log of administrative actions. It never holds a secret, a token or a value. */

/** The caller, identified by token, certificate name or the cluster's secret; null if unknown. */
export type Principal =
  | { readonly token: string; readonly id: string; readonly subject?: string }
  | { readonly certificate: string }
  | { readonly secret: true }
  | null

export interface AuditEntry {
  /** A method and its path, such as `POST /v1/cluster/leave`; or `start`, `stop`, `join`, `host-token`. */
  readonly act: string
  readonly by: Principal
  /** The caller's address; null for the operator on this host. */
  readonly from: string | null
  readonly bucket?: string | undefined
  /** The arguments of the action. */
  readonly what?: unknown
  /** `done`, or the code of the error with which it was refused or failed. */
  readonly outcome: string
}

export interface Audit {
  /**
   * Returns at once and never throws. Equal refusals, and equal requests of one action (`isPart`), are merged into one
   * line.
   */
  record(act: AuditEntry, isPart?: boolean): void
  /** Lines that could not be written to the file. */
  readonly notWritten: number
}
