/** An example, started by the command that its README gives. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { cleanEnvironment } from '../../../support/processes/run.js'

export const ROOT = join(import.meta.dirname, '..', '..', '..', '..', '..')
const COMMAND = /^npm ci && ([^#\n]+)/m

/** Resolves with a growing list of output lines once the output matches `ready`. Sends Ctrl-C when the test ends. */
export async function started(
  t: TestContext,
  example: string,
  env: Readonly<Record<string, string>>,
  ready: RegExp,
): Promise<readonly string[]> {
  const command = COMMAND.exec(readFileSync(join(ROOT, 'examples', example, 'README.md'), 'utf8'))?.[1]
  assert.ok(command, `the README of ${example} gives its command`)
  // A separate process group can be signalled as a terminal would do it.
  const child = spawn(command, {
    shell: true,
    cwd: ROOT,
    // An example may install packages, from a registry with its own CA.
    env: {
      ...cleanEnvironment(env),
      NODE_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
      npm_config_audit: 'false',
    },
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  })
  const closed = once(child, 'close')
  t.after(async () => {
    if (child.exitCode === null) process.kill(-child.pid!, 'SIGINT')
    await closed
  })
  const lines: string[] = []
  await new Promise<void>((resolve, reject) => {
    createInterface({ input: child.stdout }).on('line', (line) => {
      lines.push(line)
      if (ready.test(line)) resolve()
    })
    closed.then(() => reject(new Error(`${example} ended before it was ready:\n${lines.join('\n')}`)))
  })
  return lines
}
