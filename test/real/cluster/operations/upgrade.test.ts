/** Clusters of several builds: upgrades from real releases and back, and future builds with other versions. */
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { connect } from '../../../../src/client/node.js'
import { NO_DOCUMENTS } from '../../../../src/common/needs-upgrade.js'
import { changeUpgradeError } from '../../../../src/common/older-answers.js'
import { VERSION } from '../../../../src/common/version.js'
import { SPEAKS, WIRE_OF } from '../../../../src/wire/versions.js'
import { thinkTime } from '../../../support/full-run.js'
import { atomicKey } from '../../../support/processes/atomic.js'
import { BUILD_VARIABLE } from '../../../support/processes/builds.js'
import { TestCluster } from '../../../support/processes/cluster.js'
import { http, kv } from '../../../support/processes/http.js'
import { LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { buildRelease, checkoutOf, launcherOf } from '../../releases/build.js'
import { FIRST, isInHistory, MIXED, notRun, PREVIOUS, RELEASES, type Release } from '../../releases/table.js'

interface Cluster {
  readonly versions: { readonly wire: number; readonly storage: number }
  readonly refused: readonly { readonly name: string; readonly why: string; readonly reason: string }[]
  readonly members: readonly { readonly name: string; readonly speaks: { readonly wire: number[] } }[]
}

const WIRE = SPEAKS.wire.max
const BEFORE_ATOMIC_KEYS = RELEASES.findLast(({ wire }) => wire < WIRE_OF.atomicKeys)!
const BEFORE_DOCUMENTS = RELEASES.findLast(({ wire }) => wire < WIRE_OF.documents)!
const BEFORE_REPLACE = RELEASES.findLast(({ wire }) => wire < WIRE_OF.documentRemovals)!
const BEFORE_CONDITIONS = RELEASES.findLast(({ wire }) => wire < WIRE_OF.documentConditions)!
const BEFORE_DEFAULTS = RELEASES.findLast(({ wire }) => wire < WIRE_OF.defaults)!
const BEFORE_GROUPED_INDEXES = RELEASES.findLast(({ wire }) => wire < WIRE_OF.groupedIndexes)!
const BEFORE_LIVES = RELEASES.findLast(({ wire }) => wire < WIRE_OF.documentLives)!
const BEFORE_INDEXES = RELEASES.findLast(({ wire }) => wire < WIRE_OF.indexes)!
const BEFORE_LOCKS = RELEASES.findLast(({ wire }) => wire < WIRE_OF.locks)!
const BEFORE_PACES = RELEASES.findLast(({ wire }) => wire < WIRE_OF.register)!
const WITH_LEAVES = RELEASES.find(({ version }) => version === '0.7.0')!
const PLANTER = new URL('../../../support/processes/plant-build.js', import.meta.url).href

/** A release, or the name of a patched build in builds.ts. */
type Build = Release | string

test.before('build the releases', async (t) => {
  t.timeout(30 * 60_000)
  for (const release of MIXED.filter(isInHistory)) await buildRelease(release)
})

/** Declares a test that runs a release, if that is one of `MIXED`. Where the history lacks it, the test is skipped and its title says why. */
function testWith(release: Release, title: string, run: (t: ExecutionContext) => Promise<void>): void {
  if (!MIXED.includes(release)) return
  const canRun = isInHistory(release)
  const declare = canRun ? test.serial : test.serial.skip
  declare(`with ${release.ref}: ${title}${canRun ? '' : ` (${notRun(release)})`}`, run)
}

/** The same node with another build's code; none: this one's. */
function as(node: TestNode, build?: Build): TestNode {
  const env =
    typeof build === 'string' ? { NODE_OPTIONS: `--import=${PLANTER}`, [BUILD_VARIABLE]: build } : {}
  const launcher = typeof build === 'object' ? launcherOf(build) : LAUNCHER
  return new TestNode({ ...node.setup, env, launcher })
}

async function doctor({ url }: TestNode): Promise<string> {
  return (await rotunda(['doctor', '--url', url])).stdout.toString()
}

/** The nodes of a cluster, each with a build that can be exchanged. */
class MixedCluster {
  readonly nodes: TestNode[]
  /** The index of the node being upgraded, which gets no requests. */
  busy = -1
  /** Requests under way by node. */
  readonly asked = new Map<number, number>()
  readonly #replaced: TestNode[] = []

  /** The nodes are killed when the test ends. */
  constructor(t: ExecutionContext, cluster: TestCluster, build?: Build) {
    this.nodes = cluster.nodes.map((node) => as(node, build))
    t.teardown(() => this.#end(t))
  }

  async start(): Promise<void> {
    for (const node of this.nodes) node.launch()
    await this.untilWhole()
  }

  /** Stops a node and starts it with another build; waits until all is well again. */
  async exchange(index: number, build?: Build): Promise<void> {
    this.busy = index
    await this.untilUnasked(index)
    await this.nodes[index]!.stop()
    this.#replaced.push(this.nodes[index]!)
    this.nodes[index] = as(this.nodes[index]!, build)
    this.nodes[index]!.launch()
    await this.untilWhole()
    this.busy = -1
  }

  /** Drains a node's requests, as a load balancer does. */
  async untilUnasked(index: number): Promise<void> {
    await until(`nobody asks ${this.nodes[index]!.setup.name}`, () => (this.asked.get(index) ?? 0) === 0)
  }

  async untilWhole(): Promise<void> {
    for (const node of this.nodes) await node.untilReady()
    for (const node of this.nodes) {
      await until(`${node.setup.name} sees all members up`, async () => {
        const { members } = await node.json<{ members: { liveness: string }[] }>('/v1/cluster')
        return members.length === this.nodes.length && members.every((one) => /self|up/.test(one.liveness))
      })
    }
  }

  /** Waits until every node says that all use these. */
  async untilInUse(wire: number, storage: number): Promise<void> {
    for (const node of this.nodes)
      await until(`${node.setup.name} uses wire ${wire} and storage ${storage}`, async () => {
        const { versions } = await node.json<Cluster>('/v1/cluster')
        return versions.wire === wire && versions.storage === storage
      })
  }

  /** Log lines, also of replaced builds, about a message that a node could not read or about a bug. */
  get faults(): string[] {
    const lines = [...this.#replaced, ...this.nodes].flatMap((node) => node.lines)
    return lines.filter((line) => /bad-frame|"bug"/.test(line))
  }

  async #end(t: ExecutionContext): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()))
    if (t.passed) return
    for (const { setup, lines } of this.nodes) t.log(`${setup.name}:\n${lines.slice(-20).join('\n')}`)
  }
}

/** Writes and reads through the nodes that are not being exchanged, until told to stop; what failed. */
function load(mixed: MixedCluster) {
  const failures: string[] = []
  /** A sample of the keys that are written once, with their values. */
  const written = new Map<string, string>()
  let going = true
  let done = 0
  const ask = async (
    method: string,
    wanted: number,
    key: string,
    turn: number,
    context?: string,
  ): Promise<string | undefined> => {
    const idle = [0, 1, 2].filter((index) => index !== mixed.busy)
    const index = idle[turn % idle.length]!
    const { url, setup } = mixed.nodes[index]!
    mixed.asked.set(index, (mixed.asked.get(index) ?? 0) + 1)
    const name = { 'Rotunda-Operation': `${key}-${turn}` }
    const headers = context === undefined ? name : { ...name, 'Rotunda-Context': context }
    const put = method === 'PUT' ? { body: `value ${turn} of ${key}`, headers } : {}
    const answer = await http(method, kv(url, 'upgrade', key), put).catch((error: Error) => error)
    mixed.asked.set(index, mixed.asked.get(index)! - 1)
    const status = answer instanceof Error ? answer.message : answer.status
    if (status === wanted) done++
    else failures.push(`${method} through ${setup.name}: ${status}`)
    return answer instanceof Error ? undefined : String(answer.headers['rotunda-context'])
  }
  const client = async (number: number): Promise<void> => {
    for (let count = 0; going; count++) {
      const key = `${number}-${count}`
      await ask('PUT', 204, key, count)
      if (count % 10 === 0) written.set(key, `value ${count} of ${key}`)
      await ask('GET', 200, key, count + 1)
      await thinkTime()
    }
  }
  /** Goes on from the context of its last answer, whichever build gave it. */
  const writer = async (): Promise<void> => {
    let context: string | undefined
    for (let turn = 0; going; turn++) {
      context = await ask('PUT', 204, 'chain', turn, context)
      await ask('GET', 200, 'chain', turn + 1)
      await thinkTime()
    }
  }
  const clients = [...[1, 2, 3].map(client), writer()]
  return {
    get done() {
      return done
    },
    async stop(): Promise<readonly string[]> {
      going = false
      await Promise.all(clients)
      return failures
    },
    /** The sampled keys that this node does not return as they were written. */
    async missingAt({ url }: TestNode): Promise<readonly string[]> {
      const missing: string[] = []
      for (const [key, value] of written)
        if ((await http('GET', kv(url, 'upgrade', key, '?r=all'))).body.toString() !== value)
          missing.push(key)
      return missing
    },
  }
}

/** The keys of a bucket, kept up to date by a watch at this very node. */
async function watchedKeys(t: ExecutionContext, { url }: TestNode, bucket: string): Promise<Set<string>> {
  const request = get(`${url}/v1/kv/${bucket}`, { headers: { Accept: 'text/event-stream' } })
  t.teardown(() => void request.destroy())
  const [response] = await once(request, 'response')
  t.is(response.statusCode, 200)
  const keys = new Set<string>()
  createInterface({ input: response })
    // The stream is aborted when the test ends.
    .on('error', () => {})
    .on('line', (line) => {
      if (!line.startsWith('data: ')) return
      const { type, key, found } = JSON.parse(line.slice('data: '.length))
      if (type === 'change') keys[found ? 'add' : 'delete'](key)
    })
  return keys
}

testWith(WITH_LEAVES, 'gets and pages that carry Merkle leaves are answered', async (t) => {
  const cluster = await TestCluster.prepare(t, { flags: ['--cache-bytes', '0'] })
  const mixed = new MixedCluster(t, cluster, WITH_LEAVES)
  mixed.nodes[2] = as(mixed.nodes[2]!)
  await mixed.start()
  const urlAt = (index: number, query = '') => kv(mixed.nodes[index]!.url, 'orders@grouped', 'ann/1', query)
  const write = async (body: string) => (await http('PUT', urlAt(2, '?replace=true'), { body })).status
  await until('groups are in use', async () => (await write('0')) === 204)
  const get = async (index: number) => [String((await http('GET', urlAt(index))).body)]
  const list = async (index: number) => {
    const path = '/v1/kv/orders@grouped?prefix=ann/&values=true'
    const { entries } = await mixed.nodes[index]!.json<{ entries: { versions: { value: string }[] }[] }>(path)
    return entries.flatMap(({ versions }) => versions.map(({ value }) => atob(value)))
  }
  let round = 0
  for (const read of [get, list]) {
    // n1 asks n2 and n3 in turn, and only n2 counts the leaves that it gets.
    const confirmed = () => mixed.nodes[1]!.metric('reads_confirmed_total')
    const before = await confirmed()
    await until('n1 has sent leaves', async () => {
      t.is(await write(String(++round)), 204)
      for (const index of [0, 0, 0, 1, 2]) t.deepEqual(await read(index), [String(round)])
      await thinkTime()
      return (await confirmed()) > before + 5
    })
  }
  t.is(await mixed.nodes[2]!.metric('frames_malformed_total'), 0)
  t.deepEqual(mixed.faults, [])
})

for (const release of MIXED)
  testWith(release, 'a rolling upgrade and back under load fails no request', async (t) => {
    const mixed = new MixedCluster(t, await TestCluster.prepare(t), release)
    await mixed.start()
    const running = load(mixed)
    t.teardown(async () => void (await running.stop()))
    const goesOn = async () => {
      const before = running.done
      await until('requests go on', () => running.done > before + 100)
    }
    await goesOn()
    for (const index of [0, 1, 2]) {
      await mixed.untilInUse(release.wire, release.storage)
      // The first and the last time, the node that is asked lacks the route.
      const asked = ['--wait', '--url', mixed.nodes[index === 1 ? 0 : index]!.url]
      t.like(await rotunda(['ok-to-stop', `n${index + 1}`, ...asked]), { code: 0, stderr: '' })
      t.like(await rotunda(['ok-to-stop', 'n1', 'n2', ...asked]), { code: 1, stderr: '' })
      await mixed.exchange(index)
      await mixed.nodes[index]!.untilSettled()
    }
    await mixed.untilInUse(WIRE, 1)
    await goesOn()
    for (const index of [0, 1, 2]) {
      await mixed.exchange(index, release)
      await mixed.untilInUse(release.wire, release.storage)
    }
    await goesOn()
    // A second attempt finds the records of the first, and starts that they do not list.
    await mixed.exchange(0)
    t.deepEqual(await running.stop(), [])
    t.deepEqual(await running.missingAt(mixed.nodes[1]!), [])
    t.deepEqual(mixed.faults, [])
  })

testWith(
  PREVIOUS,
  'watches at either release see writes, expiry and deletes through the other',
  async (t) => {
    // With one copy per key, each watch depends on what the other release tells it.
    const mixed = new MixedCluster(
      t,
      await TestCluster.prepare(t, { nodes: 2, flags: ['--n', '1'] }),
      PREVIOUS,
    )
    await mixed.start()
    await mixed.exchange(1)
    await mixed.untilInUse(PREVIOUS.wire, PREVIOUS.storage)
    const views = await Promise.all(mixed.nodes.map((node) => watchedKeys(t, node, 'b')))
    const untilSeen = (keys: readonly string[]) =>
      until(`both watches show [${keys}]`, () =>
        views.every((view) => isDeepStrictEqual(view, new Set(keys))),
      )
    const keys = Array.from({ length: 16 }, (_, number) => `k${number}`)
    const through = (number: number) => mixed.nodes[number % 2]!.url
    const [expiring, deleted] = [keys.slice(0, 8), keys.slice(8)]
    for (const [number, key] of keys.entries())
      t.is((await http('PUT', kv(through(number), 'b', key), { body: 'v' })).status, 204)
    await untilSeen(keys)
    for (const [number, key] of expiring.entries())
      t.is(
        (await http('PUT', kv(through(number), 'b', key, '?replace=true&ttl=1'), { body: 'w' })).status,
        204,
      )
    await untilSeen(deleted)
    for (const [number, key] of deleted.entries())
      t.is((await http('DELETE', kv(through(number), 'b', key))).status, 204)
    await untilSeen([])
    t.deepEqual(mixed.faults, [])
  },
)

testWith(
  BEFORE_CONDITIONS,
  'create: false waits for the last node, and its documents outlast a downgrade',
  async (t) => {
    const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
    mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_CONDITIONS)
    await mixed.start()
    const device = { beats: 0, list: [] as number[], desired: {} }
    /** Through each node and transport. The list falls, so its order is not the sorted one. */
    const use = async (refusal: string | undefined) => {
      for (const { url } of mixed.nodes.toReversed())
        for (const transport of ['websocket', 'http'] as const) {
          await using db = await connect(url, { transport, direct: false, timeoutMs: 60_000 })
          const devices = db.documents<typeof device>('devices')
          if (device.list.length === 0) await devices.set('k', device)
          const error = await devices
            .change('k', { increment: { beats: 1 } }, { create: false })
            .catch((error) => error)
          t.is(error?.reason, refusal)
          if (refusal === undefined) device.beats++
          device.list.push(100 - device.list.length)
          device.desired = { [transport]: url }
          await devices.update('k', (old) => ({ ...old!, list: [...old!.list, device.list.at(-1)!] }))
          await devices.change('k', { replace: { desired: device.desired } })
          t.deepEqual((await devices.get('k')).value, device)
        }
    }
    await use('create-needs-upgrade')
    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    await use(undefined)
    await mixed.exchange(1, BEFORE_CONDITIONS)
    await mixed.untilInUse(BEFORE_CONDITIONS.wire, 1)
    await use('create-needs-upgrade')
  },
)

testWith(
  BEFORE_DEFAULTS,
  'an update stores defaults through old and new nodes, and grouped indexes wait',
  async (t) => {
    const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2, flags: ['--n', '1'] }))
    mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_DEFAULTS)
    await mixed.start()
    const schema = z.object({ status: z.string().default('open') })
    for (const { url } of mixed.nodes) {
      await using db = await connect(url, { direct: false, timeoutMs: 60_000 })
      for (const key of 'abcdefghijkl') {
        await db.documents('tickets', { schema }).update(url + key, () => ({}))
        t.deepEqual((await db.documents('tickets').get(url + key)).value, { status: 'open' })
      }
      const { stderr } = await rotunda(['index', 'create', 'tickets', 'status', '--grouped', '--url', url])
      t.regex(stderr, /upgraded to 0\.6\.0/)
    }
  },
)

testWith(BEFORE_LIVES, 'rerun waits for the last node, and updates without it work meanwhile', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_LIVES)
  await mixed.start()
  const use = async (refusal: string | undefined) => {
    for (const { url } of mixed.nodes)
      for (const transport of ['websocket', 'http'] as const) {
        await using db = await connect(url, { transport, direct: false, timeoutMs: 60_000 })
        const counters = db.documents<{ n: number }>('counters')
        await counters.delete('k')
        await counters.set('k', { n: 0 })
        const count = (rerun: boolean) => counters.update('k', (old) => ({ n: old!.n + 1 }), { rerun })
        await count(false)
        t.is((await count(true).catch((error) => error)).reason, refusal)
        t.deepEqual((await counters.get('k')).value, { n: refusal ? 1 : 2 })
      }
  }
  await use('rerun-needs-upgrade')
  await mixed.exchange(1)
  await mixed.untilInUse(WIRE, 1)
  await use(undefined)
})

testWith(BEFORE_REPLACE, 'set and update of documents work through old and new nodes', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_REPLACE)
  await mixed.start()
  for (const { url } of mixed.nodes)
    for (const transport of ['websocket', 'http'] as const) {
      await using db = await connect(url, { transport, direct: false, timeoutMs: 60_000 })
      const carts = db.documents<{ n?: number; note?: string }>('carts')
      await carts.set('k', { n: 1 })
      await carts.change('k', { increment: { n: 1 } })
      await carts.update('k', (cart) => ({ ...cart, note: url }))
      t.deepEqual((await carts.get('k')).value, { n: 2, note: url })
      await t.throwsAsync(carts.change('k', { replace: { n: 0 } }), {
        code: 'BAD_PARAM',
        message: /upgraded/,
      })
    }
})

testWith(
  BEFORE_DOCUMENTS,
  'changes are refused until the last node is upgraded; then its client reads the JSON',
  async (t) => {
    const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
    mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_DOCUMENTS)
    await mixed.start()
    const milk = { increment: { items: { milk: 1 } } }
    for (const { url } of mixed.nodes) {
      for (const transport of ['websocket', 'http'] as const) {
        await using db = await connect(url, { transport, direct: false })
        // An old node must not take the one with a ttl for a touch.
        for (const options of [
          {},
          { ttlMs: 60_000 },
          { ttlMs: Number.POSITIVE_INFINITY },
          { return: true },
        ]) {
          const error = await db
            .documents('carts')
            .change('k', milk, options)
            .catch((error) => error)
          t.like(error, { code: 'BAD_PARAM', message: NO_DOCUMENTS.message, isIndeterminate: false })
        }
      }
      const { code, stderr } = await rotunda(['change', 'carts', 'k', JSON.stringify(milk), '--url', url])
      t.deepEqual([code, stderr], [1, `rotunda: ${NO_DOCUMENTS.message}\n`])
      t.is((await http('GET', kv(url, 'carts', 'k', '?r=all'))).status, 404)
    }
    t.false(
      (await mixed.nodes[0]!.json<{ features: string[] }>('/v1/cluster')).features.includes('documents'),
    )

    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    const urls = mixed.nodes.map(({ url }) => url)
    await using db = await connect(urls)
    const entry = pathToFileURL(join(checkoutOf(BEFORE_DOCUMENTS), 'dist', 'src', 'client', 'node.js'))
    const released = (await import(entry.href)) as { connect: typeof connect }
    for (const transport of ['websocket', 'http'] as const) {
      await using old = await released.connect(urls, { transport })
      const carts = old.bucket<object>('carts')
      await db.documents('carts').change(transport, milk)
      t.deepEqual((await carts.get(transport)).value, { items: { milk: 1 } })
      await carts.update(transport, (cart) => ({ ...cart, note: 'old' }))
      await db.documents('carts').change(transport, milk)
      for await (const event of carts.watch({ key: transport })) {
        if (event.type !== 'change') continue
        t.deepEqual(event.value, { items: { milk: 2 }, note: 'old' })
        break
      }
    }

    // After going back the document is opaque to the old node. It stays whole, with the names of its changes.
    const headers = { 'content-type': 'application/json', 'rotunda-operation': 'once' }
    const change = () => http('PATCH', kv(urls[0]!, 'carts', 'k'), { headers, body: JSON.stringify(milk) })
    const read = (index: number) => http('GET', kv(urls[index]!, 'carts', 'k'))
    t.is((await change()).status, 204)
    await mixed.exchange(1, BEFORE_DOCUMENTS)
    await mixed.untilInUse(BEFORE_DOCUMENTS.wire, 1)
    t.is((await read(1)).headers['content-type'], 'application/vnd.rotunda.document')
    t.is(`${(await read(0)).body}`, '{"items":{"milk":1}}')
    t.is((await change()).status, 400)
    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    t.is((await change()).status, 204)
    t.is(`${(await read(1)).body}`, '{"items":{"milk":1}}')
    t.deepEqual(mixed.faults, [])
  },
)

testWith(
  BEFORE_REPLACE,
  'its documents go on through an upgrade and back, and all nodes show the same at each step',
  async (t) => {
    const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }), BEFORE_REPLACE)
    await mixed.start()
    const urls = mixed.nodes.map(({ url }) => url)
    const entry = pathToFileURL(join(checkoutOf(BEFORE_REPLACE), 'dist', 'src', 'client', 'node.js'))
    await using old = await ((await import(entry.href)) as { connect: typeof connect }).connect(urls)
    const carts = old.documents('carts')
    const patch = (node: number, key: string, change: object) => {
      const request = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(change) }
      return http('PATCH', kv(urls[node]!, 'carts', key), request)
    }
    const shows = async (key: string, json: unknown) => {
      for (const url of urls) {
        const { status, body } = await http('GET', kv(url, 'carts', key, '?r=all'))
        t.deepEqual(status === 404 ? undefined : JSON.parse(`${body}`), json, `${key} at ${url}`)
      }
    }
    const milk = { increment: { items: { milk: 1 } }, add: { tags: ['a'] } }
    const cart = (count: number) => ({ items: { milk: count }, tags: ['z', 'a'] })
    for (const key of ['kept', 'deleted', 'replaced']) {
      await carts.set(key, { tags: ['z'] }, { ttlMs: 3_600_000 })
      await carts.change(key, milk)
    }

    await mixed.exchange(0)
    for (const node of [0, 1]) {
      t.is((await patch(node, 'kept', milk)).status, 204)
      const { error } = JSON.parse(`${(await patch(node, 'kept', { replace: {} })).body}`)
      t.truthy(changeUpgradeError(error), error.message)
    }
    await shows('kept', cart(3))

    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    await carts.change('kept', milk)
    t.true(await carts.touch('kept', { ttlMs: 7_200_000 }))
    await carts.delete('deleted')
    t.is((await patch(1, 'replaced', { replaceAll: { items: {}, note: null } })).status, 204)
    t.deepEqual((await carts.get('kept')).value, cart(4))

    await mixed.exchange(1, BEFORE_REPLACE)
    await mixed.untilInUse(BEFORE_REPLACE.wire, 1)
    await shows('kept', cart(4))
    await shows('deleted', undefined)
    t.is((await http('GET', kv(urls[1]!, 'carts', 'deleted', '?versions=true'))).status, 404)
    for (const node of [1, 0, 1])
      for (const key of ['kept', 'deleted', 'replaced']) t.is((await patch(node, key, milk)).status, 204)
    await shows('kept', cart(7))
    await shows('deleted', { items: { milk: 3 }, tags: ['a'] })
    await shows('replaced', { items: { milk: 3 }, tags: ['a'], note: null })
    t.true((await carts.get('kept')).expiresAt!.getTime() > Date.now() + 3_600_000)
  },
)

testWith(BEFORE_LOCKS, 'clients of both releases share one lock through old and new nodes', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_LOCKS)
  await mixed.start()
  const entry = pathToFileURL(join(checkoutOf(BEFORE_LOCKS), 'dist', 'src', 'client', 'node.js'))
  const released = (await import(entry.href)) as { connect: typeof connect }
  const options = { direct: false, timeoutMs: 60_000 }
  const clients = await Promise.all(
    mixed.nodes.flatMap(({ url }) => [
      released.connect(url, options),
      connect(url, options),
      connect(url, { ...options, transport: 'http' }),
    ]),
  )
  // Several keys, so that either node is likely to lead one.
  for (const key of ['a', 'b', 'c', 'd']) {
    let [holders, token] = [0, 0]
    const turns = clients.map(async (db) => {
      await using lock = await db.atomic('locks').lock(key)
      t.deepEqual([++holders, lock.version > token], [1, true])
      token = lock.version
      await db.atomic('locks').get(key)
      holders--
    })
    await Promise.all(turns)
    await Promise.all(clients.map((db, number) => db.atomic('values').set(key, number)))
    t.is(
      (await Promise.all(clients.map((db) => db.atomic('values').take(key)))).filter(({ found }) => found)
        .length,
      1,
    )
  }
  await Promise.all(clients.map((db) => db.close()))
  t.deepEqual(mixed.faults, [])
})

testWith(PREVIOUS, 'the doctor and the metrics show an unfinished upgrade', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, PREVIOUS)
  await mixed.start()
  const finding = `Members run different builds: n1 with ${VERSION}; n2 with ${PREVIOUS.version}`
  const labels = []
  for (const node of mixed.nodes) {
    const said = await doctor(node)
    t.true(said.includes(finding), said)
    const metrics = (await node.request('GET', '/metrics')).body.toString()
    labels.push(/^rotunda_node_info\{.*\bversion="(.*?)"/m.exec(metrics)?.[1])
  }
  // The alert RotundaVersionsMixed counts the values of this label.
  t.deepEqual(labels, [VERSION, PREVIOUS.version])
})

testWith(BEFORE_PACES, 'an older member is named by rotunda pace, and follows once upgraded', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_PACES)
  await mixed.start()
  const pace = (at: number, ...args: string[]) => rotunda(['pace', ...args, '--url', mixed.nodes[at]!.url])
  t.regex((await pace(1, 'urgent')).stderr, /runs an earlier release, which has no paces/)
  t.regex((await pace(0, 'urgent')).stdout.toString(), /^An earlier release runs on n2,/m)
  t.regex((await pace(0)).stdout.toString(), /^n1 +urgent .*\nn2 +gentle +its release/m)
  await mixed.exchange(1)
  await until('n2 follows', async () => (await mixed.nodes[1]!.metric('pace{pace="urgent"}')) === 1)
  // The older build ignores the saved register.
  await mixed.exchange(1, BEFORE_PACES)
})

testWith(
  BEFORE_ATOMIC_KEYS,
  'atomic keys wait for the last upgrade, and their first write ends the way back',
  async (t) => {
    const prepared = await TestCluster.prepare(t, { nodes: 2 })
    const mixed = new MixedCluster(t, prepared)
    mixed.nodes[1] = as(mixed.nodes[1]!, BEFORE_ATOMIC_KEYS)
    await mixed.start()
    const n1 = mixed.nodes[0]!
    const key = atomicKey(n1, 'k')
    const message = /^503 .*"NOT_READY","message":"Atomic keys work once every member is upgraded[^."]*\."/
    await t.throwsAsync(key.create('v'), { message })
    await t.throwsAsync(key.get(), { message })
    t.regex(await doctor(n1), /^now +The atomic keys of .*all keys.*: n2 runs an older build\n +Upgrade n2/m)

    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    const version = await key.create('v')
    t.is((await http('PUT', kv(n1.url, 'b', 'plain'), { body: 'v' })).status, 204)
    const backup = join(prepared.directory, 'backup')
    t.is((await rotunda(['backup', backup, '--url', n1.url])).code, 0)

    const n2 = mixed.nodes[1]!
    await n2.stop()
    const old = (more: Partial<TestNode['setup']>) => {
      const node = as(new TestNode({ ...n2.setup, ...more }), BEFORE_ATOMIC_KEYS)
      node.launch()
      t.teardown(() => node.kill())
      return node
    }
    const refusalOf = async (node: TestNode) => {
      t.deepEqual(await node.ended(), { code: 1, signal: null })
      return node.lines.filter((line) => line.startsWith('rotunda: ')).join()
    }
    t.regex(await refusalOf(old({})), /holds data, but not who it belongs to/)
    t.regex(await refusalOf(old({ directory: join(prepared.directory, 'empty') })), /n2 is too old for n1/)

    const alone = old({ name: 'alone', directory: join(prepared.directory, 'alone'), flags: n1.setup.flags })
    await alone.untilReady()
    const restored = await rotunda(['restore', backup, '--url', alone.url, '--json'])
    t.like(JSON.parse(restored.stdout.toString()), { keys: 2, written: 1, unsupported: 1 })
    t.like(restored, { code: 1 })
    t.regex(restored.stderr, /^rotunda: 1 atomic key was left out, because a member runs an older build/)
    await alone.kill()

    n2.launch()
    await mixed.untilWhole()
    t.deepEqual(await atomicKey(n2, 'k').get(), { value: 'v', version })
    t.deepEqual(mixed.faults, [])
  },
)

testWith(FIRST, 'the doctor names a member that cannot report its health', async (t) => {
  const mixed = new MixedCluster(t, await TestCluster.prepare(t, { nodes: 2 }))
  mixed.nodes[1] = as(mixed.nodes[1]!, FIRST)
  await mixed.start()
  await mixed.untilInUse(FIRST.wire, FIRST.storage)
  const [n1, n2] = mixed.nodes as [TestNode, TestNode]
  t.regex(await doctor(n1), /^later +n2 runs an older build: .*\n +Upgrade.*docs\/operate\/upgrading\.md/m)
  t.regex(await doctor(n2), /^soon +n2 runs an older build.*\n +Upgrade.*ask another one/m)
})

testWith(FIRST, 'a put that replaces is passed on to owners that do not know of it', async (t) => {
  // Of each key there is one copy: for two keys of three the present build passes it on.
  const prepared = await TestCluster.prepare(t, { flags: ['--n', '1', '--engine', 'memory'] })
  const mixed = new MixedCluster(t, prepared, FIRST)
  await mixed.start()
  await mixed.exchange(2)
  const { url } = mixed.nodes[2]!
  for (const key of Array.from({ length: 12 }, (_, number) => `key ${number}`)) {
    for (const body of ['one', 'two'])
      t.is((await http('PUT', kv(url, 'b', key, '?replace=true'), { body })).status, 204)
    t.like(await http('GET', kv(url, 'b', key)), { status: 200, body: Buffer.from('two') })
  }
  t.true((await mixed.nodes[2]!.metric('requests_forwarded_total')) > 12)
  t.deepEqual(mixed.faults, [])
})

test.serial(
  'a build that has no version in common is refused: exit, logs of both sides, status',
  async (t) => {
    const cluster = await TestCluster.start(t)
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const sentence =
      /n4 \(Rotunda [^ ]+\) speaks wire version 98 to 99 and n1 \(Rotunda [^ ]+\) 2 to 19: n4 is too new for n1/
    const n4 = as(
      new TestNode({
        ...{ name: 'n4', port: n3.setup.port, peerPort: n3.setup.peerPort },
        directory: join(cluster.directory, 'n4'),
        flags: n2.setup.flags,
      }),
      'alien',
    )
    // In the place of n3, whose ports it has.
    await n3.stop()
    n4.launch()
    t.teardown(() => n4.kill())
    t.deepEqual(await n4.ended(), { code: 1, signal: null })
    t.true(n4.lines.some((line) => line.startsWith('rotunda: ') && sentence.test(line)))
    const backwards =
      /n1 \(Rotunda [^ ]+\) speaks wire version 2 to 19 and n4 \(Rotunda [^ ]+\) 98 to 99: n1 is too old for n4/
    t.true(n1.lines.some((line) => line.includes('"peer-refused"') && backwards.test(line)))
    t.like((await n1.json<Cluster>('/v1/cluster')).refused, [{ name: 'n4', why: 'no-common-version' }])
    t.regex(
      (await rotunda(['status', '--url', n1.url])).stdout.toString(),
      /^refused: n1 .* too old for n4$/m,
    )

    // A member with its data: most of the others refuse it, so it is the one that goes.
    const alien = as(n3, 'alien')
    alien.launch()
    t.teardown(() => alien.kill())
    t.deepEqual(await alien.ended(), { code: 1, signal: null })
    t.true(alien.lines.some((line) => /^rotunda: .*no version in common.*n3 is too new for n[12]/.test(line)))
    n3.launch()
    await cluster.untilWhole()
    t.is((await n1.json<Cluster>('/v1/cluster')).members.length, 3)
  },
)

test.serial(
  'a storage version is used when every member has recorded it, and from then on needs its builds',
  async (t) => {
    const prepared = await TestCluster.prepare(t)
    const mixed = new MixedCluster(t, prepared)
    await mixed.start()
    await mixed.exchange(0, 'next')
    await mixed.exchange(1, 'next')
    await mixed.untilInUse(WIRE, 1)
    // While one member cannot read it there is a way back.
    await mixed.exchange(1)
    await mixed.untilInUse(WIRE, 1)
    await mixed.exchange(1, 'next')
    await mixed.exchange(2, 'next')
    await mixed.untilInUse(WIRE, 2)

    await mixed.nodes[2]!.stop()
    const back = as(mixed.nodes[2]!)
    back.launch()
    t.teardown(() => back.kill())
    t.deepEqual(await back.ended(), { code: 1, signal: null })
    t.true(
      back.lines.some((line) =>
        /^rotunda: This data directory is of storage version 2, and this build \(Rotunda .*\) reads 1\. It is left untouched/.test(
          line,
        ),
      ),
    )
    const { setup } = mixed.nodes[1]!
    const { port, peerPort } = back.setup
    const newcomer = new TestNode({
      ...{ ...setup, env: {}, name: 'n4', port, peerPort },
      directory: join(prepared.directory, 'n4'),
    })
    newcomer.launch()
    t.teardown(() => newcomer.kill())
    t.deepEqual(await newcomer.ended(), { code: 1, signal: null })
    t.true(
      newcomer.lines.some((line) =>
        /^rotunda: .*n4 .* storage version 1 and n1 .* 2: n4 is too old for n1/.test(line),
      ),
    )
    mixed.nodes[2]!.launch()
    await mixed.untilWhole()
    await mixed.untilInUse(WIRE, 2)
  },
)

testWith(
  FIRST,
  'a backup while one member cannot be asked by name: at its own address, and not where that is another one’s',
  async (t) => {
    // With one copy per key, a skipped member shows as missing keys.
    const prepared = await TestCluster.prepare(t, { flags: ['--n', '1'] })
    const mixed = new MixedCluster(t, prepared)
    mixed.nodes[2] = as(mixed.nodes[2]!, FIRST)
    await mixed.start()
    await mixed.untilInUse(FIRST.wire, FIRST.storage)
    const [n1, n2, n3] = mixed.nodes as [TestNode, TestNode, TestNode]
    for (let index = 0; index < 50; index++)
      t.is((await http('PUT', kv(n1.url, 'b', `k${index}`), { body: 'v' })).status, 204)
    for (const { url, setup } of [n1, n3]) {
      const copy = join(prepared.directory, `through ${setup.name}`)
      const taken = await rotunda(['backup', copy, '--url', url, '--json'])
      t.is(taken.code, 0, taken.stderr)
      t.like(JSON.parse(taken.stdout.toString()), { rows: 50, absent: [] })
      const restored = await rotunda(['restore', copy, '--url', url, '--json'])
      t.is(restored.code, 0, restored.stderr)
      t.like(JSON.parse(restored.stdout.toString()), { keys: 50, held: 0 })
    }
    await n3.stop()
    n3.launch('--advertise', `127.0.0.1:${n2.setup.port}`)
    await mixed.untilWhole()
    await until('n1 knows the new address', async () => {
      const { members } = await n1.json<{ members: { address: string }[] }>('/v1/cluster')
      return new Set(members.map(({ address }) => address)).size === 2
    })
    const refused = await rotunda(['backup', join(prepared.directory, 'refused'), '--url', n1.url])
    t.is(refused.code, 1)
    t.regex(
      refused.stderr,
      /^rotunda: n2 and n3 tell clients the same address, .* give each its own with --advertise/m,
    )
  },
)

for (const [release, grouped] of [
  [BEFORE_INDEXES, false],
  [BEFORE_GROUPED_INDEXES, true],
] as const)
  testWith(
    release,
    `${grouped ? 'grouped ' : ''}queries are refused after a downgrade, and find its writes after the next upgrade`,
    async (t) => {
      const node = (await TestCluster.start(t, { nodes: 1 })).nodes[0]!
      const [db, overHttp] = [
        await connect(node.url, { timeoutMs: 30_000 }),
        await connect(node.url, { transport: 'http' }),
      ]
      const older = as(node, release)
      t.teardown(() => Promise.all([db.close(), overHttp.close(), older.kill()]))
      const orders = db.bucket<{ status: string }>('orders')
      await orders.index('status', { grouped }).create()
      await orders.set('a/o', { status: 'open' })
      await node.stop()
      older.launch()
      await older.untilReady()
      await orders.set('a/o', { status: 'paid' })
      const entries = [['a/o', { status: 'paid' }]]
      t.deepEqual((await orders.page()).entries, entries)
      const calls = [db, overHttp]
        .map((client) => client.bucket('orders').index('status', { grouped }))
        .flatMap(({ page, create }) => [page, create])
      for (const error of await Promise.all(calls.map((call) => t.throwsAsync(call({ timeoutMs: 3_000 })))))
        t.like(error, { reason: 'indexes-need-upgrade' })
      await older.stop()
      node.launch()
      await node.untilReady()
      t.deepEqual(
        (await orders.index('status', { grouped }).page({ equals: 'paid', prefix: 'a/' })).entries,
        entries,
      )
    },
  )
