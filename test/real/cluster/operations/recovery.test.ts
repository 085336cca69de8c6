/** Recoveries on real nodes, by the shipped commands alone: the unit's own line, the real rclone, the doctor's advice. */
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { ROOT } from '../../../house/repository.js'
import { variant } from '../../../support/full-run.js'
import { needing } from '../../../support/needing.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { cleanEnvironment, LAUNCHER, rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { scratchFolder } from '../../../support/scratch.js'

const DEPLOYMENT = join(ROOT, 'examples/deployment')
const FLAGS = ['--partitions', '8']
const WAIT_MS = 120_000

const hasRclone = process.platform !== 'win32' && spawnSync('rclone', ['version']).status === 0
const withRclone = needing('rclone', hasRclone, test.serial)

async function ask(node: TestNode, args: readonly string[], input = '') {
  const ended = await rotunda([...args, '--url', node.url], { input, timeoutMs: WAIT_MS })
  return { code: ended.code, said: `${ended.stdout}${ended.stderr}` }
}

function lines(prefix: string, count: number): string {
  return Array.from({ length: count }, (_, key) => `{"key":"${prefix}${key}","value":"v"}\n`).join('')
}

async function statesIn(series: string, ...flags: string[]): Promise<string[]> {
  const rows = (await rotunda(['backups', series, ...flags])).stdout.toString().trim().split('\n')
  return rows.slice(1).map((row) => row.split(/ {2,}/).at(-1)!)
}

/** The host of the backup job. Only the paths of the unit are exchanged, and its remote is a directory. */
function backupHost(t: ExecutionContext) {
  const root = scratchFolder(t)
  const [series, storage] = [join(root, 'disk'), join(root, 'storage')]
  mkdirSync(storage)
  writeFileSync(join(root, 'rotunda'), `#!/bin/sh\nexec '${process.execPath}' '${LAUNCHER}' "$@"\n`, {
    mode: 0o700,
  })
  writeFileSync(join(root, 'backup.token'), 'unused\n', { mode: 0o600 })
  const connect = (isUp: boolean) =>
    writeFileSync(join(root, 'rclone.conf'), isUp ? `[s3]\ntype = alias\nremote = ${storage}\n` : '')
  connect(true)
  const unit = readFileSync(join(DEPLOYMENT, 'rotunda-backup.service'), 'utf8')
    .replaceAll('/var/lib/rotunda-backups', series)
    .replaceAll('/etc/rotunda', root)
  const [, name, value] = /^#Environment=(\w+)=(.*)$/m.exec(unit)!
  const env = cleanEnvironment({
    [name!]: value!,
    PATH: [root, DEPLOYMENT, process.env.PATH].join(delimiter),
  })
  const job = (node: TestNode, keep = '7d') => {
    writeFileSync(join(root, 'config.json'), JSON.stringify({ url: node.url }))
    const [program, ...args] = /^#ExecStart=(.*)$/m.exec(unit)![1]!.replace('7d', keep).split(' ')
    return new Promise<{ code: unknown; said: string }>((resolve) =>
      execFile(program!, args, { env }, (error, out, err) =>
        resolve({ code: error?.code ?? 0, said: out + err }),
      ),
    )
  }
  const loseDisk = () => rmSync(series, { recursive: true })
  return { series, remote: join(storage, 'backups/rotunda'), job, connect, loseDisk }
}

withRclone(
  'all machines and the backup disk are lost, and a new cluster goes on from the off-site copy',
  async (t) => {
    t.timeout(3 * WAIT_MS)
    const { series, remote, job, loseDisk } = backupHost(t)
    const old = await ProcessCluster.start(t, { flags: FLAGS })
    const first = old.nodes[0]!
    t.is((await ask(first, ['import', 'carts', '-'], lines('early', 20))).code, 0)
    t.like(await job(first), { code: 0 })

    await old.nodes[2]!.kill()
    t.is((await ask(first, ['import', 'carts', '-'], lines('late', 5))).code, 0)
    t.is((await ask(first, ['delete', 'carts', 'early0'])).code, 0)
    const wanted = await ask(first, ['export', 'carts', '-'])
    t.is(wanted.said.match(/"key"/g)?.length, 24)
    const partial = await job(first, '7d --wait-for-members 5s')
    t.deepEqual([partial.code, /waiting for .*/.exec(partial.said)?.[0]], [1, 'waiting for n3'])
    t.deepEqual(await statesIn(remote), ['whole', 'without n3'])

    for (const node of old.nodes) await node.kill()
    loseDisk()
    const node = (await ProcessCluster.start(t, { nodes: 2, flags: FLAGS })).nodes[0]!
    // The timer fires before anybody has restored anything.
    const early = await job(node)
    t.is(early.code, 1)
    t.regex(early.said, /is of another cluster.*"rotunda restore \S+" first.*--adopt/)
    t.deepEqual(await statesIn(remote), ['whole', 'without n3'])
    t.regex((await ask(node, ['doctor'])).said, /A backup is overdue/)

    t.like(await ask(node, ['restore', series]), { code: 0 })
    t.deepEqual(await ask(node, ['export', 'carts', '-']), wanted)
    t.is((await ask(node, ['put', 'carts', 'new', 'v'])).code, 0)
    t.like(await job(node), { code: 0 })
    t.deepEqual(await statesIn(remote, '--verify'), [
      'whole, verified',
      'without n3, verified',
      'whole, verified',
    ])
    t.is(
      (await rotunda(['export', 'carts', '--from', remote])).stdout.toString(),
      (await ask(node, ['export', 'carts', '-'])).said,
    )
    await until(
      'no backup is overdue',
      async () => !/overdue/.test((await ask(node, ['doctor'])).said),
      WAIT_MS,
    )
  },
)

withRclone('the off-site copy loses only what --keep has dropped', async (t) => {
  t.timeout(3 * WAIT_MS)
  const { series, remote, job, connect, loseDisk } = backupHost(t)
  const node = (await ProcessCluster.start(t, { nodes: 1, flags: FLAGS })).nodes[0]!
  const points = (directory: string) => readdirSync(join(directory, 'points')).sort()
  t.is((await ask(node, ['import', 'carts', '-'], lines('k', 5))).code, 0)
  connect(false)
  t.is((await job(node)).code, 1)
  t.regex((await ask(node, ['doctor'])).said, /A backup is overdue.*upload/s)
  connect(true)
  t.like(await job(node, '7d --wait-for-members 1h'), { code: 0 })
  t.notRegex((await ask(node, ['doctor'])).said, /overdue/)
  const before = points(remote)

  // A new disk while the remote is unreachable: a point is taken, and both histories survive.
  loseDisk()
  connect(false)
  t.is((await job(node)).code, 1)
  const [meanwhile] = points(series)
  connect(true)
  t.like(await job(node), { code: 0 })
  t.deepEqual(points(remote).slice(0, -1), [...before, meanwhile].sort())

  // Files that vanish here come back, instead of going there too.
  renameSync(join(series, 'rows'), `${series}-rows`)
  const { ended } = JSON.parse(readFileSync(join(series, 'points', points(series).at(-1)!), 'utf8'))
  await until('all points are old', () => Date.now() > Date.parse(ended) + 5_000)
  t.like(await job(node, '5s --force'), { code: 0 })
  t.deepEqual(await statesIn(remote, '--verify'), ['whole, verified', 'whole, verified'])
  t.deepEqual(points(remote), points(series))
})

variant(test.serial)(
  "after a loss the hourly job goes on, and the doctor's advice brings the keys back",
  async (t) => {
    t.timeout(3 * WAIT_MS)
    const cluster = await ProcessCluster.start(t, { nodes: 2, flags: [...FLAGS, '--n', '1'], byList: true })
    const [node, lost] = cluster.nodes as [TestNode, TestNode]
    const series = join(cluster.directory, 'series')
    const job = ['backup', series, '--series', '--keep', '1ms']
    const keys = async () => (await ask(node, ['list', 'b'])).said.match(/^k\d+$/gm)?.length
    t.is((await ask(node, ['import', 'b', '-'], lines('k', 40))).code, 0)
    t.is((await ask(node, job)).code, 0)

    await lost.kill()
    rmSync(lost.setup.directory, { recursive: true })
    lost.launch()
    const isReported = async () =>
      (await node.metric('lost_partitions')) > 0 &&
      (await lost.request('GET', '/health/settled').catch(() => undefined))?.status === 200
    await until('the loss is reported', isReported, WAIT_MS)
    t.true((await keys())! < 40)
    for (const _ of [1, 2]) t.regex((await ask(node, job)).said, /lacks what is lost/)
    const states = await statesIn(series)
    t.deepEqual([states[0], states.at(-1)], ['whole', 'after a loss in 4 of 8 partitions'])
    const exported = await rotunda(['export', 'b', '--from', series])
    t.deepEqual([exported.code, exported.stdout.length], [1, 0])
    t.regex(exported.stderr, /after a loss of data .* add --at \d/)

    const newest = await ask(node, ['restore', series, '--allow-reaped'])
    t.is(newest.code, 1)
    const [, flags, time] = /rotunda restore DIR (--at (\S+) --allow-reaped)/.exec(
      (await ask(node, ['doctor'])).said.replace(/\s+/g, ' '),
    )!
    t.true(newest.said.includes(`--at ${time}`))
    t.like(await ask(node, ['restore', series, ...flags!.split(' ')]), { code: 0 })
    t.is(await keys(), 40)
    // The newest point lacks the keys that are back now.
    await ask(node, ['restore', series, '--bucket', 'b', '--overwrite', '--prune'])
    t.is(await keys(), 40)
  },
)

test.serial(
  'a restored cluster is expected to have backups, and a staging cluster gets no series',
  async (t) => {
    t.timeout(3 * WAIT_MS)
    const start = () => ProcessCluster.start(t, { nodes: 1, flags: FLAGS })
    const [cluster, other] = [await start(), await start()]
    const [node, staging] = [cluster.nodes[0]!, other.nodes[0]!]
    const series = join(cluster.directory, 'series')
    const job = ['backup', series, '--series']
    await ask(node, ['put', 'b', 'k', 'v'])
    t.is((await ask(node, [...job, '--overdue-after', '1s'])).code, 0)
    t.is((await ask(staging, ['restore', series])).code, 0)
    await until(
      'it is overdue',
      async () => /A backup is overdue/.test((await ask(staging, ['doctor'])).said),
      WAIT_MS,
    )
    t.is((await ask(staging, ['restore', series, '--overdue-after', 'none'])).code, 0)
    t.notRegex((await ask(staging, ['doctor'])).said, /overdue/)

    t.is((await ask(node, job)).code, 0)
    t.regex((await ask(staging, job)).said, /has added a point since this one was restored.*--adopt/)
    t.is((await ask(staging, [...job, '--adopt'])).code, 0)
  },
)
