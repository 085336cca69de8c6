/** A folder outside the checkout in which `rotunda` is installed, and programs that run there. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ExecutionContext } from 'ava'
import { ROOT } from '../house/repository.js'

/** Makes the folder with these files in it, and removes it after the test. */
export function application(t: ExecutionContext, files: Readonly<Record<string, string>> = {}): string {
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-application-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(ROOT, join(folder, 'node_modules', 'rotunda'), 'junction')
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return folder
}

/** Runs Node to its end. `ending` is the exit code or the signal, `output` what it wrote to both streams. */
export function runNode(cwd: string, ...args: string[]): Promise<{ ending: unknown; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd, timeout: 100_000 }, (error, stdout, stderr) =>
      resolve({ ending: error?.signal ?? error?.code ?? 0, output: stdout + stderr }),
    )
  })
}
