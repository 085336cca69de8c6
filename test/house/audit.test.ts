import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { ROOT } from './repository.js'

/** Runs `.ci/audit.mjs packages` against a mock registry that always gives this answer. */
async function audited(answer: (response: ServerResponse) => void) {
  const registry = createServer((request, response) => {
    request.resume()
    if (request.method === 'POST') answer(response)
    else response.writeHead(404).end()
  }).listen(0, '127.0.0.1')
  await once(registry, 'listening')
  const { port } = registry.address() as AddressInfo
  const env = { ...process.env, npm_config_registry: `http://127.0.0.1:${port}/` }
  const child = spawn(process.execPath, [path.join(ROOT, '.ci', 'audit.mjs'), 'packages'], { env })
  let out = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (out += text))
  const [code] = await once(child, 'close')
  registry.close()
  registry.closeAllConnections()
  return { code, out }
}

const json = (value: unknown) => (response: ServerResponse) =>
  response.writeHead(200, { 'content-type': 'application/json' }).end(JSON.stringify(value))

const flawIn = (name: string) => ({
  [name]: [
    { id: 1, url: 'https://example.org/1', title: 'a flaw', severity: 'high', vulnerable_versions: '>=0' },
  ],
})

test('a registry that knows of no flaw lets the audit pass', async (t) => {
  const { code, out } = await audited(json({}))
  t.is(code, 0, out)
  t.notRegex(out, /not run/)
})

test('a flaw in a package that is shipped fails it', async (t) => {
  const { code, out } = await audited(json(flawIn('ws')))
  t.is(code, 1, out)
  t.regex(out, /a flaw/)
})

test('a registry that does not answer audits is neither good nor bad news', async (t) => {
  const { code, out } = await audited((response) => response.writeHead(405).end())
  t.is(code, 77, out)
  t.regex(out, /^not run: /m)
})
