/** The keys of transactions, their history, and what the disks have of them and of the records. */
import type { TransactionKey } from '../../../../src/common/values/transaction.js'
import { atomicBucketName } from '../../../../src/protocol/atomic/key-space.js'
import { decodeRegister, joinRegisters, type Register } from '../../../../src/protocol/atomic/register.js'
import { decodeRecord, isOpen, RECORDS } from '../../../../src/protocol/transactions/record.js'
import { bucketIn } from '../caller.js'
import { readRow } from '../object-reader.js'
import type { World } from '../world.js'
import { AtomicCheck, readAtomicRow } from './atomic-check.js'
import { readable } from './copies.js'
import { rowNameOf } from './row-book.js'
import { TransactionHistory } from './transaction-history.js'
import type { Violations } from './violation.js'

const LISTS = 'lists of transactions'
const RECORD_BUCKET = Buffer.from(RECORDS).toString('latin1')

/** Whether a database key is that of a transaction's record, or of a key that transactions use. */
export function isOfTransactions(engineKey: string): boolean {
  return engineKey.includes(LISTS) || engineKey.includes(RECORD_BUCKET)
}

/** How a request names the key of such a row. */
export function atomicNameOf(engineKey: string): TransactionKey {
  const { bucket, key } = rowNameOf(engineKey)!
  return { bucket: atomicBucketName(Buffer.from(bucket, 'latin1')), key: Buffer.from(key, 'latin1') }
}

export class TransactionCheck {
  readonly history = new TransactionHistory()
  /** The keys of two turns, which share none. */
  readonly turns: readonly (readonly string[])[]
  readonly #world: World
  readonly #violations: Violations
  readonly #rows: AtomicCheck

  constructor(world: World, violations: Violations) {
    this.#world = world
    this.#violations = violations
    this.#rows = new AtomicCheck(world, violations)
    this.turns = ['a', 'b'].map((turn) =>
      Array.from({ length: world.config.transactionKeys }, (_, number) => `${turn}/${number}`),
    )
  }

  /** The order in which things happen. */
  step(): number {
    return this.#rows.step()
  }

  /** Keys take turns between two buckets. One of them is grouped in the seeds with groups. */
  nameOf(key: string): TransactionKey {
    const bucket = Number(key.at(-1)) % 2 === 0 ? LISTS : bucketIn(this.#world.config, `other ${LISTS}`)
    return { bucket: Buffer.from(bucket), key: Buffer.from(key) }
  }

  keysIn(bucket: Uint8Array): string[] {
    return this.turns.flat().filter((key) => Buffer.compare(this.nameOf(key).bucket, bucket) === 0)
  }

  /** The rules for the rows of all atomic keys hold here too. */
  written(node: string, engineKey: string, before?: Uint8Array, after?: Uint8Array): void {
    const read = (row: Uint8Array | undefined) => {
      const found = row && readAtomicRow(row)
      return found?.state === undefined
        ? found
        : { ...found, state: `${stateInWords(engineKey, row!)} ${found.state}` }
    }
    this.#rows.written(node, labelOf(engineKey), read(before), read(after))
  }

  judge(): void {
    const fault = this.history.fault()
    if (fault !== undefined) this.#violations.add('transactions', fault)
  }

  /** The records whose newest state on any member is pending or committed. */
  openRecords(): string[] {
    const newest = new Map<string, Register>()
    for (const [engineKey, row] of this.#rowsOnDisks()) {
      if (!isRecord(engineKey)) continue
      const [register, known] = [registerIn(row), newest.get(engineKey)]
      newest.set(engineKey, known === undefined ? register : joinRegisters(known, register))
    }
    return [...newest].flatMap(([engineKey, { state }]) => {
      const record = state?.value && decodeRecord(state.value)
      return record && isOpen(record) ? `${labelOf(engineKey)} is ${record.state}` : []
    })
  }

  /** The records, or else the keys, of which a member has a row. */
  leftovers(ofRecords: boolean): string[] {
    const rows = this.#rowsOnDisks().filter(([engineKey]) => isRecord(engineKey) === ofRecords)
    return [
      ...new Set(rows.map(([engineKey, row]) => `${labelOf(engineKey)} ${stateInWords(engineKey, row)}`)),
    ]
  }

  #rowsOnDisks(): (readonly [engineKey: string, row: Uint8Array])[] {
    return this.#world.hosts.flatMap((host) =>
      host.disk.keys().flatMap((engineKey) => {
        const row = engineKey[0] === 'd' && isOfTransactions(engineKey) && readable(host, engineKey)
        return row ? [[engineKey, row] as const] : []
      }),
    )
  }
}

function isRecord(engineKey: string): boolean {
  return engineKey.includes(RECORD_BUCKET)
}

function registerIn(row: Uint8Array): Register {
  return decodeRegister(readRow(row).objectBytes)
}

function shortId(id: Uint8Array): string {
  return Buffer.from(id).toString('hex', 0, 5)
}

function labelOf(engineKey: string): string {
  const { key } = atomicNameOf(engineKey)
  return isRecord(engineKey) ? `record ${shortId(key)}` : Buffer.from(key).toString()
}

/** One word. */
function stateInWords(engineKey: string, row: Uint8Array): string {
  const { value, hold } = registerIn(row).state ?? {}
  const shown = value && (isRecord(engineKey) ? decodeRecord(value).state : `'${Buffer.from(value)}'`)
  return `${shown ?? 'missing'}${hold ? `,held-by-${shortId(hold.transaction)}@${hold.stamp}` : ''}`
}
