/** The client in examples/python, with its packages in a folder of this run's own. */

import assert from 'node:assert/strict'
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startNodes } from './nodes.js'

const ROOT = join(import.meta.dirname, '..', '..', '..', '..', '..')
const EXAMPLE = join(ROOT, 'examples', 'python')
const PYTHON = process.platform === 'win32' ? 'python' : 'python3'

test('the client in Python', { timeout: 600_000 }, async (t) => {
  const packages = mkdtempSync(join(tmpdir(), 'rotunda-python-'))
  t.after(() => rmSync(packages, { recursive: true, force: true }))
  const install = [
    '-m',
    'pip',
    'install',
    '--quiet',
    '--target',
    packages,
    '-r',
    join(EXAMPLE, 'requirements.txt'),
  ]
  const installed: SpawnSyncReturns<string> = spawnSync(PYTHON, install, { encoding: 'utf8' })
  if (installed.status !== 0) {
    t.skip(`not run: ${installed.error?.message ?? installed.stderr}`)
    return
  }
  const { nodes } = await startNodes(t)
  const env = {
    ...process.env,
    PYTHONPATH: [EXAMPLE, packages].join(process.platform === 'win32' ? ';' : ':'),
    PYTHONDONTWRITEBYTECODE: '1',
    ROTUNDA_NODES: JSON.stringify(nodes.map(({ url, pid }) => ({ url, pid }))),
  }
  const run = async (...args: string[]): Promise<void> => {
    const child = spawn(PYTHON, args, { env, stdio: 'inherit' })
    assert.deepEqual(await once(child, 'close'), [0, null], args.join(' '))
  }
  await run(join(EXAMPLE, 'shopping.py'), nodes[0]!.url.replace('http', 'ws'))
  await run(join(ROOT, 'test', 'real', 'ecosystem', 'examples', 'client_test.py'), '--verbose')
})
