import { execFileSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { toPromise } from '../../../src/io/engines/gate.js'
import { LmdbEngine } from '../../../src/io/engines/lmdb.js'
import type { Engine, ScanResult } from '../../../src/ports/engine.js'
import { median } from '../../support/measure/statistics.js'
import { anonymousBytes, type Data, filesOf, keyOf, putAll, Subject } from './subject.js'

export interface Figures {
  readonly openMs: number | null
  readonly coldGetUs: number | null
  readonly firstPageMs: number
  readonly listed: number
  readonly getUs: number
  readonly putAloneMs: number
  readonly putsTogether: number
  readonly memoryBytes: number
  readonly diskBytes: number | null
}

const MiB = 1024 * 1024
const TOGETHER = 32
const PUTS = 300
const GETS = 5_000
const COLD_GETS = 500
const LISTED = 100_000
const NOTHING = new Uint8Array(0)
const SERVER_FLAGS = ['--innodb-buffer-pool-size=128M']

/** Opens the filled database with a cold cache, and measures it. The memory engine is filled here. */
export async function measure(data: Data): Promise<Figures> {
  const keeps = data.name !== 'memory'
  const before = anonymousBytes(process.pid)
  if (keeps) forget(filesOf(data))
  const subject = await Subject.launch(data, { serverFlags: SERVER_FLAGS, durable: true })
  const { engine } = subject
  const openMs = await timed(() => toPromise<void>((done) => engine.open(done)))
  const diskBytes = keeps ? bytesOnDisk(subject, data) / data.keys : null
  if (!keeps) await putAll(subject, data)

  const randomKey = (turn: number) => (Math.imul(turn + 1, 1_540_483_477) >>> 0) % data.keys
  const get = (turn: number) => toPromise((done) => engine.getMany([keyOf(randomKey(turn))], done))
  const coldGetMs = await medianMs(COLD_GETS, (turn) => get(turn + GETS))
  const firstPageMs = await timed(() => page(engine, NOTHING))
  // An untimed pass warms the cache.
  for (let turn = 0; turn < GETS; turn++) await get(turn)
  await listing(engine)
  const listed = await listing(engine)
  const getMs = await medianMs(GETS, get)
  const putAloneMs = await medianMs(PUTS, (turn) => subject.write([randomKey(turn)], true))
  const putsMs = await timed(async () => {
    for (let turn = 0; turn < PUTS; turn++)
      await subject.write(
        Array.from({ length: TOGETHER }, (_, one) => randomKey(turn * TOGETHER + one)),
        true,
      )
  })
  const memoryBytes = subject.memoryBytes - before
  await subject.end()
  return {
    openMs: keeps ? openMs : null,
    coldGetUs: keeps ? 1000 * coldGetMs : null,
    firstPageMs,
    listed,
    getUs: 1000 * getMs,
    putAloneMs,
    putsTogether: (PUTS * TOGETHER * 1000) / putsMs,
    memoryBytes,
    diskBytes,
  }
}

/** Rows per second. */
async function listing(engine: Engine): Promise<number> {
  const startMs = performance.now()
  let rows = 0
  for (let from: Uint8Array = NOTHING, done = false; !done && rows < LISTED;) {
    const found = await page(engine, from)
    rows += found.rows.length
    from = Buffer.concat([found.rows.at(-1)!.key, Buffer.of(0)])
    done = found.done
  }
  return (rows * 1000) / (performance.now() - startMs)
}

function page(engine: Engine, from: Uint8Array): Promise<ScanResult> {
  return toPromise((done) => engine.scan({ from, maxRows: 4096, maxBytes: 4 * MiB }, done))
}

async function timed(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await call()
  return performance.now() - startMs
}

async function medianMs(turns: number, call: (turn: number) => Promise<unknown>): Promise<number> {
  const took: number[] = []
  for (let turn = 0; turn < turns; turn++) took.push(await timed(() => call(turn)))
  return median(took)
}

/** Excludes the free pages that a large commit leaves in LMDB's file. */
function bytesOnDisk({ engine }: Subject, data: Data): number {
  const path = data.name === 'mysql' ? join(filesOf(data), 'rotunda') : filesOf(data)
  const sizes = filesBelow(path).map((file) => 512 * statSync(file).blocks)
  const freeBytes = engine instanceof LmdbEngine ? engine.freeBytesInside : 0
  return sizes.reduce((sum, size) => sum + size, -freeBytes)
}

/** Evicts the files from the page cache. */
function forget(path: string): void {
  for (const file of filesBelow(path))
    execFileSync('dd', [`of=${file}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0'], {
      stdio: 'ignore',
    })
}

function filesBelow(path: string): string[] {
  return readdirSync(path, { recursive: true })
    .map((each) => join(path, String(each)))
    .filter((each) => statSync(each).isFile())
}
