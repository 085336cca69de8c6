/** The progress bar of backup and restore, shown if standard error is a terminal. */
import { SingleBar } from 'cli-progress'
import type { Output, Progress } from '../../../backup/output.js'
import { printError } from '../../terminal.js'

export class ProgressBar implements Progress {
  readonly #bar: SingleBar
  readonly #logging: NodeJS.Timeout | undefined
  #steps = 0
  #rows = 0
  #bytes = 0

  /** With `logEveryMs` it writes a line at that interval where there is no terminal. */
  constructor(title: string, total: number, logEveryMs?: number) {
    const format = `${title} [{bar}] {percentage} %, {rows} keys, {size}, {eta_formatted} left`
    this.#bar = new SingleBar({ format, stream: process.stderr, hideCursor: true, clearOnComplete: true })
    this.#bar.start(total, 0, this.#shown)
    if (logEveryMs === undefined || process.stderr.isTTY) return
    const log = () =>
      printError(`${title}: ${Math.floor((100 * this.#steps) / total)} %, ${keysOf(this.#rows)}`)
    this.#logging = setInterval(log, logEveryMs)
  }

  read(rows: number, bytes: number): void {
    this.#rows += rows
    this.#bytes += bytes
    this.#bar.update(this.#shown)
  }

  step(): void {
    this.#steps++
    this.#bar.increment(1, this.#shown)
  }

  stop(): void {
    clearInterval(this.#logging)
    this.#bar.stop()
  }

  get #shown(): { rows: string; size: string } {
    return { rows: count(this.#rows), size: size(this.#bytes) }
  }
}

export const TERMINAL: Output = {
  warn: printError,
  progress: (title, steps, logEveryMs) => new ProgressBar(title, steps, logEveryMs),
}

/** 1234567 as 1,234,567. */
export function count(number: number): string {
  return number.toLocaleString('en-US')
}

export function keysOf(number: number): string {
  return number === 1 ? '1 key' : `${count(number)} keys`
}

export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let unit = 0
  let amount = bytes
  while (amount >= 1024 && unit < units.length - 1) {
    amount /= 1024
    unit++
  }
  return `${unit === 0 ? amount : amount.toFixed(1)} ${units[unit]}`
}
