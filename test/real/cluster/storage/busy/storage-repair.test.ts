/** Real nodes whose files lose data, and the automatic repair from other replicas. */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { inFullRun, variant } from '../../../../support/full-run.js'
import { needing } from '../../../../support/needing.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { http, kv } from '../../../../support/processes/http.js'
import { rotunda } from '../../../../support/processes/run.js'
import { BUCKET, fileOf, keysOf, putAll, recorded, wrong } from '../../../../support/processes/stored.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { canTrace, Tracer } from '../../../../support/processes/tracer.js'
import { until } from '../../../../support/processes/until.js'

const underTracer = needing('strace', canTrace(), test.serial)

test.serial('half a log: the node says what it lost, and gets just that by comparing trees', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  const kept = keysOf('kept', 150)
  await putAll(n1, kept)
  // A start writes what its log holds into a table: from here on the log is a new one.
  await n3.stop()
  n3.launch()
  await cluster.untilWhole()
  const shaky = keysOf('shaky', 100)
  await putAll(n1, shaky)
  await until('n3 has written them', async () => (await n3.metric('storage_rows_written_total')) >= 100)
  await recorded(n3)
  await n3.kill()
  const log = fileOf(n3, /\.log$/)
  truncateSync(log, statSync(log).size >> 1)
  n3.launch()
  await until('n3 says that it lost the end of its log', () =>
    n3.lines.some((line) => line.includes('storage-lost-rows') && line.includes('"tail"')),
  )
  await until('n3 is filled again', () => n3.lines.some((line) => line.includes('rebuild-complete')))
  t.true(n3.lines.some((line) => line.includes('rebuild-begun') && line.includes('"trees"')))
  const pulled = await n3.metric('exchange_keys_repaired_total{direction="pulled"}')
  // Half of the shaky ones are gone. Both others may send the same row at the same time.
  t.true(
    pulled > 0 && pulled < kept.length,
    `${pulled} rows were sent again, of ${kept.length + shaky.length}`,
  )
  await cluster.untilWhole()
  // With n2 away a quorum needs what n3 holds now.
  await n2.kill()
  t.deepEqual(await wrong(n3, [...kept, ...shaky]), [])
})

/** All keys, in the order of a listing through this node. */
async function listed(node: TestNode): Promise<string[]> {
  const { status, body } = await http('GET', `${node.url}/v1/kv/${BUCKET}?limit=1000`)
  if (status !== 200) throw new Error(`listing: ${status} ${body}`)
  return (JSON.parse(body.toString()) as { keys: string[] }).keys
}

/** The third node holds all of `keys` in one table, and none of them in memory. */
async function withTable(cluster: ProcessCluster, keys: readonly string[]): Promise<TestNode> {
  const [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  await putAll(n1, keys)
  await until(
    'n3 has written them',
    async () => (await n3.metric('storage_rows_written_total')) >= keys.length,
  )
  await n3.stop()
  n3.launch()
  await cluster.untilWhole()
  return n3
}

/** Flips bits across the middle of a file, in place, so that open handles see them. */
function damage(path: string): void {
  const bytes = readFileSync(path)
  const file = openSync(path, 'r+')
  for (let at = 4_000; at < bytes.length * 0.6; at += 3_000)
    writeSync(file, Buffer.of(bytes[at]! ^ 4), 0, 1, at)
  closeSync(file)
}

variant(test.serial)(
  'a table damaged under a running node: rows come back from the others as they are read',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
    const keys = keysOf('key', 200)
    const n3 = await withTable(cluster, keys)
    damage(fileOf(n3, /\.sst$/))
    t.deepEqual(await wrong(n3, keys), [], 'every read is answered, by the others where need be')
    // One by one, or as soon as the table was taken out: whichever comes first.
    await until('unreadable rows were fetched', async () => {
      const [left, filling] = [await n3.metric('rows_to_recover'), await n3.metric('rebuilding')]
      const recovered = await n3.metric('rows_recovered_total')
      const mended = await n3.metric('storage_tables_mended_total')
      return left === 0 && filling === 0 && recovered + mended > 0
    })
    // The rewritten rows are intact: the node serves them without asking another.
    t.deepEqual(await wrong(n3, keys, '?r=1'), [])
  },
)

test.serial(
  'a damaged table is taken out by the node itself once the others can do without it, and what it lost is fetched',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
    const [, n2] = cluster.nodes as [TestNode, TestNode, TestNode]
    const keys = keysOf('key', 200)
    const n3 = await withTable(cluster, keys)
    await n2.kill()
    damage(fileOf(n3, /\.sst$/))
    // A listing is the first to look at the whole table.
    await n3.request('GET', `/v1/kv/${BUCKET}`)
    await until('n3 says so', async () => (await n3.metric('storage_tables_damaged')) === 1)
    await until('n3 waits for n2', () => n3.lines.some((line) => line.includes('mending-waits')))
    const { ready, warnings } = await n3.json<{ ready: boolean; warnings: string[] }>('/health/ready')
    t.true(ready)
    t.regex(warnings.join(), /a table of the database is damaged/)
    t.regex((await rotunda(['repair', 'n3', '--url', n3.url])).stderr, /repairs itself/)
    t.is(await n3.metric('storage_tables_mended_total'), 0)

    n2.launch()
    await cluster.untilWhole()
    await until('the table is gone', async () => (await n3.metric('storage_tables_mended_total')) === 1)
    await until('n3 is whole again', () => n3.lines.some((line) => line.includes('rebuild-complete')))
    t.true(n3.lines.some((line) => line.includes('rebuild-begun') && line.includes('"trees"')))
    t.is(await n3.metric('storage_tables_damaged'), 0)
    t.true(readdirSync(join(n3.setup.directory, 'rows-damaged')).some((name) => name.endsWith('.sst')))
    for (const key of keys) t.is((await http('GET', kv(n3.url, BUCKET, key, '?r=1'))).status, 200, key)
    await until('rows met before that are whole, too', async () => (await n3.metric('rows_to_recover')) === 0)
    // Without n2 a quorum needs what n3 holds now.
    await n2.kill()
    await n3.kill()
    n3.launch()
    await n3.untilReady()
    t.deepEqual(await wrong(n3, keys), [])
    t.deepEqual(await listed(n3), [...keys].sort())
  },
)

for (const cores of [...inFullRun(1), 2])
  test.serial(
    `a node alone keeps a damaged table and its clients, until repair and a backup make it whole (${cores} cores)`,
    async (t) => {
      const flags = ['--engine', 'rocksdb', '--cores', `${cores}`]
      const cluster = await ProcessCluster.prepare(t, { nodes: 1, flags })
      const [n1] = cluster.nodes as [TestNode]
      const run = (...args: string[]) => rotunda([...args, '--url', n1.url])
      const night = join(cluster.directory, 'night')
      n1.launch()
      await until('all processes have their partitions', async () => {
        const view = await n1
          .json<{ members: unknown[]; transfers: number }>('/v1/cluster')
          .catch(() => undefined)
        return view?.members.length === cores && view.transfers === 0 && (await n1.isSettled())
      })
      const keys = keysOf('key', 400)
      await putAll(n1, keys)
      t.like(await run('backup', night), { code: 0 })
      await n1.stop()
      n1.launch()
      await n1.untilSettled()
      t.regex(`${(await run('repair', 'n1')).stdout}`, /knows of no damaged table/)
      await putAll(n1, ['later'])
      damage(fileOf(n1, /\.sst$/, cores))
      const answers = new Set<number>()
      for (const key of keys) answers.add((await http('GET', kv(n1.url, BUCKET, key))).status)
      t.true(answers.has(200) && answers.has(503) && !answers.has(404), [...answers].join())
      await until('the doctor says so', async () =>
        /rotunda repair n1\. .* backup/.test(`${(await run('doctor')).stdout}`),
      )
      t.true(await n1.isSettled())
      t.regex((await run('backup', `${night}-2`)).stderr, /STORAGE_DAMAGED/)
      t.is((await n1.request('GET', `/v1/kv/${BUCKET}`)).status, 503, 'the table is still there')

      t.regex(`${(await run('repair', 'n1')).stdout}`, /has moved 1 damaged table/)
      await until('the loss is reported', async () =>
        /Data may be lost/.test(`${(await run('doctor')).stdout}`),
      )
      t.like(await run('restore', night, '--allow-reaped'), { code: 0 })
      t.like(await run('acknowledge-loss', 'n1'), { code: 0 })
      t.deepEqual(await wrong(n1, [...keys, 'later']), [])
      t.like(await run('backup', `${night}-3`), { code: 0 })
      t.notRegex(`${(await run('doctor')).stdout}`, /damaged table|be lost|members|the others/)
    },
  )

test.serial('a start that cannot read who it is names the damage and what to do', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
  const n3 = await withTable(cluster, keysOf('key', 60))
  await n3.kill()
  const table = fileOf(n3, /\.sst$/)
  const at = readFileSync(table).indexOf('identity')
  t.true(at > 0)
  const file = openSync(table, 'r+')
  writeSync(file, Buffer.of(0xff), 0, 1, at)
  closeSync(file)
  n3.launch()
  t.is((await n3.ended()).code, 1)
  const line = n3.lines.find((each) => each.startsWith('rotunda: ')) ?? ''
  t.regex(
    line,
    /^rotunda: The data directory holds data, but no record of its node: .*mismatch.*\/rows\/\d+\.sst/,
  )
  t.regex(line, /It is left untouched\. Set it aside, do not delete it, .*--join/)
  // Following that advice works.
  renameSync(n3.setup.directory, `${n3.setup.directory}.aside`)
  n3.launch()
  await cluster.untilWhole()
  await until('n3 is filled again', () => n3.lines.some((each) => each.includes('rebuild-complete')))
})

test.serial(
  'a table deleted under a running node: it serves on; the next start refuses in one sentence',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
    const keys = keysOf('key', 60)
    const n3 = await withTable(cluster, keys)
    const table = fileOf(n3, /\.sst$/)
    rmSync(table)
    t.deepEqual(await wrong(n3, keys), [])
    await n3.kill()
    n3.launch()
    t.is((await n3.ended()).code, 1)
    t.true(
      n3.lines.some((line) => /^rotunda: .*(it was left as it is|It is left untouched)/.test(line)),
      n3.lines.slice(-4).join('\n'),
    )
    // The operator sets the directory aside, and the peers fill the new one.
    renameSync(n3.setup.directory, `${n3.setup.directory}.aside`)
    n3.launch()
    await cluster.untilWhole()
    await until('n3 is filled again', () => n3.lines.some((line) => line.includes('rebuild-complete')))
    t.true(n3.lines.some((line) => line.includes('rebuild-begun') && line.includes('"scans"')))
    await cluster.nodes[1]!.kill()
    t.deepEqual(await wrong(n3, keys), [])
  },
)

underTracer(
  'a sync that fails under a running node: fenced, told, reopened by itself, nothing lost',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
    const [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const before = keysOf('before', 30)
    await putAll(n1, before)
    const tracer = await Tracer.failingSyncs(n3.pid)
    t.teardown(() => tracer.detach())
    const during = keysOf('during', 30)
    await putAll(n1, during)
    await until('n3 is fenced', () => n3.lines.some((line) => line.includes('storage-fenced')))
    await until('health of n3 says so', async () => {
      const { status, body } = await n3.request('GET', '/health/ready')
      return status === 503 && body.toString().includes('the storage is fenced')
    })
    t.deepEqual(await wrong(n3, [...before, ...during]), [], 'reads through it are answered by the others')
    await tracer.detach()
    await until('n3 has reopened its storage', () =>
      n3.lines.some((line) => line.includes('storage-reopened')),
    )
    await cluster.untilWhole()
    t.true((await n3.metric('storage_fences_total')) >= 1)
    t.is(await n3.metric('storage_open'), 1)
    await putAll(n3, keysOf('after', 10))
    await n3.kill()
    n3.launch()
    await cluster.untilWhole()
    t.deepEqual(await wrong(n3, [...before, ...during, ...keysOf('after', 10)]), [])
  },
)
