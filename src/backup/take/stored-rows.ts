/** The database of one process of a stopped node, read without starting the node. */
import { cp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { limits } from '../../common/limits.js'
import { Fault } from '../../config/errors.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { toPromise } from '../../io/engines/gate.js'
import { RocksdbEngine } from '../../io/engines/rocksdb/engine.js'
import { checkRow, rowObject } from '../../kernel/index.js'
import { decodeIdentity, RECORDS } from '../../node/1-base/records.js'
import {
  afterPrefix,
  engineToRowKey,
  openPayload,
  recordKey,
  rowKeyToEngine,
  successor,
  systemKey,
} from '../../node/1-base/storage/format.js'
import { storedRegister } from '../../node/3-cluster/membership/register-service.js'
import { fallbackObject } from '../../node/6-features/backups/backup-reader.js'
import {
  type Engine,
  EngineError,
  type RepairReport,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { isAtomicRowKey } from '../../protocol/atomic/key-space.js'
import { INDEX_REGISTER } from '../../protocol/indexes/definitions.js'
import type { Register } from '../../protocol/membership/register.js'
import type { ClusterState } from '../../protocol/membership/state.js'
import { decodeState } from '../../protocol/membership/state-codec.js'
import { SPEAKS } from '../../wire/versions.js'

export class StoredRows {
  readonly directory: string
  /** Undefined: the record of the membership is missing or damaged. */
  state: ClusterState | undefined
  /** Undefined: the record of the identity is missing or damaged. */
  nodeId: string | undefined
  /** The definitions of indexes, dropped ones included. */
  indexes: Register = []
  /** Some of its rows could not be read. */
  isDamaged = false
  /** Among the rows that have been read. */
  hasAtomicKeys = false
  #engine: Engine
  #copy: string | undefined

  constructor(directory: string, engine: Engine) {
    this.directory = directory
    this.#engine = engine
  }

  /** `scratch`: a free path, for a copy of a damaged database. Throws EngineError or Fault. */
  async open(scratch: string): Promise<void> {
    const engine = this.#engine
    if (engine.examine !== undefined)
      this.isDamaged = await toPromise<boolean>((done) => engine.examine?.(done))
    try {
      await this.#openAndProbe()
    } catch (error) {
      if (!isCorruption(error) || !(engine instanceof RocksdbEngine)) throw error
      await this.#repairCopy(scratch).catch((later: unknown) => {
        throw isCorruption(later) ? error : later
      })
    }
    const identity = await this.#record(RECORDS.identity)
    if (identity !== undefined && decodeIdentity(identity).storage > SPEAKS.storage.max)
      throw new Fault(`${this.directory} was written by a later version of Rotunda: read it with that one`)
    this.nodeId = identity && decodeIdentity(identity).nodeId
    const membership = await this.#record(RECORDS.membership)
    this.state = membership && decodeState(membership)
    const clusterId = this.state && Buffer.from(this.state.birth.clusterId)
    if (clusterId)
      this.indexes = storedRegister(await this.#record(RECORDS.indexes), clusterId, INDEX_REGISTER)
  }

  async close(): Promise<void> {
    await new Promise((resolve) => this.#engine.close(resolve))
    if (this.#copy !== undefined) await rm(this.#copy, { recursive: true, force: true })
  }

  /** The node's own rows whose row keys begin with the byte `range`, in order. */
  rows(range: number): AsyncGenerator<readonly CopiedRow[]> {
    return this.#scan(rowKeyToEngine(Uint8Array.of(range)), ({ key, value }) =>
      checkRow(engineToRowKey(key), value) === 0 ? rowObject(value) : undefined,
    )
  }

  /** Like `rows`, for the node's hints. After a sloppy quorum they may be the only copies of a write. */
  hints(range: number): AsyncGenerator<readonly CopiedRow[]> {
    return this.#scan(recordKey('fallback', Uint8Array.of(range)), ({ key, value }) => {
      const payload = openPayload(key, value)
      return payload === 'damaged' ? undefined : fallbackObject(payload.value)
    })
  }

  async *#scan(
    prefix: Buffer,
    objectOf: (row: ScanRow) => Uint8Array | undefined,
  ): AsyncGenerator<readonly CopiedRow[]> {
    const bounds = {
      to: afterPrefix(prefix)!,
      maxRows: limits.backupPageRows,
      maxBytes: limits.backupPageBytes,
    }
    for (let from = prefix; ;) {
      const page = await toPromise<ScanResult>((done) => this.#engine.scan({ ...bounds, from }, done))
      const rows: CopiedRow[] = []
      for (const row of page.rows) {
        const object = objectOf(row)
        if (object === undefined) this.isDamaged = true
        else if (object.length > 0) rows.push({ rowKey: engineToRowKey(row.key), object })
      }
      this.hasAtomicKeys ||= rows.some(({ rowKey }) => isAtomicRowKey(rowKey))
      yield rows
      if (page.done) return
      const last = page.rows.at(-1)?.key
      if (last === undefined || Buffer.compare(last, from) < 0)
        throw new EngineError('corrupt', 'the keys of its database are out of order')
      from = successor(last)
    }
  }

  /** Rejects if a table is damaged. */
  async #openAndProbe(): Promise<void> {
    const engine = this.#engine
    await toPromise<void>((done) => (engine.openReadOnly ?? engine.open).call(engine, done))
    if (engine.verify !== undefined) await toPromise<void>((done) => engine.verify!(done))
    await toPromise<ScanResult>((done) =>
      engine.scan({ from: Uint8Array.of(0), maxRows: 1, maxBytes: 1 }, done),
    )
  }

  /** RocksDB scans nothing while a table is damaged. Table repair writes, so it works on a copy. */
  async #repairCopy(scratch: string): Promise<void> {
    await this.close()
    this.isDamaged = true
    this.#copy = scratch
    await rm(scratch, { recursive: true, force: true })
    await cp(join(this.directory, 'rows'), join(scratch, 'rows'), { recursive: true, dereference: true })
    const engine = new RocksdbEngine(join(scratch, 'rows'), { keepsWorkingDirectory: true })
    this.#engine = engine
    // Fails again, and tells this engine which tables to repair.
    await this.#openAndProbe().catch(() => {})
    await new Promise((resolve) => engine.close(resolve))
    await toPromise<RepairReport>((done) => engine.repair(done))
    await this.#openAndProbe()
  }

  async #record(name: string): Promise<Uint8Array | undefined> {
    const key = systemKey(name)
    const [record] = await toPromise<readonly (Uint8Array | undefined)[]>((done) =>
      this.#engine.getMany([key], done),
    )
    const payload = record && openPayload(key, record)
    return payload === 'damaged' ? undefined : payload?.value
  }
}

function isCorruption(error: unknown): boolean {
  return error instanceof EngineError && error.kind === 'corrupt'
}
