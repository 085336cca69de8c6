/** The doctor's commands that need real processes and files: starts, limits, damaged tables and directories that were set aside. */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { setAside } from '../../../../src/assembly/storage.js'
import type { NodeConfig } from '../../../../src/config/node-config.js'
import type { Finding } from '../../../../src/diagnostics/finding.js'
import { Certificates } from '../../../support/model/certificates.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { Advice, type Operator } from '../advice.js'

const KEYS = Array.from({ length: 60 }, (_, at) => `k${at}`)

function operatorOf(t: ExecutionContext, env: Record<string, string>): Operator {
  return {
    t,
    rotunda: (words, more) => rotunda(words, { env: { ...env, ...more }, timeoutMs: 180_000 }),
    async untilFindings(what, holds) {
      let findings: Finding[] = []
      const look = async () => {
        const { stdout } = await rotunda(['doctor', '--json'], { env })
        if (stdout.length > 0) findings = JSON.parse(`${stdout}`).findings
        return stdout.length > 0 && holds(findings)
      }
      await until(what, look, 120_000).catch((error) => {
        t.log(findings)
        throw error
      })
      return findings
    },
  }
}

/** Members of two processes, with TLS and required tokens. Only the first `running` are started. */
async function stageOf(
  t: ExecutionContext,
  wish: { nodes?: number; running?: number; flags?: string[] } = {},
) {
  const { nodes = 1, flags = [] } = wish
  const running = wish.running ?? nodes
  const made = new Certificates((remove) => t.teardown(remove))
  const { certificate: tlsCert, key: tlsKey } = made.make('node')
  const cluster = await ProcessCluster.prepare(t, {
    nodes,
    flags: [
      '--tls-cert',
      tlsCert,
      '--tls-key',
      tlsKey,
      '--require-auth',
      '--cores',
      '2',
      '--partitions',
      '8',
      ...flags,
    ],
    ca: readFileSync(made.authority.certificate, 'utf8'),
  })
  const [n1, secretFile] = [cluster.nodes[0]!, join(cluster.directory, 'secret')]
  const env = { ROTUNDA_URL: n1.url, ROTUNDA_CA: made.authority.certificate, ROTUNDA_TOKEN: '' }
  const must = async (...words: string[]) => {
    const { code, stdout, stderr } = await rotunda(words, { env, timeoutMs: 240_000 })
    t.is(code, 0, `rotunda ${words.join(' ')}\n${stdout}${stderr}`)
    return `${stdout}`
  }
  const request = (method: string, path: string, body?: string) =>
    n1.request(method, path, {
      timeoutMs: 60_000,
      headers: { authorization: `Bearer ${env.ROTUNDA_TOKEN}` },
      ...(body && { body }),
    })
  const untilWhole = (members: number) =>
    until(
      'all processes have their partitions',
      async () => {
        const view = JSON.parse(
          `${(await request('GET', '/v1/cluster').catch(() => undefined))?.body ?? '{}'}`,
        )
        const up = view.members?.filter(({ liveness }: { liveness: string }) => /^(up|self)$/.test(liveness))
        return up?.length === 2 * members && view.transfers === 0 && (await n1.isSettled())
      },
      180_000,
    )
  const addToken = async () => {
    const words = ['token', 'create', 'root', '--scope', 'admin', '--secret-file', secretFile]
    env.ROTUNDA_TOKEN = ''
    env.ROTUNDA_TOKEN = (await must(...words)).trim()
  }
  for (const node of cluster.nodes.slice(0, running)) node.launch()
  await n1.untilReady(180_000)
  await addToken()
  await untilWhole(running)
  const put = async (keys: readonly string[]) => {
    for (const key of keys)
      t.is((await request('PUT', `/v1/kv/b/${key}`, crypto.randomUUID().repeat(40))).status, 204)
  }
  const missing = async (keys: readonly string[], bucket = 'b') => {
    const lacking: string[] = []
    for (const key of keys)
      if ((await request('GET', `/v1/kv/${bucket}/${key}`)).status !== 200) lacking.push(key)
    return lacking
  }
  const settings = { tlsCert, tlsKey, secretFile, requireAuth: true, cores: 2 }
  return { ...operatorOf(t, env), cluster, n1, settings, must, put, missing, untilWhole, addToken }
}

test.serial('the start of an announced replacement ends its finding, and opens nothing', async (t) => {
  const stage = await stageOf(t, { nodes: 4, running: 3 })
  const [n1, , n3, n4] = stage.cluster.nodes as TestNode[] as [TestNode, TestNode, TestNode, TestNode]
  await n3.kill()
  await Advice.on(stage, /^n3 has been unreachable/)
  await stage.must('replace', 'n3', 'n4')
  const awaited = await Advice.on(stage, /^n4 is to replace a dead member/)
  const { directory: data, port, peerPort } = n4.setup
  const FILE = join(stage.cluster.directory, 'n4.json')
  writeFileSync(
    FILE,
    JSON.stringify({
      ...stage.settings,
      data,
      listen: `127.0.0.1:${port}`,
      peerListen: `127.0.0.1:${peerPort}`,
    }),
  )
  const words = awaited.words(': rotunda start --name', {
    'HOST:PORT': `127.0.0.1:${n1.setup.peerPort}`,
    FILE,
  })
  const ending = new AbortController()
  const ended = rotunda(words, { timeoutMs: 600_000, signal: ending.signal })
  t.teardown(async () => {
    ending.abort()
    await ended
  })
  await stage.untilWhole(3)
  await awaited.ends()
  t.is((await n4.request('GET', '/v1/kv/b/k0')).status, 401)
})

test.serial('ulimit ends the finding of too few open files', async (t) => {
  const stage = await stageOf(t)
  const startWith = async (openFiles: number) => {
    const node = new TestNode({ ...stage.n1.setup, openFiles })
    t.teardown(() => node.kill())
    node.launch()
    await node.untilSettled(180_000)
    return node
  }
  await stage.n1.stop()
  const limited = await startWith(512)
  const few = await Advice.on(stage, /^n1 may open 512 files/)
  const [flag, limit] = few.words('start it again: ulimit')
  t.is(flag, '-n')
  await limited.stop()
  await startWith(Number(limit))
  await few.ends()
})

test.serial(
  'repair, restore and acknowledge-loss end the findings of a damaged table on a single node',
  async (t) => {
    const stage = await stageOf(t, { flags: ['--engine', 'rocksdb'] })
    const DIR = join(stage.cluster.directory, 'night')
    await stage.put(KEYS)
    await stage.must('backup', DIR)
    await stage.n1.stop()
    stage.n1.launch()
    await stage.untilWhole(1)
    const rows = join(stage.n1.setup.directory, 'core-2', 'rows')
    const [table] = readdirSync(rows)
      .filter((name) => name.endsWith('.sst'))
      .map((name) => join(rows, name))
      .sort((one, other) => statSync(other).size - statSync(one).size)
    const [bytes, file] = [readFileSync(table!), openSync(table!, 'r+')]
    const at = Math.floor(bytes.length / 3)
    writeSync(file, Buffer.of(bytes[at]! ^ 4), 0, 1, at)
    closeSync(file)
    t.notDeepEqual(await stage.missing(KEYS), [])
    const damaged = await Advice.on(stage, /has a damaged table, and no other member/)
    await damaged.run('cannot be read: rotunda repair')
    await damaged.ends()
    const lost = await Advice.on(stage, /^Data may be lost/)
    await lost.run('before the loss: rotunda restore', { DIR })
    await lost.run('#losing-every-copy). Then: rotunda acknowledge-loss')
    await lost.ends()
    t.deepEqual(await stage.missing(KEYS), [])
  },
)

test.serial('a backup of a disk that has survived ends a loss of data', async (t) => {
  const stage = await stageOf(t, { nodes: 2, flags: ['--n', '1'] })
  const n2 = stage.cluster.nodes[1]!
  await stage.put(KEYS)
  await n2.kill()
  await Advice.on(stage, /^n2 has been unreachable/)
  await stage.must('remove', 'n2', '--force', '--lose-data')
  const lost = await Advice.on(stage, /^Data is lost/)
  const OUT = join(stage.cluster.directory, 'saved')
  await lost.run('has survived, run "rotunda backup --data', { OLD: n2.setup.directory, OUT })
  await lost.run('OLD OUT" and "rotunda restore', { OUT })
  await lost.run('#losing-every-copy). Then: rotunda acknowledge-loss')
  await lost.ends()
  t.deepEqual(await stage.missing(KEYS), [])
})

/** Both processes of n1 set their data aside, as a node does that meets its real cluster, and begin again. */
async function withDataSetAside(t: ExecutionContext, kind: 'second-cluster' | 'snapshot' | 'old-copy') {
  const stage = await stageOf(t)
  await stage.put(KEYS)
  await stage.n1.stop()
  for (const folder of ['core-2', '.']) {
    const config = { dataDirectory: join(stage.n1.setup.directory, folder) } as NodeConfig
    await setAside(config, Date.now() - 3 * 24 * 3_600_000, kind)
  }
  stage.n1.launch()
  await stage.n1.untilReady(180_000)
  await stage.addToken()
  await stage.untilWhole(1)
  /** Follows the advice for each directory that the doctor names, and deletes it. */
  const forEach = async (problem: string, follow: (advice: Advice, OUT: string) => Promise<unknown>) => {
    for (const name of ['n1', 'n1/2']) {
      const advice = await Advice.on(stage, new RegExp(`^${name} ${problem}`))
      await follow(advice, join(stage.cluster.directory, `${name.replace('/', '-')}-saved`))
      rmSync(/--data (\S+)/.exec(advice.finding.remedy)![1]!, { recursive: true })
      await advice.ends()
    }
  }
  return { ...stage, forEach }
}

test.serial('backup and restore bring back the writes of a second cluster that were set aside', async (t) => {
  const stage = await withDataSetAside(t, 'second-cluster')
  await stage.forEach('took writes in a second cluster', async (advice, OUT) => {
    await advice.run('rotunda backup --data {directory}', { OUT })
    await advice.run('"rotunda restore OUT --allow-reaped". Then', { OUT })
  })
  t.deepEqual(await stage.missing(KEYS), [])
})

test.serial('backup saves the writes of a snapshot that was set aside', async (t) => {
  const stage = await withDataSetAside(t, 'snapshot')
  await stage.forEach('ran alone on a snapshot', async (advice, OUT) => {
    await advice.run('rotunda backup --data {snapshot}', { OUT })
    await stage.must('restore', OUT, '--bucket', 'b', '--into', 'rescue')
  })
  t.deepEqual(await stage.missing(KEYS, 'rescue'), [])
})

test.serial('backup saves the writes of an old copy that was set aside', async (t) => {
  const stage = await withDataSetAside(t, 'old-copy')
  await stage.forEach('has set its data aside as an old copy', async (advice, OUT) => {
    await advice.run('rotunda backup --data {copy}', { OUT })
    await stage.must('restore', OUT, '--bucket', 'b', '--into', 'rescue')
  })
  t.deepEqual(await stage.missing(KEYS, 'rescue'), [])
})
