/** Measures the progress of a rebalance, and formats it for `rotunda status` and progress bars. */
import type { MoveJson } from '../../common/status/cluster-json.js'
import { bytesText, count, duration } from '../amounts.js'
import { diskTrouble } from '../load/resources.js'
import { processesByHost } from '../members.js'
import type { Survey } from '../survey.js'

/** The rate is averaged over this window, once the samples span `MIN_WINDOW_MS`. */
const WINDOW_MS = 10_000
const MIN_WINDOW_MS = 1_000

export interface TransferProgress {
  readonly bytes: number
  readonly of: number
  /** The recent rate; 0 if stalled or not known yet. */
  readonly perSecond: number
  readonly leftSeconds: number | undefined
}

/** One member's byte counts, if it has told of a move. */
export type MovedBytes = Pick<MoveJson, 'bytesMoving' | 'bytesArrived'> | null | undefined

/** Undefined: no member can tell. A joining node does not know the size of its share, so another member's estimate is used. */
export function bytesToArrive(own: MovedBytes, others: readonly MovedBytes[]): number | undefined {
  const moves = [own, ...others]
  const total = moves.find((move) => move?.bytesMoving != null)?.bytesMoving
  if (own == null || total == null) return undefined
  return Math.max(0, total - moves.reduce((sum, move) => sum + (move?.bytesArrived ?? 0), 0))
}

export class TransferMeter {
  /** The highest estimate so far. */
  #total = 0
  #looks: { readonly atMs: number; readonly awaited: number }[] = []

  look(nowMs: number, awaited: number | undefined): void {
    if (awaited === undefined) return
    this.#total = Math.max(this.#total, awaited)
    this.#looks.push({ atMs: nowMs, awaited })
    while (nowMs - this.#looks[0]!.atMs > WINDOW_MS) this.#looks.shift()
  }

  /** Undefined before the first sample. */
  get arrived(): TransferProgress | undefined {
    const [first, last] = [this.#looks[0], this.#looks.at(-1)]
    if (first === undefined || last === undefined) return undefined
    const passedMs = last.atMs - first.atMs
    const perSecond =
      passedMs < MIN_WINDOW_MS ? 0 : Math.max(0, ((first.awaited - last.awaited) * 1_000) / passedMs)
    const leftSeconds = perSecond > 0 ? last.awaited / perSecond : undefined
    return { bytes: this.#total - last.awaited, of: this.#total, perSecond, leftSeconds }
  }
}

/** Blocking members that are listed by name. The rest are counted. */
const NAMED = 3

/** The remaining bytes if all members were asked, otherwise the total. */
function size({ bytesMoving }: MoveJson, arrived: TransferProgress | undefined): string {
  const bytes = arrived === undefined ? bytesMoving : arrived.of - arrived.bytes
  return bytes == null ? '' : `, about ${bytesText(bytes)}`
}

function rateText(
  { perSecond, leftSeconds, stalled }: MoveJson,
  arrived: TransferProgress | undefined,
): string {
  if (stalled != null) return `; the move stands still: ${stalled}`
  if (arrived?.leftSeconds !== undefined)
    return `; ${bytesText(arrived.perSecond)} a second, some ${duration(arrived.leftSeconds)} left`
  if (perSecond === null) return ''
  if (leftSeconds === null) return '; time left unknown'
  return `; ${perSecond.toFixed(1)} a second, some ${duration(leftSeconds)} left`
}

/** Describes the progress, and what to do if it is blocked. */
export function moveLines(move: MoveJson, arrived?: TransferProgress): string[] {
  const { partitions, left } = move
  const head = `${left} of ${count(partitions, 'partition')} still moving to other owners`
  return [`${head}${size(move, arrived)}${rateText(move, arrived)}`, ...blockerLines(move)]
}

/** One line for each down member that blocks the rebalance. */
function blockerLines({ waitsFor }: MoveJson): string[] {
  const away = waitsFor.filter(({ isThere }) => !isThere)
  const lines = away.slice(0, NAMED).map(({ name, task, partitions }) => {
    const what = `${count(partitions, 'partition')} wait${partitions === 1 ? 's' : ''} for ${name}, which cannot be reached`
    // Only the doctor sees enough of the cluster to speak of a removal.
    return `${what}${task === 'receive' ? '' : ' and has to transfer them'}: start it, or ask "rotunda doctor"`
  })
  return away.length > NAMED ? [...lines, `… and for ${away.length - NAMED} more`] : lines
}

/** The members whose disks take no rows. They answer probes, so `waitsFor` takes them to be at work. */
export function blockingDisks({ members }: Survey): readonly { name: string; trouble: string }[] {
  return processesByHost(members).flatMap((host) => {
    const [trouble] = host.flatMap(({ report }) => (report && diskTrouble(report.condition.storage)) ?? [])
    return trouble === undefined ? [] : { name: host[0].name, trouble }
  })
}

/** One line for each such disk. */
export function diskLines(survey: Survey): string[] {
  return blockingDisks(survey).map(
    ({ name, trouble }) =>
      `the disk of ${name} ${trouble}: transfers that need it wait; ask "rotunda doctor"`,
  )
}

/** Uses bytes if they are known. Stays below 1, because the rebalance ends only when no partition moves. */
export function shareMoved({ partitions, left }: MoveJson, arrived: TransferProgress | undefined): number {
  const ofPartitions = partitions === 0 ? 0 : (partitions - left) / partitions
  const ofBytes = arrived === undefined || arrived.of === 0 ? 0 : arrived.bytes / arrived.of
  return Math.min(0.99, Math.max(ofPartitions, ofBytes))
}

export function barText(move: MoveJson, arrived: TransferProgress | undefined): string {
  const { partitions, left, waitsFor } = move
  const head = `${partitions - left} of ${partitions} partitions`
  const away = [...new Set(waitsFor.filter(({ isThere }) => !isThere).map(({ name }) => name))]
  const isKnown = arrived !== undefined && arrived.of > 0
  const bytes = isKnown ? `, ${shorter(bytesText(arrived.bytes), bytesText(arrived.of))}` : ''
  if (move.stalled != null) return `${head}; stands still: ${move.stalled}`
  if (away.length === 0) return `${head}${bytes}, ${isKnown ? pace(arrived) : pacePartitions(move)}`
  const more =
    away.length === 1 ? ', which is unreachable' : ` and ${away.length - 1} more, which are unreachable`
  return `${head}${bytes}; waits for ${away[0]}${more}`
}

/** `1.2 of 3.4 MB`, where both have the same unit. */
function shorter(part: string, whole: string): string {
  const [number, unit] = part.split(' ')
  return whole.endsWith(` ${unit}`) ? `${number} of ${whole}` : `${part} of ${whole}`
}

function pace({ bytes, of, perSecond, leftSeconds }: TransferProgress): string {
  if (bytes >= 0.99 * of) return 'the last cutovers are being acknowledged'
  if (leftSeconds === undefined) return 'time left unknown'
  return `${bytesText(perSecond)}/s, ${duration(leftSeconds)} left`
}

function pacePartitions({ perSecond, leftSeconds }: MoveJson): string {
  if (perSecond === null || leftSeconds === null) return 'time left unknown'
  return `${perSecond.toFixed(1)} a second, ${duration(leftSeconds)} left`
}
