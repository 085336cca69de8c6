/** `rotunda backup --data`: each engine, several processes, damage, and directories that are none. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { Manifest } from '../../../../src/backup/files/manifest.js'
import { COMMANDS } from '../../../../src/cli/command-table.js'
import { resolve } from '../../../../src/cli/resolve.js'
import { startNode } from '../../../../src/index.js'
import { startTestCluster } from '../../../../src/testing/index.js'
import { rotunda } from '../../../support/processes/run.js'
import { scratchFolder } from '../../../support/scratch.js'

const root = scratchFolder()
const secretFile = join(root, 'secret')
writeFileSync(secretFile, 'a key of more than twenty-four bytes', { mode: 0o600 })

/** Runs a node on `data` that writes the keys from `first` up to `end`. */
async function fill(data: string, engine: 'rocksdb' | 'lmdb' | 'log', first: number, end: number) {
  const node = await startNode({
    name: 'a',
    data,
    engine,
    secretFile,
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  for (let key = first; key < end; key++)
    await node.bucket('b').set(
      `${key}`,
      Array.from({ length: 40 }, (_, at) => Math.sin(key * 40 + at)),
    )
  await node.stop()
}

async function backup(data: string, env = {}) {
  const { code, stdout, stderr } = await rotunda(['backup', '--json', '--data', data, `${data}.out`], { env })
  return { code, stderr, rows: stdout.length === 0 ? 0 : (JSON.parse(`${stdout}`) as Manifest).rows }
}

test('the databases of all processes are merged, whatever their engines', async (t) => {
  const data = join(root, 'cores')
  await fill(data, 'rocksdb', 0, 20)
  await fill(join(data, 'core-2'), 'lmdb', 10, 30)
  await fill(join(data, 'core-3'), 'log', 25, 40)
  t.deepEqual(await backup(data), { code: 0, stderr: '', rows: 40 })
  t.regex((await backup(data)).stderr, /is not empty/)
})

test('a damaged table gives its sound rows, and the directory is not changed', async (t) => {
  const data = join(root, 'damaged')
  await fill(data, 'rocksdb', 0, 100)
  // A start makes a table of the log.
  await fill(data, 'rocksdb', 0, 0)
  const files = () => readdirSync(join(data, 'rows')).map((name) => join(data, 'rows', name))
  const table = files().find((path) => path.endsWith('.sst'))!
  writeFileSync(table, readFileSync(table).fill(7, 20_000, 20_010))
  const contents = () => files().map((path) => [path, readFileSync(path, 'base64')])
  const before = contents()
  const { code, stderr, rows } = await backup(data)
  t.is(code, 1)
  t.regex(stderr, /is damaged: the backup holds what could be read/)
  t.true(rows > 80 && rows < 100, `${rows} rows`)
  t.deepEqual(contents(), before)
})

test('a directory without a database is refused', async (t) => {
  for (const data of [root, join(root, 'absent'), secretFile]) t.like(await backup(data), { code: 2 })
})

test("a node's environment and configuration file do not turn a backup into one of its directory", (t) => {
  const command = COMMANDS.find(({ name }) => name === 'backup')!
  const from = { env: { ROTUNDA_DATA: '/data' }, readBytes: () => Buffer.from('{"data":"/data"}') }
  t.is(
    resolve(command, ['out', '--config', 'c', '--url', 'http://127.0.0.1:1'], from).settings.data,
    undefined,
  )
})

test('commands that read only files do not warn of a cluster that is down', async (t) => {
  await using stopped = await startTestCluster({ sites: { home: 2 } })
  for (const name of ['n1', 'n2'] as const) await stopped.stop(name)
  const [data, env] = [join(root, 'offline'), { ROTUNDA_URL: stopped.urls.join() }]
  await fill(data, 'log', 0, 2)
  t.deepEqual(await backup(data, env), { code: 0, stderr: '', rows: 2 })
  const { code, stderr } = await rotunda(['export', 'b', '--from', `${data}.out`], { env })
  t.deepEqual([code, stderr.includes('warning')], [0, false])
})
