/**
 * The runs for figures 4 and 5: one day for each disk and durability. Each takes some minutes and can run alone. The
 * results are kept in docs/internals/paper/days.ndjson, the source of the tables and pictures.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { Missing } from '../../support/harness/run.js'
import type { Day, Hour, Latencies } from './day.js'
import { dayWith } from './measured.js'

/** The delay added to each sync, in ms. `busy` models two accesses to a 7,200 rpm disk: another process's and our own. */
export const DISKS = { busy: 25, here: 0 } as const
export const DURABILITIES = ['fsync', 'buffered', 'memory'] as const

export type Disk = keyof typeof DISKS
export type Durability = (typeof DURABILITIES)[number]

interface LatencyFigures {
  readonly count: number
  readonly meanMs: number
  readonly tailMs: number
}

export interface HourFigures {
  readonly reads: LatencyFigures
  readonly writes: LatencyFigures
}

export interface DayFigures {
  readonly hours: readonly HourFigures[]
  readonly peak: HourFigures
  /** The number of reads for each number of versions found. */
  readonly versions: readonly (readonly [versions: number, reads: number])[]
}

export type Days = Readonly<Record<Disk, Readonly<Record<Durability, DayFigures>>>>

export interface DayName {
  readonly disk: Disk
  readonly durability: Durability
}

/** By command-line name, such as `busy-fsync`. */
export const DAYS: ReadonlyMap<string, DayName> = new Map(
  (Object.keys(DISKS) as Disk[]).flatMap((disk) =>
    DURABILITIES.map((durability) => [`${disk}-${durability}`, { disk, durability }] as const),
  ),
)

type KeptDay = DayName & DayFigures

/** Runs a day and saves its results as a line of the file. Returns all days if none is missing. */
export async function live({ disk, durability }: DayName, file: URL): Promise<Days | undefined> {
  if (DISKS[disk] > 0 && spawnSync('strace', ['true']).status !== 0)
    throw new Missing('a busy disk is made with strace, which does not run here: install it (Linux)')
  const day = await dayWith(durability, DISKS[disk])
  if (day.failed > 0) throw new Error(`${day.failed} visits failed: this machine is too busy to measure.`)
  const others = keptIn(file).filter((kept) => kept.disk !== disk || kept.durability !== durability)
  const all = [...others, { disk, durability, ...figuresOf(day) }]
  writeFileSync(file, all.map((kept) => `${JSON.stringify(kept)}\n`).join(''))
  return daysIn(file)
}

function keptIn(file: URL): KeptDay[] {
  if (!existsSync(file)) return []
  return readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))
}

/** Undefined while some are missing. */
export function daysIn(file: URL): Days | undefined {
  const all = keptIn(file)
  if (all.length < DAYS.size) return undefined
  const on = (disk: Disk) =>
    Object.fromEntries(all.filter((day) => day.disk === disk).map((day) => [day.durability, day]))
  return { busy: on('busy'), here: on('here') } as unknown as Days
}

function figuresOf({ hours, peak, versions }: Day): DayFigures {
  return {
    hours: hours.map(hourFigures),
    peak: hourFigures(peak),
    versions: [...versions].sort(([one], [other]) => one - other),
  }
}

function hourFigures({ reads, writes }: Hour): HourFigures {
  return { reads: latencyFigures(reads), writes: latencyFigures(writes) }
}

function latencyFigures({ count, meanMs, tailMs }: Latencies): LatencyFigures {
  return { count, meanMs: Math.round(meanMs * 100) / 100, tailMs: Math.round(tailMs * 100) / 100 }
}
