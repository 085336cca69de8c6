/** A folder outside the checkout in which `rotunda` and `rotunda-client` are installed, and programs that run there. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { ExecutionContext } from 'ava'
import { ROOT } from '../../../house/repository.js'

const { stageClient } = await import(pathToFileURL(join(ROOT, 'native/packaging/client.mjs')).href)

/** Makes the folder with these files in it, and removes it after the test. It blocks, so call it before nodes start in this process. */
export function application(t: ExecutionContext, files: Readonly<Record<string, string>> = {}): string {
  // Not `scratchFolder`: it loads ava, and programs that run without ava import this file.
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-test-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(ROOT, join(folder, 'node_modules', 'rotunda'), 'junction')
  stageClient(join(folder, 'node_modules', 'rotunda-client'))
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

/** The same node by an address that the client does not know for loopback, so that it masks its frames. */
export function withMaskedFrames(url: string): string {
  return url.replace('127.0.0.1', '[::ffff:127.0.0.1]')
}

/** Compiles only if the package's types are found, and are not `any`. */
export const TYPED_PROGRAM = `import { startNode } from 'rotunda'
import { type Bucket, connect, perField, union } from 'rotunda/client'
import { KeyvRotunda } from 'rotunda/keyv'
import { startTestCluster } from 'rotunda/testing'

type Profile = { readonly tags: readonly string[] }

export async function main(): Promise<Bucket<Profile>> {
  const cluster = await startTestCluster()
  // @ts-expect-error
  cluster.pause('n10')
  // @ts-expect-error
  await connect(7400)
  new KeyvRotunda(await startNode({ name: 'a' }))
  return cluster.bucket<Profile>('profiles', { merge: perField({ tags: union }) })
}
`
