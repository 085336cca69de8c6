/** The examples in the help of the commands for keys, typed into a shell in a sensible order: each does what it says. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { KEY_COMMANDS } from '../../../../src/cli/command-table.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { cleanEnvironment, LAUNCHER } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const onPosix = process.platform === 'win32' ? test.skip : test.serial
const ORDER = ['put', 'change', 'touch', 'get', 'explain', 'list', 'export', 'import', 'delete', 'clear']

onPosix('all of them end with exit code 0', async (t) => {
  const { nodes, directory } = await ProcessCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
  const bin = join(directory, 'bin')
  mkdirSync(bin)
  writeFileSync(join(bin, 'rotunda'), `#!/bin/sh\nexec "${process.execPath}" "${LAUNCHER}" "$@"\n`, {
    mode: 0o755,
  })
  const env = cleanEnvironment({ PATH: `${bin}:${process.env.PATH}`, ROTUNDA_URL: nodes[0]!.url })
  for (const name of ORDER)
    for (const example of KEY_COMMANDS.find((each) => each.name === name)!.examples) {
      const { status, stderr } = spawnSync('sh', ['-c', example], { cwd: directory, env, encoding: 'utf8' })
      t.is(status, 0, `${example}: ${stderr}`)
    }
  t.regex(
    readFileSync(join(directory, 'carts.ndjson'), 'utf8'),
    /^\{"key":"alice","value":"milk, eggs","expiresAt":null\}\n/,
  )
  // A watch ends at Ctrl-C, once it has shown something.
  for (const example of KEY_COMMANDS.find(({ name }) => name === 'watch')!.examples) {
    const watching = spawn('sh', ['-c', `exec ${example}`], { cwd: directory, env })
    t.teardown(() => watching.kill('SIGKILL'))
    let shown = ''
    watching.stdout.on('data', (chunk) => (shown += chunk))
    await until(`${example} shows a key`, async () => {
      for (const key of ['alice', 'guest-1'])
        await fetchWrite(`${nodes[0]!.url}/v1/kv/carts/${key}?replace=true`, { method: 'PUT', body: 'tea' })
      return /alice|guest-1/.test(shown)
    })
    watching.kill('SIGINT')
    t.deepEqual(await once(watching, 'exit'), [0, null], example)
  }
  // Only a load is left out: it takes its time.
  t.deepEqual([...ORDER, 'watch', 'bench'].sort(), KEY_COMMANDS.map(({ name }) => name).sort())
})
