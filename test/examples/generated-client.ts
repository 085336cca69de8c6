/** A client that openapi-python-client generates from a node's /openapi.json, with its packages in a folder of this run's own. */

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { startNode } from '../../src/index.js'
import { ROUTES } from '../../src/server/http/routes/index.js'
import { ROOT } from '../house/repository.js'

const GENERATOR = 'openapi-python-client==0.29.1'
const TESTS = join(ROOT, 'test', 'examples', 'generated_client_test.py')
const PYTHON = process.platform === 'win32' ? 'python' : 'python3'

test('a generated client in Python', { timeout: 300_000 }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-generated-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const install = ['-m', 'pip', 'install', '--quiet', '--no-compile', '--target', folder, GENERATOR]
  const installed = spawnSync(PYTHON, install, { encoding: 'utf8' })
  assert.equal(installed.status, 0, installed.error?.message ?? installed.stderr)
  const node = await startNode({
    name: 'a',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.after(() => node.stop())
  const env = { ...process.env, PYTHONPATH: folder, PYTHONDONTWRITEBYTECODE: '1', ROTUNDA_URL: node.url }
  const run = async (...args: string[]): Promise<void> => {
    const child = spawn(PYTHON, args, { cwd: folder, env, stdio: 'inherit' })
    assert.deepEqual(await once(child, 'close'), [0, null], args.join(' '))
  }
  // The hooks only format the code.
  writeFileSync(join(folder, 'config.json'), '{"post_hooks":[]}')
  const options = ['--config', 'config.json', '--meta', 'none', '--output-path', 'generated']
  await run('-m', 'openapi_python_client', 'generate', '--url', `${node.url}/openapi.json`, ...options)
  // The generator leaves out what it cannot read, and only warns.
  const modules = readdirSync(join(folder, 'generated', 'api', 'default'))
  assert.equal(modules.filter((name) => name !== '__init__.py').length, ROUTES.length)
  await run(TESTS, '--verbose')

  const sample = /```python\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs', 'http.md'), 'utf8'))![1]!
  const program = sample.replaceAll('rotunda_client', 'generated').replace('http://127.0.0.1:7400', node.url)
  await run('-c', `${program}assert answer.content == b"milk"`)
})
