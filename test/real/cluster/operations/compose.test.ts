/**
 * Plays compose.yaml and its steps in the manual on real nodes, without Docker. Settings and the health check come from
 * the file; only addresses and mounts are exchanged. `npm run part -- platforms containers` runs real containers.
 */
import { exec } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import { parse } from 'yaml'
import { ROOT } from '../../../house/repository.js'
import { needing } from '../../../support/needing.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { cleanEnvironment, rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const FILE = read('examples/deployment/compose.yaml')
const PAGE = read('docs/operate/containers.md')
const withShell = needing('sh', process.platform !== 'win32')

/** `docker compose up --wait` with one service, and then the manual's `token create` in it. Returns that string. */
async function play(t: ExecutionContext, tls: string): Promise<string> {
  const { nodes, directory } = await ProcessCluster.prepare(t, { nodes: 1 })
  const { setup } = nodes[0]!
  const shell = (script: string, env = {}) =>
    promisify(exec)(script, { cwd: directory, env: cleanEnvironment(env) })
  await shell(/^\[ -e ca\.key .*\n.*/m.exec(PAGE)![0])
  const here = (text: string) =>
    text
      .replaceAll('/run/secrets/rotunda', '/run/secrets/secret')
      .replaceAll('/run/secrets', directory)
      .replace(/\b[abc]:(?=7[45]00)/g, '127.0.0.1:')
      .replace(/:740\d/g, `:${setup.port}`)
      .replaceAll(':7500', `:${setup.peerPort}`)
  const { a, b } = parse(here(FILE).replace(/\$\{ROTUNDA_TLS\?.*\}/, `'${tls}'`), { merge: true }).services
  t.deepEqual([a.secrets, b.environment.ROTUNDA_TLS], [['rotunda', 'ca.pem', 'ca.key'], tls])
  const env = { ...a.environment, ROTUNDA_JOIN: '' }
  // The image gives the first flag. The second spares the other two nodes.
  const node = new TestNode({ ...setup, flags: ['--require-auth', '--new-cluster'], env })
  t.teardown(() => node.kill())
  node.launch()
  const isHealthy = () => shell(a.healthcheck.test, env).then(Boolean, () => false)
  await until('the health check passes', isHealthy, 60_000)
  const command = here(/rotunda (token create .*\n.*) > root\.url/.exec(PAGE)![1]!)
  const args = (tls ? command : command.replace(/--connect-to \S+/, '')).split(/[\s\\]+/).filter(Boolean)
  const string = (await rotunda(args, { env })).stdout.toString()
  t.like(await rotunda(['put', 'carts', 'alice', 'milk'], { env: { ROTUNDA_URL: string } }), { code: 0 })
  return string
}

withShell('a new Compose cluster has TLS, and its health check and connection string work', async (t) => {
  const [, tls] = /^echo ROTUNDA_TLS=(\w+) >> \.env$/m.exec(PAGE)!
  t.regex(await play(t, tls!), /^rotunda:\/\/localhost:\d+\/ca=/)
})

withShell('a Compose cluster without TLS needs that choice, and then works as before', async (t) => {
  // Compose refuses a file whose `${NAME?message}` is not set.
  t.regex(FILE, /^ {2}ROTUNDA_TLS: \$\{ROTUNDA_TLS\?/m)
  t.regex(await play(t, ''), /^rotunda\+http:\/\//)
})
