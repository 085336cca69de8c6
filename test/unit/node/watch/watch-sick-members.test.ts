/** A watch that goes on from a cursor, beside a sick member that cannot tell what it has changed since. */
import test from 'ava'
import type { Watch } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { decodeProgress } from '../../../../src/protocol/watch/cursor.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** The key `new` was written after the cursor. The sick member's answers of this type are lost. */
function world(lost: 'watchReplayed' | 'watchGapAnswer', size = 3) {
  const cluster = ScriptedCluster.formed(size, { minFreeBytes: 2 ** 20 })
  const [asked, other, sick] = cluster.hosts as [SimHost, SimHost, SimHost]
  /** Returns what a watch shows within a second, or within `ms`. It goes on after that. */
  const watchFrom = (cursor?: Uint8Array, ms = 1_000) => {
    const request = { bucket: BUCKET, prefix: Buffer.alloc(0), exact: false, initial: false, cursor }
    const shown = {
      events: [] as string[],
      cursor,
      close: () => asked.process!.enter('request', () => watch.close()),
    }
    let watch: Watch
    const take = () => {
      for (let event = watch.next(); event !== undefined; event = watch.next()) {
        if (event.type === 'ready' || event.type === 'cursor') shown.cursor = event.cursor
        if (event.type === 'change') shown.events.push(`${Buffer.from(event.key)}`)
        else if (event.type !== 'cursor') shown.events.push(event.type)
      }
    }
    asked.process!.enter('request', () => {
      watch = (asked.node as RotundaNode).watch(request, take) as Watch
      take()
    })
    cluster.wait(ms)
    return shown
  }
  const { cursor } = watchFrom()
  cluster.write(asked, 'put', 'new')
  const crash = (host: SimHost) => {
    cluster.kill([host])
    cluster.start([host])
    cluster.settle()
  }
  const fallSick = () => {
    sick.disk.sizeBytes = 1
    cluster.until('sick', () => (sick.node as RotundaNode).isSick)
    cluster.wait(1_000)
  }
  /** A gap is found before `ready` only in the log of a member that is not known to be sick yet. */
  const resume = (isSickFirst = true) => {
    if (isSickFirst) fallSick()
    cluster.filter(({ type }, from) => type === lost && from === sick)
    const { events } = watchFrom(cursor)
    if (!isSickFirst) fallSick()
    return [...new Set(events)]
  }
  /** A cursor names the member's log from before a crash for as long as the gap is open. */
  const hasGap = (shown: { cursor: Uint8Array | undefined }, host: SimHost) => {
    const idOf = ({ node }: SimHost) => (node as RotundaNode).nodeId
    const logIn = (one = cursor!) => decodeProgress(one, cluster.hosts.map(idOf))!.marks.get(idOf(host))!.log
    return logIn(shown.cursor) === logIn()
  }
  return { cluster, other, sick, cursor, crash, fallSick, resume, watchFrom, hasGap }
}

test('a watch from a cursor gets ready without the log of a sick member', (t) => {
  t.deepEqual(world('watchReplayed').resume(), ['new', 'ready'])
})

test('a watch from a cursor gets ready although a sick member does not report on its gap', (t) => {
  const { sick, crash, resume } = world('watchGapAnswer')
  crash(sick)
  t.deepEqual(resume(false), ['new', 'ready'])
})

test("a watch from a cursor gets ready although a sick member does not report on another's gap", (t) => {
  const { other, crash, resume } = world('watchGapAnswer', 5)
  crash(other)
  t.deepEqual(resume(), ['new', 'ready'])
})

test('a watch from a cursor waits for a sick member if the healthy logs are no majority', (t) => {
  for (const lost of ['watchReplayed', 'watchGapAnswer'] as const) {
    const { cluster, other, sick, crash, resume } = world(lost)
    if (lost === 'watchGapAnswer') crash(sick)
    cluster.kill([other])
    t.false(resume().includes('ready'), lost)
  }
  const { other, crash, resume } = world('watchReplayed')
  crash(other)
  t.false(resume().includes('ready'), 'a healthy member has a gap')
})

test('a gap stays open until a sick member has reported on it, however late', (t) => {
  const { cluster, other, sick, cursor, crash, fallSick, watchFrom, hasGap } = world('watchGapAnswer', 5)
  crash(other)
  fallSick()
  let answers = false
  cluster.filter(({ type }, from, _to, send) => {
    const isTaken = type === 'watchGapAnswer' && from === sick
    if (isTaken && answers) cluster.timeline.after(100, 'a late report', send)
    return isTaken
  })
  const shown = watchFrom(cursor, 30_000)
  t.true(shown.events.includes('ready') && hasGap(shown, other))
  answers = true
  cluster.until('closed', () => !hasGap(shown, other))
  t.true((sick.node as RotundaNode).isSick)
  t.deepEqual([...new Set(shown.events)], ['new', 'ready'])
})

test('a gap closes while other watches keep resuming from before it', (t) => {
  const { other, cursor, crash, watchFrom, hasGap } = world('watchGapAnswer')
  crash(other)
  const shown = watchFrom(cursor, 20)
  for (let resumed = 0; resumed < 1_000 && hasGap(shown, other); resumed++) watchFrom(cursor, 20).close()
  t.false(hasGap(shown, other))
})
