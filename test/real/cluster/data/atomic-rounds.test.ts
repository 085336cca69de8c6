/** The rounds of atomic keys on four nodes in this process, through the node's own interface. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { ABSENT, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import { type StartedNode, startNode } from '../../../../src/embedded/start-node.js'
import { systemClock } from '../../../../src/io/clock.js'
import type { WatchEvent } from '../../../../src/node/1-base/api/requests.js'
import { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { atomicValueOf } from '../../../../src/protocol/atomic/register.js'
import { WAS_PAUSED } from '../../../../src/protocol/liveness/pause-mark.js'
import type { Said } from '../../../support/model/socket-client.js'
import { until } from '../../../support/processes/until.js'

const directory = mkdtempSync(join(tmpdir(), 'rotunda-atomic-'))
const secretFile = join(directory, 'secret')
const started: StartedNode[] = []
const nodes: RotundaNode[] = []
const BUCKET = Buffer.from('b')
const NOTHING = new Uint8Array(0)
/** By how much all clocks are ahead. */
let aheadMs = 0
systemClock.wallMs = () => Date.now() + aheadMs

/** The cluster's time follows a jump only once the members have compared their clocks. */
async function setClocksAhead(ms: number): Promise<void> {
  aheadMs = ms
  await until("the cluster's time has followed", () =>
    nodes.every(({ clock }) => !clock.isChecking && Math.abs(clock.wallMs() - systemClock.wallMs()) < 500),
  )
}

async function start(index: number): Promise<void> {
  const name = `n${index}`
  const peers = started.filter((_, at) => at !== index).map(({ peerAddress }) => peerAddress)
  const quick = { gcEveryMs: 20, gcAfterMs: 0, atomicRestMs: 100, unusedEntries: 0, pruneAfterMs: 0 }
  const addresses = { listen: '127.0.0.1:0', peerListen: '127.0.0.1:0', join: peers }
  started[index] = await startNode(
    { name, data: join(directory, name), secretFile, ...addresses },
    {
      makeNode: (ports, options) => {
        nodes[index] = new RotundaNode(ports, { ...options, ...quick })
        return nodes[index]
      },
    },
  )
}

/** A loaded host pauses the nodes, and they refuse writes for a moment. Those are sent again. */
async function ask(node: number, key: string, operation: AtomicOperation): Promise<Said> {
  const request = {
    bucket: BUCKET,
    key: Buffer.from(key),
    operation,
    deadlineMs: systemClock.monotonicMs() + 20_000,
  }
  for (; ; await sleep(100)) {
    const outcome = await new Promise<Said>((resolve) => nodes[node % nodes.length]!.atomic(request, resolve))
    if (outcome.message !== WAS_PAUSED.message || systemClock.monotonicMs() > request.deadlineMs)
      return outcome
  }
}

const put = (expects: number, value: string, more = {}): AtomicOperation => {
  return {
    kind: 'put',
    expects,
    value: Buffer.from(value),
    attributes: NOTHING,
    ttlMs: 0,
    name: undefined,
    ...more,
  }
}
const text = (current: Said | undefined) => current && Buffer.from(current.value).toString()
const many = <T>(count: number, call: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)))

function replicasOf(key: string): Promise<Said> {
  const request = {
    bucket: atomicBucket(BUCKET),
    key: Buffer.from(key),
    deadlineMs: systemClock.monotonicMs() + 5_000,
  }
  return new Promise((resolve) => nodes[0]!.explain(request, resolve))
}

test.before(async () => {
  writeFileSync(secretFile, 'a secret that is long enough for a cluster', { mode: 0o600 })
  for (let index = 0; index < 4; index++) await start(index)
  await until('the cluster has formed', () =>
    nodes.every(
      (node) => node.ring().members.length === 4 && node.cluster().transfers === 0 && node.health().ready,
    ),
  )
})

test.after.always(async () => {
  await Promise.all(started.map((node) => node.stop()))
  rmSync(directory, { recursive: true, force: true })
})

test.serial('a create has one winner, whichever nodes are asked', async (t) => {
  await many(20, async (key) => {
    const outcomes = await many(12, (at) => ask(at, `name${key}`, put(ABSENT, `user${at}`)))
    const winners = outcomes.flatMap(({ result }, at) => (result === 'written' ? [`user${at}`] : []))
    t.is(winners.length, 1)
    const shown = outcomes.filter(({ result }) => result === 'refused').map(({ current }) => text(current))
    t.deepEqual(shown, Array(11).fill(winners[0]))
  })
})

test.serial('increments get each number once, under versions in the same order', async (t) => {
  const rounds = () => nodes.reduce((sum, node) => sum + node.measurements().get('atomic_rounds_total')!, 0)
  const before = rounds()
  const outcomes = await many(240, (at) => ask(at, 'hits', { kind: 'increment', by: 1, ttlMs: 0 }))
  outcomes.sort((one, other) => one.version - other.version)
  t.deepEqual(
    outcomes.map(({ count }) => count),
    Array.from({ length: 240 }, (_, at) => at + 1),
  )
  t.is(new Set(outcomes.map(({ version }) => version)).size, 240)
  t.true(rounds() - before < 100, 'increments that wait share a round')
  t.like((await ask(1, 'hits', { kind: 'get' })).current, { version: outcomes.at(-1)!.version })
})

test.serial('a named write counts once, through any node', async (t) => {
  const create = put(ABSENT, 'x', { name: Buffer.from('once') })
  const { version } = await ask(0, 'named', create)
  await ask(1, 'named', { kind: 'delete', expects: version, name: undefined })
  t.like(await ask(2, 'named', create), { result: 'written', version })
  t.is((await ask(3, 'named', { kind: 'get' })).current, undefined)
})

test.serial('an expired value stays gone when the clocks go back', async (t) => {
  await setClocksAhead(31_000)
  const { version } = await ask(0, 'lease', put(ABSENT, 'x', { ttlMs: 200 }))
  await until('it has expired', async () => (await ask(1, 'lease', { kind: 'get' })).current === undefined)
  await setClocksAhead(0)
  t.like(await ask(2, 'lease', put(version, 'renewed')), { result: 'refused', current: undefined })
})

test.serial('versions go on growing after tombstone GC, although the clocks went back', async (t) => {
  await setClocksAhead(3_600_000)
  const { version: first } = await ask(0, 'collected', put(ABSENT, 'x'))
  const { version: deleted } = await ask(0, 'collected', { kind: 'delete', expects: first, name: undefined })
  await setClocksAhead(0)
  await until('the rows are gone', async () => {
    // A read takes its key out of the round of tombstone GC.
    if (nodes.some((node) => node.cluster().tombstones > 0)) return false
    return (await replicasOf('collected')).replicas.every(({ object }: Said) => object === undefined)
  })
  for (let index = 0; index < nodes.length; index++) {
    await started[index]!.stop()
    await start(index)
    await until('all are ready', () => nodes.every((node) => node.health().ready))
  }
  t.true((await ask(1, 'collected', put(ABSENT, 'y'))).version > deleted)
  t.is(text((await ask(2, 'hits', { kind: 'get' })).current), '240', 'a live key is never pruned')
})

test.serial('a watch shows what is there, a new value and its end', async (t) => {
  await ask(0, 'w/old', put(ABSENT, 'before'))
  const story: string[] = []
  const request = {
    bucket: atomicBucket(BUCKET),
    prefix: Buffer.from('w/'),
    exact: false,
    initial: true,
    cursor: undefined,
  }
  const watch = nodes[1]!.watch(request, () => pull()) as Said
  t.teardown(() => watch.close())
  function pull(): void {
    for (let event: WatchEvent | undefined = watch.next(); event !== undefined; event = watch.next()) {
      if (event.type === 'change')
        story.push(`${Buffer.from(event.key)}=${text(atomicValueOf(event.object))}`)
      else if (event.type !== 'cursor') story.push(event.type)
    }
  }
  pull()
  await until('it is ready', () => story.includes('ready'))
  await ask(2, 'w/new', put(ABSENT, 'lease', { ttlMs: 4_000 }))
  await until('the value is shown', () => story.includes('w/new=lease'))
  await until(
    'its end is shown',
    () => story.findLast((line) => line.startsWith('w/new')) === 'w/new=undefined',
  )
  // A read that overtakes the write shows the key as missing before its value, too.
  const lines = [...new Set(story)].filter((line) => line !== 'w/new=undefined')
  t.deepEqual(lines, ['restart', 'w/old=before', 'ready', 'w/new=lease'])
})

test.serial('a plain write cannot reach an atomic key', async (t) => {
  const request = { bucket: atomicBucket(BUCKET), key: Buffer.from('hits'), kind: 'delete' } as never
  t.like(await new Promise((resolve) => nodes[0]!.write(request, resolve)), { code: 'BAD_KEY' })
})

test.serial('keys without a majority are refused at once, and nothing is written', async (t) => {
  await Promise.all([started[2]!.stop(), started[3]!.stop()])
  await until('both are missed', () =>
    nodes.slice(0, 2).every((node) => node.measurements().get('peers_connected') === 1),
  )
  const outcomes = await many(40, (at) => ask(at % 2, `few${at}`, put(ABSENT, 'x')))
  const refused = outcomes.filter(({ status }) => status === 'error')
  t.true(refused.length > 0 && refused.length < 40)
  for (const failure of refused)
    t.like(failure, {
      code: 'QUORUM_UNMET',
      begun: false,
      message: 'An atomic key needs 2 of its 3 owners, and 1 can vote.',
    })
})
