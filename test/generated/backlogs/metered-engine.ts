/** Counts what the simulated engines of this process read, and gives them tables to scrub. */
import { isTreePage } from '../../../src/node/1-base/storage/format.js'
import type { Engine } from '../../../src/ports/engine.js'
import { SimEngine } from '../sim/engine.js'
import type { SimHost } from '../sim/host.js'

const TABLE_ROWS = 4
const STEP_MS = 100

/** By all nodes. */
export const read = { rows: 0, bytes: 0 }

function count(bytes: number): void {
  read.rows++
  read.bytes += bytes
}

const engine: Engine = SimEngine.prototype
const { getMany, scan } = engine
engine.getMany = function (keys, done) {
  getMany.call(this, keys, (error, values) => {
    // The pages of the hash trees are a fixed cost of each start, which would hide the growth of a small job.
    for (const [at, value] of values.entries()) if (!isTreePage(keys[at]!)) count(value?.length ?? 0)
    done(error, values)
  })
}
engine.scan = function (range, done) {
  scan.call(this, range, (error, result) => {
    for (const { value } of result.rows) count(value.length)
    done(error, result)
  })
}

export function rowSizes({ disk }: SimHost): number[] {
  return disk.keys().flatMap((name) => (name.startsWith('d') ? disk.get(name)!.length : []))
}

/** Divides the host's rows into tables. The result tells how many of them no scrub has read. */
export function giveTables(host: SimHost): () => number {
  const sizes = rowSizes(host)
  const unread = new Set(sizes.keys())
  const health = {
    bytes: sizes.reduce((sum, bytes) => sum + bytes, 0),
    lastTable: Math.ceil(sizes.length / TABLE_ROWS),
    isDamaged: false,
    hasSuspects: false,
    level0Tables: 0,
    backgroundErrors: 0,
    isFailing: false,
    stall: 'none',
  } as const
  engine.health = function () {
    return (this as unknown) === host.engine ? health : undefined
  }
  engine.scrub = (target, done) => {
    const { after } = target as { after: number }
    const process = host.process!
    const rows = [...sizes.entries()].slice(after * TABLE_ROWS, (after + 1) * TABLE_ROWS)
    for (const [at, bytes] of rows) {
      count(bytes)
      unread.delete(at)
    }
    const step = { bytes: rows.reduce((sum, [, bytes]) => sum + bytes, 0), finished: after + 1 }
    process.timeline.after(STEP_MS, 'scrub', () => process.enter('scrub', () => done(undefined, step)))
  }
  return () => unread.size
}
