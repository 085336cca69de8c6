/**
 * Nodes that advertise wrong client addresses. Backups, restores and waits for rebalancing still reach the right
 * member, or report that they did not.
 */
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { variant } from '../../../support/full-run.js'
import { balancer } from '../../../support/model/balancer.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http, kv } from '../../../support/processes/http.js'
import { type Ended, rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'

const KEYS = 60
/** With one copy per key, a skipped member shows as missing keys. */
const ONE_COPY = ['--n', '1']

async function fill(url: string): Promise<void> {
  for (let index = 0; index < KEYS; index++) {
    const { status } = await http('PUT', kv(url, 'b', `k${index}`), { body: `value ${index}` })
    if (status !== 204) throw new Error(`PUT: ${status}`)
  }
}

const command = (...args: string[]): Promise<Ended> => rotunda(args, { timeoutMs: 110_000 })

/** Three members of which n2 and n3 tell clients this address instead of their own. */
async function misled(t: ExecutionContext, addressOf: (nodes: readonly TestNode[]) => string) {
  const prepared = await ProcessCluster.prepare(t, { flags: ONE_COPY })
  const address = addressOf(prepared.nodes)
  for (const [index, node] of prepared.nodes.entries())
    if (index === 0) node.launch()
    else node.launch('--advertise', address)
  await prepared.untilWhole()
  return prepared
}

async function isWhole(t: ExecutionContext, cluster: ProcessCluster, url: string): Promise<void> {
  await fill(cluster.nodes[0]!.url)
  const directory = join(cluster.directory, `copy of ${new URL(url).port}`)
  const taken = await command('backup', directory, '--url', url, '--json')
  t.is(taken.code, 0, taken.stderr)
  t.like(JSON.parse(taken.stdout.toString()), { rows: KEYS, absent: [] })
  const restored = await command('restore', directory, '--url', url, '--json')
  t.is(restored.code, 0, restored.stderr)
  t.like(JSON.parse(restored.stdout.toString()), { keys: KEYS, held: 0, canTell: true })
}

variant(test.serial)(
  'members that tell the address of another one: everything is in the backup, and status warns',
  async (t) => {
    const cluster = await misled(t, ([n1]) => `127.0.0.1:${n1!.setup.port}`)
    const { url, setup } = cluster.nodes[0]!
    await isWhole(t, cluster, url)
    const { stdout } = await command('status', '--url', url)
    t.true(
      stdout
        .toString()
        .includes(
          `n1, n2 and n3 tell clients the same address, 127.0.0.1:${setup.port}: give each its own with --advertise`,
        ),
    )
  },
)

test.serial(
  'members whose addresses cannot be reached from here: one address is enough, also a balancer’s',
  async (t) => {
    // Nothing listens on port 1.
    const cluster = await misled(t, () => '127.0.0.1:1')
    const urls = cluster.nodes.map((node) => node.url)
    await isWhole(t, cluster, urls[0]!)
    const url = await balancer(t, urls)
    await isWhole(t, cluster, url)
    const moved = await command('weight', 'n2', '4', '--wait', '--url', url)
    t.is(moved.code, 0, moved.stderr)
    t.regex(moved.stdout.toString(), /All partitions are where they belong/)
    t.is((await cluster.nodes[0]!.json<{ transfers: number }>('/v1/cluster')).transfers, 0)
  },
)

test.serial(
  'a backup that lacks a member ends with exit code 1 and names it; one that has left it does not',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    await fill(n1.url)
    await n3.kill()
    const lacking = await command('backup', join(cluster.directory, 'lacking'), '--url', n1.url, '--json')
    t.is(lacking.code, 1)
    t.regex(
      lacking.stderr,
      /^rotunda: n3 could not be asked for everything: keys that only they held are not in the backup/m,
    )
    t.like(JSON.parse(lacking.stdout.toString()), { rows: KEYS, absent: ['n3'] })
    t.is((await command('remove', 'n3', '--wait', '--url', n2.url)).code, 0)
    const whole = await command('backup', join(cluster.directory, 'whole'), '--url', n1.url, '--json')
    t.is(whole.code, 0, whole.stderr)
    t.like(JSON.parse(whole.stdout.toString()), { rows: KEYS, absent: [] })
  },
)
