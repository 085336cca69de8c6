/** What the comparison asks of each database. All keep three copies, and a write is on two disks when it resolves. */

/** A record belongs to an owner, whose records are sorted by id. */
export type Key = readonly [owner: string, id: string]
export type Fields = Readonly<Record<string, string>>

export const FIELD_NAMES = Array.from({ length: 10 }, (_, number) => `f${number}`)
export const PAGE_RECORDS = 20
/** Long enough that no system times out on a busy machine. */
export const TIMEOUT_MS = 20_000

/** `records` are written whole, `documents` by field, and `orders` have an index on the field `status`. */
export type TableName = 'records' | 'documents' | 'orders'

export interface Plan {
  readonly nodes: number
  readonly tables: readonly TableName[]
  /** Each server keeps only about 128 MiB of records in its caches and write buffers. */
  readonly hasSmallCaches: boolean
}

export interface Database {
  /** Holds the files of all its servers. */
  readonly directory: string
  /** All processes that serve now. */
  pids(): readonly number[]
  /** What its manual advises after a bulk load. */
  afterFill?(): Promise<unknown>
  write(table: TableName, key: Key, fields: Fields): Promise<unknown>
  read(key: Key): Promise<Fields | undefined>
  /** Sets one field of a document. */
  change(key: Key, field: string, text: string): Promise<unknown>
  /** A page of the owner's records, from the highest id down. */
  newest(owner: string): Promise<readonly Fields[]>
  /** The first page of the orders with this status. */
  matches(status: string): Promise<readonly Fields[]>
}
