/** Runs a benchmark in a process of its own, and judges what it has printed. */
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { EXIT_NOT_RUN, launch, stop } from './run.js'

const MAIN = fileURLToPath(new URL('../../main.js', import.meta.url))

export interface Verdict {
  /** Its lines `not run: …`, each once. */
  readonly notRun: readonly string[]
  /** False if this machine cannot run any of it. */
  readonly hasRun: boolean
  /** Completes a sentence that begins with the benchmark's name. Undefined if it has passed. */
  readonly fault: string | undefined
}

/** `log` gets its output. After `limitMs` it is stopped, and has failed. */
export async function runChild(name: string, args: readonly string[], log: string, limitMs?: number) {
  rmSync(log, { force: true })
  const child = launch(process.execPath, [MAIN, name, ...args], log)
  const limit = limitMs === undefined ? undefined : setTimeout(() => stop(child), limitMs)
  const [code, signal] = await once(child, 'exit')
  clearTimeout(limit)
  const output = readFileSync(log, 'utf8')
  return { output, ...verdictOf(code ?? signal, output) }
}

/** A benchmark passes if it exits with 0, prints a table, and each of its tables has a figure. */
export function verdictOf(exit: number | NodeJS.Signals, output: string): Verdict {
  const notRun = [...new Set(output.match(/^not run: .*/gm))]
  if (exit === EXIT_NOT_RUN && notRun.length > 0) return { notRun, hasRun: false, fault: undefined }
  return { notRun, hasRun: true, fault: exit === 0 ? faultOf(output) : `ended with ${exit}` }
}

function faultOf(output: string): string | undefined {
  const [, ...tables] = output.split(/^\|.*\n\|[-:| ]+\n/m)
  // The first cell names the row.
  const hasFigure = (rows: string) => /^\|.*\| \**-?\d/m.test(rows)
  if (tables.length === 0 || !tables.every(hasFigure)) return 'reported no figures'
  return /^\|.*(NaN|Infinity|∞)/m.test(output) ? 'reported a figure that is no number' : undefined
}
