/** Builds and runs the checker in porcupine/. */
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ROOT } from '../releases/table.js'
import type { Call } from './calls.js'

const run = promisify(execFile)
const SOURCE = join(ROOT, 'test', 'real', 'linearizability', 'porcupine')
const PROGRAM = join(ROOT, 'target', process.platform === 'win32' ? 'porcupine.exe' : 'porcupine')
const GO = { cwd: SOURCE, env: { ...process.env, CGO_ENABLED: '0' } }

export interface Verdict {
  readonly keys: number
  readonly illegal: readonly string[]
  /** The search ran out of time. */
  readonly undecided: readonly string[]
}

/** Fetches Porcupine. Returns why the checker cannot be built here, if that is so. */
export async function fetchPorcupine(): Promise<string | undefined> {
  try {
    await run('go', ['mod', 'download'], GO)
    return undefined
  } catch (error) {
    const { code, stderr } = error as NodeJS.ErrnoException & { stderr: string }
    // A wrong checksum is no lack of means.
    if (code !== 'ENOENT' && stderr.includes('checksum mismatch')) throw error
    return code === 'ENOENT' ? 'Go is not on the PATH' : `Porcupine cannot be fetched: ${stderr.trim()}`
  }
}

export async function buildChecker(): Promise<void> {
  await run('go', ['build', '-buildvcs=false', '-o', PROGRAM, '.'], GO)
}

/** Writes the calls to `name`.jsonl in `directory`, and beside it a picture of each illegal key. */
export async function judge(calls: readonly Call[], directory: string, name: string): Promise<Verdict> {
  const file = join(directory, `${name}.jsonl`)
  writeFileSync(file, calls.map((call) => `${JSON.stringify(call)}\n`).join(''))
  return JSON.parse((await run(PROGRAM, [file, directory])).stdout)
}
