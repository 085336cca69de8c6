/** The examples in the help of the commands for keys, typed into a shell in a sensible order: each does what it says. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { KEY_COMMANDS } from '../../src/cli/command-table.js'
import { TestCluster } from './cluster.js'
import { cleanEnvironment, LAUNCHER } from './run.js'

const onPosix = process.platform === 'win32' ? test.skip : test.serial
const ORDER = ['put', 'touch', 'get', 'explain', 'list', 'export', 'import', 'delete', 'clear']

onPosix('all of them end with exit code 0', async (t) => {
  const { nodes, directory } = await TestCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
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
  t.regex(readFileSync(join(directory, 'carts.ndjson'), 'utf8'), /^\{"key":"alice","value":"milk, eggs"\}\n/)
  // Only a load is left out: it takes its time.
  t.deepEqual([...ORDER, 'bench'].sort(), KEY_COMMANDS.map(({ name }) => name).sort())
})
