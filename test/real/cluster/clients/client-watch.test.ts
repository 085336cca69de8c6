/** Watches of the client library while real nodes die, freeze and restart, and while tokens are revoked. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { type ClientOptions, connect, maximum } from '../../../../src/client/node.js'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const TRANSPORTS = ['websocket', 'http'] as const
const KEYS = Array.from({ length: 20 }, (_, index) => `k${index}`)

/** Keeps a copy of the keys with a prefix, as an application would. */
async function mirror(t: ExecutionContext, urls: string[], prefix: string, options: ClientOptions) {
  const seen = { values: new Map<string, number | undefined>(), marks: [] as string[], left: [] as string[] }
  const db = await connect(urls, {
    ...options,
    onEvent: (event) => event.type === 'retried' && seen.left.push(event.attempts[0]!.address),
  })
  t.teardown(() => db.close())
  const follow = async (): Promise<void> => {
    for await (const event of db.bucket<number>('b', { merge: maximum }).watch({ prefix })) {
      if (event.type === 'restart') seen.values.clear()
      if (event.type === 'change') seen.values.set(event.key, event.value)
      else seen.marks.push(event.type)
    }
  }
  const ended = follow().catch((error) => error.code)
  await until('the watch is ready', () => seen.marks.includes('ready'))
  return { ...seen, ended }
}

type Mirror = Awaited<ReturnType<typeof mirror>>

function untilAllShow(mirrors: readonly Mirror[], value: number): Promise<void> {
  const shows = ({ values }: Mirror) => KEYS.every((key) => values.get(key) === value)
  return until(`all watches show ${value}`, () => mirrors.every(shows))
}

onPosix(
  'watches outlast a rolling restart and a crash without a restart, and leave a frozen or killed node',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--drain', '0'] })
    const urls = cluster.nodes.map(({ url }) => url)
    const mirrors = await Promise.all(TRANSPORTS.map((transport) => mirror(t, urls, 'k', { transport })))
    const db = await connect(urls, { timeoutMs: 20_000 })
    t.teardown(() => db.close())
    let round = 0
    const writeAll = (): Promise<void> => {
      round++
      return db.bucket<number>('b').setMany(KEYS.map((key) => [key, round]))
    }

    let isRolling = true
    const writing = (async () => {
      while (isRolling) await Promise.all([writeAll(), sleep(100)])
    })()
    for (const node of cluster.nodes) {
      await node.stop()
      node.launch()
      await cluster.untilWhole()
    }
    isRolling = false
    await writing
    await untilAllShow(mirrors, round)
    for (const { marks, left } of mirrors) {
      t.deepEqual(marks, ['restart', 'ready'])
      t.not(left.length, 0)
    }

    for (const [index, signal] of (['SIGSTOP', 'SIGKILL'] as const).entries()) {
      const node = cluster.nodes[index]!
      // The first of these begins on the node, and so does one of those by HTTP.
      const fresh = [await mirror(t, [node.url], 'k', {})]
      for (const turn of urls.keys())
        fresh.push(await mirror(t, [...urls.slice(turn), ...urls.slice(0, turn)], 'k', { transport: 'http' }))
      node.signal(signal)
      await writeAll()
      await untilAllShow([...mirrors, ...fresh], round)
      t.true(fresh[0]!.left.includes(node.url), signal)
      t.true(
        fresh.slice(1).some(({ left }) => left.includes(node.url)),
        signal,
      )
      if (signal === 'SIGSTOP') node.signal('SIGCONT')
      else {
        mirrors.push(await mirror(t, [urls[2]!], 'k', {}))
        node.launch()
      }
      await cluster.untilWhole()
    }

    // With the first node frozen, a watch learns of these writes only with the help of the one that crashed.
    cluster.nodes[0]!.signal('SIGSTOP')
    await writeAll()
    await untilAllShow(mirrors, round)
    cluster.nodes[0]!.signal('SIGCONT')
    await cluster.untilWhole()
    for (const { marks } of mirrors)
      t.deepEqual(
        marks.filter((mark) => mark === 'restart'),
        ['restart'],
      )
  },
)

test.serial('a revoked token ends a watch, unless the token function has another', async (t) => {
  const cluster = await ProcessCluster.prepare(t, {
    nodes: 1,
    flags: ['--require-auth', '--engine', 'memory'],
  })
  const node = cluster.nodes[0]!
  node.launch()
  await node.untilReady()
  const run = async (line: string, env = {}) =>
    (await rotunda([...line.split(' '), '--url', node.url], { env })).stdout.toString().trim()
  const admin = await run(
    `token create root --scope admin --secret-file ${join(cluster.directory, 'secret')}`,
  )
  const env = { ROTUNDA_TOKEN: admin }
  const brief = await run('token create brief --scope read=b', env)
  const refused = await rotunda(['watch', 'other', '--url', node.url], { env: { ROTUNDA_TOKEN: brief } })
  t.is(refused.code, 1)
  t.regex(refused.stderr, /^rotunda: FORBIDDEN/)

  let current = brief
  const mirrorsWith = (token: NonNullable<ClientOptions['token']>) =>
    Promise.all(TRANSPORTS.map((transport) => mirror(t, [node.url], 'k', { transport, token })))
  const [fixed, renewed] = [await mirrorsWith(brief), await mirrorsWith(() => current)]
  current = admin
  await run('token revoke brief', env)
  for (const { ended } of fixed) t.is(await ended, 'UNAUTHENTICATED')
  await until('the others have reconnected', () => renewed.every(({ left }) => left.length > 0))
  const db = await connect(node.url, { token: admin })
  t.teardown(() => db.close())
  await db.bucket('b').setMany(KEYS.map((key) => [key, 1]))
  await untilAllShow(renewed, 1)
})
