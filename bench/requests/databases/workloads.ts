/** Records and the choice of keys follow YCSB (Cooper et al., 2010): ten fields of 100 bytes, and Zipf's law. */
import { ok } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import {
  type Database,
  FIELD_NAMES,
  type Fields,
  type Key,
  PAGE_RECORDS,
  type TableName,
} from './database.js'

export const OWNER_RECORDS = 50
const FIELD_BYTES = 100
const ZIPF_EXPONENT = 0.99
/** A prime that scatters the popular keys over the owners. */
const SCATTER = 7_919
const TEXTS = Array.from({ length: 4_096 }, () => randomBytes((FIELD_BYTES * 3) / 4).toString('base64'))
const STATUSES = ['new', 'paid', 'packed', 'shipped', 'returned']

function anyOf<Item>(items: readonly Item[]): Item {
  return items[Math.floor(Math.random() * items.length)]!
}

export function recordFor(table: TableName): Fields {
  const fields: Record<string, string> = table === 'orders' ? { status: anyOf(STATUSES) } : {}
  for (const name of FIELD_NAMES) fields[name] = anyOf(TEXTS)
  return fields
}

export function keyOf(number: number): Key {
  return [`u${Math.floor(number / OWNER_RECORDS)}`, String(number % OWNER_RECORDS).padStart(2, '0')]
}

/** For each order in which a table can be filled: runs of records by their numbers. One connection writes each run. */
export const FILLS = {
  /** As orders arrive: every owner gets a record before any gets the next. */
  *'over-time'(records: number) {
    for (let id = 0; id < OWNER_RECORDS; id++)
      for (let first = 0; first < records; first += OWNER_RECORDS) yield [first + id]
  },
  /** As an import of sorted data does. */
  *'by-owner'(records: number) {
    for (let first = 0; first < records; first += OWNER_RECORDS)
      yield Array.from({ length: OWNER_RECORDS }, (_, id) => first + id)
  },
}

export class Keys {
  /** For each rank: the sum of the weights up to it. */
  readonly #sums: Float64Array

  constructor(count: number) {
    let sum = 0
    this.#sums = Float64Array.from({ length: count }, (_, rank) => (sum += (rank + 1) ** -ZIPF_EXPONENT))
  }

  uniform(): Key {
    return keyOf(Math.floor(Math.random() * this.#sums.length))
  }

  zipfian(): Key {
    const sums = this.#sums
    const drawn = Math.random() * sums.at(-1)!
    let low = 0
    for (let high = sums.length - 1; low < high;) {
      const middle = (low + high) >>> 1
      if (sums[middle]! < drawn) low = middle + 1
      else high = middle
    }
    return keyOf((low * SCATTER) % sums.length)
  }
}

export interface Workload {
  readonly title: string
  readonly table: TableName
  /** It has servers of its own with small caches, whose files are dropped from the page cache before each window. */
  readonly isOnDisk?: boolean
  /** One operation. Rejects if the answer is wrong. */
  run(database: Database, keys: Keys): Promise<unknown>
}

function isWhole(fields: Fields | undefined): boolean {
  return FIELD_NAMES.every((name) => fields?.[name]?.length === FIELD_BYTES)
}

async function read(database: Database, key: Key): Promise<void> {
  ok(isWhole(await database.read(key)), 'a read did not return the whole record')
}

function checkPage(page: readonly Fields[], status?: string): void {
  ok(page.length === PAGE_RECORDS, 'a page is not full')
  for (const fields of page) ok(isWhole(fields) && fields.status === status, 'a page has a wrong record')
}

/** Orders whose indexed field names their owner. The field has so many values that no cache holds the answers. */
export const OWNERS_ORDERS = {
  recordFor: (table: TableName, [owner]: Key): Fields => ({
    ...recordFor(table),
    ...(table === 'orders' && { status: owner }),
  }),
  query: {
    title: `the first ${PAGE_RECORDS} orders of an owner, by an index`,
    table: 'orders',
    async run(database, keys) {
      const [owner] = keys.uniform()
      checkPage(await database.matches(owner), owner)
    },
  } satisfies Workload,
}

/** In the order in which they run. The fill has warmed up the writes, so they come first. */
export const WORKLOADS = {
  write: {
    title: 'write a record',
    table: 'records',
    run: (database, keys) => database.write('records', keys.uniform(), recordFor('records')),
  },
  indexed: {
    title: 'write a record with an indexed field',
    table: 'orders',
    run: (database, keys) => database.write('orders', keys.uniform(), recordFor('orders')),
  },
  field: {
    title: 'change one field of ten',
    table: 'documents',
    run: (database, keys) => database.change(keys.uniform(), anyOf(FIELD_NAMES), anyOf(TEXTS)),
  },
  mixed: {
    title: 'half reads, half writes, with busy keys',
    table: 'records',
    run: (database, keys) =>
      Math.random() < 0.5
        ? read(database, keys.zipfian())
        : database.write('records', keys.zipfian(), recordFor('records')),
  },
  read: { title: 'read a record', table: 'records', run: (database, keys) => read(database, keys.zipfian()) },
  page: {
    title: `the newest ${PAGE_RECORDS} of a prefix`,
    table: 'records',
    run: async (database, keys) => checkPage(await database.newest(keys.uniform()[0])),
  },
  query: {
    title: `the first ${PAGE_RECORDS} matches of an index`,
    table: 'orders',
    async run(database) {
      const status = anyOf(STATUSES)
      checkPage(await database.matches(status), status)
    },
  },
  disk: {
    title: 'read a record, with data beyond memory',
    table: 'records',
    isOnDisk: true,
    run: (database, keys) => read(database, keys.uniform()),
  },
} as const satisfies Record<string, Workload>
