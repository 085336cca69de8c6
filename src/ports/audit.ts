/** Where administrative acts are written down. Never a secret, a token or a value. */

/** Who did it: by a token, by the name of a certificate, by proof of the cluster's secret. null: nobody known. */
export type Principal =
  | { readonly token: string; readonly id: string }
  | { readonly certificate: string }
  | { readonly secret: true }
  | null

export interface AuditEntry {
  /** A method and its path, such as `POST /v1/cluster/leave`; or `start`, `stop`, `join`. */
  readonly act: string
  readonly by: Principal
  /** The address from which it was asked for; null: this machine's own operator. */
  readonly from: string | null
  readonly bucket?: string | undefined
  /** What it was asked to do. */
  readonly what?: unknown
  /** `done`, or the code of the error with which it was refused or failed. */
  readonly outcome: string
}

export interface Audit {
  /** Returns at once and never throws. Of acts that are made of many requests (`isPart`), and of refusals, those that are alike become one line. */
  record(act: AuditEntry, isPart?: boolean): void
  /** Lines that its file did not take. */
  readonly notWritten: number
}
