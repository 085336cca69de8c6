/** Clusters of several builds: upgrades from real releases and back, and builds with other version ranges. */
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import { VERSION } from '../../../../src/common/version.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { thinkTime } from '../../../support/full-run.js'
import { BUILD_VARIABLE } from '../../../support/processes/builds.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { type Ask, http, kv, type Reply } from '../../../support/processes/http.js'
import { LAUNCHER, rotunda } from '../../../support/processes/run.js'
import { keysOf, putAll, wrong } from '../../../support/processes/stored.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { buildRelease, launcherOf } from '../../releases/build.js'
import { isInHistory, MIXED, notRun, PREVIOUS, type Release } from '../../releases/table.js'

interface Cluster {
  readonly versions: { readonly wire: number; readonly storage: number }
  readonly refused: readonly { readonly name: string; readonly why: string; readonly reason: string }[]
  readonly members: readonly { readonly name: string; readonly speaks: { readonly wire: number[] } }[]
}

const WIRE = SPEAKS.wire.max
const PLANTER = new URL('../../../support/processes/plant-build.js', import.meta.url).href

/** A release, or the name of a patched build in builds.ts. */
type Build = Release | string

test.before('build the releases', async (t) => {
  t.timeout(30 * 60_000)
  for (const release of MIXED.filter(isInHistory)) await buildRelease(release)
})

/** Declares a test that runs a release. Where the history lacks it, the test is skipped and its title says why. */
function testWith(release: Release, title: string, run: (t: ExecutionContext) => Promise<void>): void {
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
  /** When the last exchange ended. */
  #calmSinceMs = 0
  /** Requests under way by node. */
  readonly asked = new Map<number, number>()
  readonly #replaced: TestNode[] = []

  /** The nodes are killed when the test ends. */
  constructor(t: ExecutionContext, cluster: ProcessCluster, build?: Build) {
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
    this.#calmSinceMs = Date.now()
  }

  /** Drains a node's requests, as a load balancer does. */
  async untilUnasked(index: number): Promise<void> {
    await until(`nobody asks ${this.nodes[index]!.setup.name}`, () => (this.asked.get(index) ?? 0) === 0)
  }

  /** Repeats a refused request only if the node has just suspected a member that stays, as after a stall. */
  async request({ url, lines }: TestNode, method: string, path: string, ask?: Ask): Promise<Reply> {
    const sinceMs = Math.max(Date.now() - 5_000, this.#calmSinceMs)
    const exchanged = this.nodes[this.busy]?.setup.name
    const isStall = (line: string) => {
      const { time, name } = JSON.parse(line)
      return name !== exchanged && Date.parse(time) > sinceMs
    }
    for (let attempt = 1; ; attempt++) {
      const reply = await http(method, url + path, ask)
      if (reply.status !== 503 || !reply.body.includes('QUORUM_UNMET') || attempt === 10) return reply
      // The log may come later than the answer.
      await sleep(500)
      if (!lines.some((line) => line.includes('"peer-suspected"') && isStall(line))) return reply
    }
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
    const [node, path] = [mixed.nodes[index]!, kv('', 'upgrade', key)]
    mixed.asked.set(index, (mixed.asked.get(index) ?? 0) + 1)
    const name = { 'Rotunda-Operation': `${key}-${turn}` }
    const headers = context === undefined ? name : { ...name, 'Rotunda-Context': context }
    const put = method === 'PUT' ? { body: `value ${turn} of ${key}`, headers } : {}
    const answer = await mixed.request(node, method, path, put).catch((error: Error) => error)
    mixed.asked.set(index, mixed.asked.get(index)! - 1)
    const status = answer instanceof Error ? answer.message : answer.status
    if (status === wanted) done++
    else failures.push(`${method} through ${node.setup.name}: ${status}`)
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
    async missingAt(node: TestNode): Promise<readonly string[]> {
      const missing: string[] = []
      for (const [key, value] of written)
        if ((await mixed.request(node, 'GET', kv('', 'upgrade', key, '?r=all'))).body.toString() !== value)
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

for (const release of MIXED)
  testWith(release, 'a rolling upgrade and back under load fails no request', async (t) => {
    const mixed = new MixedCluster(t, await ProcessCluster.prepare(t), release)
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
      // The first and the last time, the node that is asked runs the release.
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
      await ProcessCluster.prepare(t, { nodes: 2, flags: ['--n', '1'] }),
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

testWith(PREVIOUS, 'exact updates of all kinds count once through either release', async (t) => {
  const mixed = new MixedCluster(t, await ProcessCluster.prepare(t))
  mixed.nodes[1] = as(mixed.nodes[1]!, PREVIOUS)
  await mixed.start()
  const keys = keysOf('key', 8)
  const add = (value?: { n: number }) => ({ n: (value?.n ?? 0) + 1 })
  // Beside the previous release, an update of a plain key cannot learn the fate of an attempt that timed out.
  const inDoubt: string[] = []
  const countThrough = async ({ url }: TestNode) => {
    const db = await connect(url, { direct: false, timeoutMs: 60_000 })
    t.teardown(() => db.close())
    type Count = { n: number }
    const kinds = [db.bucket<Count>('plain'), db.documents<Count>('documents'), db.atomic<Count>('atomic')]
    await Promise.all(
      kinds.flatMap((kind, at) =>
        keys.map((key) =>
          kind.update(key, add).catch((error) => {
            if (at > 0 || !error.isIndeterminate) throw error
            inDoubt.push(key)
          }),
        ),
      ),
    )
    return kinds
  }
  const [kinds] = await Promise.all(mixed.nodes.map(countThrough))
  for (const [at, kind] of kinds!.entries())
    for (const key of keys) {
      const n = (await kind.get(key)).value?.n ?? 0
      const least = at > 0 ? 3 : 3 - inDoubt.filter((one) => one === key).length
      t.true(n >= least && n <= 3, `${key} of kind ${at} has ${n}`)
    }
  t.true(inDoubt.length <= keys.length, `${inDoubt.length} updates are in doubt`)
  t.deepEqual(mixed.faults, [])
})

testWith(PREVIOUS, "after a rollback, the repeat of a document's update counts once", async (t) => {
  const mixed = new MixedCluster(t, await ProcessCluster.prepare(t, { nodes: 1 }))
  await mixed.start()
  const deliver = async () => {
    await using db = await connect(mixed.nodes[0]!.url, { timeoutMs: 60_000 })
    const orders = db.documents<{ n: number }>('orders')
    await orders.update('k', (order) => ({ n: (order?.n ?? 0) + 1 }), { operation: 'event-1' })
    return (await orders.get('k')).value
  }
  t.deepEqual(await deliver(), { n: 1 })
  for (const build of [PREVIOUS, undefined]) {
    await mixed.exchange(0, build)
    t.deepEqual(await deliver(), { n: 1 })
  }
  t.deepEqual(mixed.faults, [])
})

testWith(PREVIOUS, 'the doctor and the metrics show an unfinished upgrade', async (t) => {
  const mixed = new MixedCluster(t, await ProcessCluster.prepare(t, { nodes: 2 }))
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

test.serial(
  'a build that has no version in common is refused: exit, logs of both sides, status',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const sentence = /n1 runs Rotunda [^ ]+, and this release links with 9\.0\.0 or later\./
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
      /n1 \(Rotunda [^ ]+\) speaks wire version 20 to 21 and n4 \(Rotunda [^ ]+\) 98 to 99: n1 is too old for n4/
    t.true(n1.lines.some((line) => line.includes('"peer-refused"') && backwards.test(line)))
    t.like((await n1.json<Cluster>('/v1/cluster')).refused, [{ name: 'n4', why: 'no-common-version' }])
    t.regex(
      (await rotunda(['status', '--url', n1.url])).stdout.toString(),
      /^refused: n1 .* too old for n4$/m,
    )

    // A member with its data ends too, and the others go on.
    const alien = as(n3, 'alien')
    alien.launch()
    t.teardown(() => alien.kill())
    t.deepEqual(await alien.ended(), { code: 1, signal: null })
    t.true(
      alien.lines.some((line) => /^rotunda: n[12] runs Rotunda .* links with 9\.0\.0 or later/.test(line)),
    )
    n3.launch()
    await cluster.untilWhole()
    t.is((await n1.json<Cluster>('/v1/cluster')).members.length, 3)
  },
)

test.serial('a cluster that is too old to link is upgraded only by stopping all members', async (t) => {
  const mixed = new MixedCluster(t, await ProcessCluster.prepare(t), 'bygone')
  await mixed.start()
  const [old1, old2, old3] = mixed.nodes as [TestNode, TestNode, TestNode]
  const [n1, n2, n3] = mixed.nodes.map((node) => as(node)) as [TestNode, TestNode, TestNode]
  t.teardown(() => Promise.all([n1, n2, n3, old3].map((node) => node.kill())))
  const keys = keysOf('key', 20)
  await putAll(old1, keys)
  const advice = (name: string) =>
    new RegExp(
      `${name} runs Rotunda [\\d.]+, and this release links with 0\\.11\\.0 or later\\. ` +
        'Upgrade every member to 0\\.11\\.0 first, or stop all members and start them with this release',
    )

  // A node that is upgraded alone exits, and the old build starts on its directory again.
  await old3.stop()
  n3.launch()
  t.deepEqual(await n3.ended(), { code: 1, signal: null })
  t.regex(n3.lines.filter((line) => line.startsWith('rotunda: ')).join(), advice('n[12]'))
  old3.launch()
  await mixed.untilWhole()
  t.deepEqual(await wrong(old3, keys, '?r=all'), [])

  // All stop, and n3 stays down. Its recorded versions must not take the cluster below this build's.
  await Promise.all([old1, old2, old3].map((node) => node.stop()))
  for (const node of [n1, n2]) node.launch()
  for (const node of [n1, n2]) await node.untilReady()
  t.is((await n1.json<Cluster>('/v1/cluster')).versions.wire, SPEAKS.wire.min)
  t.deepEqual(await wrong(n1, keys), [])

  // n3 returns with the old build. Most members refuse it, so it is the one that exits.
  old3.launch()
  await until('n1 or n2 refuses n3', () =>
    [...n1.lines, ...n2.lines].some((line) => line.includes('"peer-refused"') && advice('n3').test(line)),
  )
  t.deepEqual(await old3.ended(), { code: 1, signal: null })
  t.true(old3.lines.some((line) => /^rotunda: .*no version in common.*n3 is too old for n[12]/.test(line)))
  const later = keysOf('later', 5)
  await putAll(n2, later)

  n3.launch()
  mixed.nodes.splice(0, 3, n1, n2, n3)
  await mixed.untilWhole()
  await mixed.untilInUse(WIRE, 1)
  t.deepEqual(await wrong(n3, [...keys, ...later], '?r=all'), [])
  t.deepEqual(mixed.faults, [])
})

test.serial(
  'a storage version is used when every member has recorded it, and from then on needs its builds',
  async (t) => {
    const prepared = await ProcessCluster.prepare(t)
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
