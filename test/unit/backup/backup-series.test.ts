/** A series of backups: what a point stores and moves, and that every listed point stays whole. */
import fs, { chownSync, cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { earlierKeepSeconds } from '../../../src/backup/files/retention.js'
import { loadPoint, pointAt, pointsIn } from '../../../src/backup/files/series.js'
import { StoredBackup } from '../../../src/backup/files/stored-backup.js'
import { boundsOf, RangeSource } from '../../../src/backup/range-source.js'
import { RowSorter } from '../../../src/backup/sorted-rows.js'
import { addPoint, type PointOptions } from '../../../src/backup/take/add-point.js'
import { TERMINAL } from '../../../src/cli/commands/backup/progress-bar.js'
import { joinObjects } from '../../../src/kernel/index.js'
import { cases } from '../../support/full-run.js'
import { FakeMembers, type Rows } from '../../support/model/fake-members.js'
import { objectOf } from '../../support/model/objects.js'
import { rotunda } from '../../support/processes/run.js'
import { canMount, fill, smallDisk } from '../../support/processes/small-disk.js'
import { scratchFolder } from '../../support/scratch.js'

/** Keeps only the newest point. */
const KEEP_NONE = -1
const RANGES = ['00', '7f', 'ff']
const KEYS = RANGES.flatMap((range) =>
  Array.from({ length: 12 }, (_, index) => `${range}000162${10 + index}`),
)

function world(t: ExecutionContext) {
  const scratch = scratchFolder(t)
  const cluster = new FakeMembers()
  for (const key of KEYS) cluster.set(key, objectOf('a', { value: key.repeat(10) }))
  const directory = join(scratch, 'series')
  const add = async (keepSeconds?: number, to = directory) =>
    (await addPoint(to, cluster.asMembers, TERMINAL, { keep: keepSeconds, forceKeep: true })).manifest
  return { scratch, directory, cluster, add, now: () => textOf(cluster.all[0]!.rows) }
}

function textOf(rows: Rows): string[] {
  return [...rows].map(([key, object]) => `${key} ${Buffer.from(object).toString('hex')}`).sort()
}

/** Throws if a file is damaged or missing. */
async function contentOf(backup: StoredBackup): Promise<string[]> {
  const rows: Rows = new Map()
  for (let range = 0; range < 256; range++)
    for await (const page of backup.rows(range))
      for (const { rowKey, object } of page) rows.set(Buffer.from(rowKey).toString('hex'), object)
  return textOf(rows)
}

async function listed(directory: string): Promise<Map<number, string[]>> {
  const all = new Map<number, string[]>()
  for (const point of await pointsIn(directory).catch(() => []))
    all.set(point.number, await contentOf(new StoredBackup(directory, await loadPoint(directory, point))))
  return all
}

function filesIn(directory: string): Map<string, Buffer> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => statSync(join(directory, name)).isFile())
  return new Map(files.map((name) => [name, readFileSync(join(directory, name))]))
}

test.serial('a point fetches and stores only what has changed, and changes no file', async (t) => {
  const { scratch, directory, cluster, add, now } = world(t)
  await add()
  const [first, files] = [now(), filesIn(directory)]
  const changed = [KEYS[0]!, KEYS[4]!, KEYS[5]!, '7f00016299']
  for (const key of changed) cluster.set(key, objectOf('b', { value: 'new' }))
  cluster.set(KEYS[11]!, undefined)
  cluster.sent.length = 0
  const second = await add()
  t.deepEqual(cluster.sent.sort(), changed)
  t.true(second.series!.addedBytes < 300)
  t.deepEqual([...(await listed(directory)).values()], [first, now()])
  for (const [name, bytes] of files) t.deepEqual(readFileSync(join(directory, name)), bytes, name)
  t.is(filesIn(directory).size, files.size + 3)
  t.is(second.content, (await add(undefined, join(scratch, 'full'))).content)
  t.is((await add()).series!.addedBytes, 0)
})

test.serial('a point merges owners that differ and hints, also with a member down', async (t) => {
  const { directory, cluster, add } = world(t)
  await add()
  const [n1, n2, n3] = cluster.all
  const wanted = new Map(n1!.rows)
  const addAt = (rows: Rows, key: string, actor: string) => {
    const object = objectOf(actor, { value: actor })
    rows.set(key, joinObjects(rows.get(key) ?? object, object)!)
    wanted.set(key, joinObjects(wanted.get(key) ?? object, object)!)
  }
  addAt(n1!.rows, KEYS[1]!, 'b')
  addAt(n2!.rows, KEYS[1]!, 'c')
  addAt(n2!.rows, '0000016250', 'd')
  addAt(n1!.hints, KEYS[14]!, 'e')
  addAt(n2!.hints, 'ff00016250', 'f')
  n1!.rows.delete(KEYS[20]!)
  n3!.isAway = true
  t.deepEqual((await add()).absent, ['n3'])
  t.deepEqual(await contentOf(await StoredBackup.open(directory, TERMINAL.warn)), textOf(wanted))
})

test.serial('a new point does not build on a damaged layer', async (t) => {
  const { directory, cluster, add, now } = world(t)
  await add()
  const name = [...filesIn(directory).keys()].find((one) => one.endsWith('7f.rows'))!
  const bytes = readFileSync(join(directory, name))
  bytes[bytes.length - 100]! ^= 1
  writeFileSync(join(directory, name), bytes)
  await t.throwsAsync(listed(directory), { message: /7f\.rows is damaged/ })
  cluster.set(KEYS[13]!, undefined)
  await add()
  t.deepEqual(await contentOf(await StoredBackup.open(directory, TERMINAL.warn)), now())
})

test.serial('--at takes the last point that had ended, and never passes over a damaged one', async (t) => {
  const { directory, add } = world(t)
  const [first, second] = [await add(), await add()]
  const at = async (time?: string) =>
    (await StoredBackup.open(directory, TERMINAL.warn, time)).manifest.backup
  t.is(await at(), second.backup)
  t.is(await at(second.ended!), second.backup)
  t.is(await at(new Date(Date.parse(second.ended!) - 1).toISOString()), first.backup)
  await t.throwsAsync(at('2001-01-01T00:00:00.000Z'), { message: /no point .* had ended by/ })
  writeFileSync(join(directory, 'points', `${(await pointsIn(directory))[1]!.name}.json`), '{')
  await t.throwsAsync(at(), { message: /is damaged/ })
})

test.serial(
  'a series refuses a second run at once, another cluster, and a directory with other files',
  async (t) => {
    const { scratch, cluster, add } = world(t)
    await add()
    const both = await Promise.allSettled([add(), add()])
    t.deepEqual(both.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
    await t.throwsAsync(add(undefined, scratch), { message: /is not empty, and holds no series/ })
    cluster.clusterId = 'd'.repeat(32)
    await t.throwsAsync(add(), { message: /is of another cluster/ })
  },
)

test.serial('layers do not pile up, and dropped points free their room', async (t) => {
  const { directory, cluster, add, now } = world(t)
  for (let round = 0; round < 8; round++) {
    for (const key of KEYS) cluster.set(key, objectOf('b', { value: `${round}`.repeat(100) }))
    await add()
    const newest = await StoredBackup.open(directory, TERMINAL.warn)
    t.true(newest.layers(0x7f).length <= 3)
    newest.close()
  }
  await add(KEEP_NONE)
  t.deepEqual([...(await listed(directory)).values()], [now()])
  t.is([...filesIn(directory).keys()].filter((name) => name.endsWith('.rows')).length, RANGES.length)
})

test.serial(
  'a point is dropped only when it is old by both the clock of the host and that of the cluster',
  async (t) => {
    const { directory, cluster, add } = world(t)
    const [hourMs, realNow] = [3_600_000, Date.now]
    t.teardown(() => {
      Date.now = realNow
    })
    const keptAt = async (hostHours: number, clusterHours: number) => {
      Date.now = () => realNow() + hostHours * hourMs
      cluster.aheadMs = (clusterHours - hostHours) * hourMs
      await add(3_600)
      return (await pointsIn(directory)).map(({ number }) => number)
    }
    await keptAt(0, 0)
    t.deepEqual(await keptAt(48, 0), [1, 2])
    t.deepEqual(await keptAt(0, 48), [1, 2, 3])
    // By the cluster, the third has just ended. The second is the newest of the old ones.
    t.deepEqual(await keptAt(48, 48), [2, 3, 4])
  },
)

const [DAY, WEEK] = [86_400, 7 * 86_400]

/** `run` adds a point on a given day, and returns the numbers of all points. */
function calendar(t: ExecutionContext) {
  const made = world(t)
  const realNow = Date.now
  t.teardown(() => {
    Date.now = realNow
  })
  // Only the cluster's time of a point moves: the host dates it by `new Date()`. It must be old by both.
  const run = async (day: number, options: PointOptions = { keep: WEEK }) => {
    Date.now = () => realNow() + day * DAY * 1_000
    await addPoint(made.directory, made.cluster.asMembers, TERMINAL, options)
    return (await pointsIn(made.directory)).map(({ number }) => number)
  }
  return { ...made, run }
}

test.serial(
  'after a long pause, --keep leaves the newest old point, and the newest that is whole',
  async (t) => {
    const { directory, cluster, run, now } = calendar(t)
    await run(0)
    await run(0)
    const whole = now()
    cluster.set(KEYS[0]!, undefined)
    await run(0)
    rmSync(join(directory, 'rows', (await pointsIn(directory))[2]!.name), { recursive: true })
    cluster.all[2]!.isAway = true
    await run(0)
    cluster.all[2]!.isAway = false
    t.deepEqual(await run(8), [2, 4, 5])
    t.deepEqual((await listed(directory)).get(2), whole)
  },
)

test.serial('--keep leaves the last point before each loss until it is acknowledged', async (t) => {
  const { directory, cluster, run } = calendar(t)
  const loss = { id: 'n1', name: 'n1', cause: 'disks', members: ['n1'], of: 256 } as const
  await run(0)
  await run(0)
  // The clock of the backup's host is an hour behind.
  const atMs = Date.now() + 3_600_000
  for (const partitions of [10, 10, 20, 20]) {
    cluster.losses = [{ ...loss, partitions, atMs }]
    await run(0)
  }
  t.is((await pointAt(directory, new Date(atMs).toISOString())).number, 2)
  t.deepEqual(await run(8), [2, 4, 6, 7])
  cluster.losses = []
  t.deepEqual(await run(16), [2, 7, 8])
  t.deepEqual(await run(24), [8, 9])
})

test.serial('a much shorter --keep drops nothing, however often it runs, until it is forced', async (t) => {
  const { directory, cluster, run } = calendar(t)
  await run(0)
  await run(0)
  await run(0, {})
  t.deepEqual(await run(1, { keep: 360 }), [1, 2, 3, 4])
  t.like(await addPoint(directory, cluster.asMembers, TERMINAL, { keep: 360 }), {
    dropped: 0,
    longerKeep: WEEK,
  })
  t.deepEqual(await run(1, { keep: 360, forceKeep: true }), [3, 4, 5, 6])
  t.deepEqual(await run(2, { keep: 360 }), [6, 7])
})

test('if a series records no --keep, the time that its points span counts as its --keep', (t) => {
  const points = ['2030-01-01T00:00:00Z', '2030-01-08T00:20:00Z'].map((begun) => ({
    name: '',
    number: 1,
    begun,
  }))
  t.deepEqual([earlierKeepSeconds(points, undefined), earlierKeepSeconds([], undefined)], [WEEK, 0])
})

test.serial('a point stays while it is read, and for a day after its reader was killed', async (t) => {
  const { directory, cluster, run, now } = calendar(t)
  const keep = { keep: 60 }
  await run(0, keep)
  const [killed, wanted] = [await StoredBackup.open(directory, TERMINAL.warn), now()]
  for (const key of KEYS) cluster.set(key, undefined)
  await run(0, keep)
  const reader = await StoredBackup.open(directory, TERMINAL.warn)
  await run(0, keep)
  t.deepEqual(await run(0.5, keep), [1, 2, 3, 4])
  t.deepEqual(await contentOf(killed), wanted)
  reader.close()
  t.deepEqual(await run(0.5, keep), [1, 3, 4, 5])
  t.deepEqual(await run(1.5, keep), [5, 6])
  t.deepEqual(readdirSync(directory).sort(), ['lock', 'points', 'rows'])
})

test.serial('rotunda backups does not list a point with missing files as whole', async (t) => {
  const { directory, cluster, add } = world(t)
  await add()
  cluster.set(KEYS[0]!, undefined)
  await add()
  rmSync(join(directory, 'rows', (await pointsIn(directory))[1]!.name, '00.rows'))
  const { code, stdout, stderr } = await rotunda(['backups', directory])
  t.deepEqual([code, stdout.toString().match(/whole|damaged/g)], [1, ['whole', 'damaged']])
  t.regex(stderr, /00\.rows is missing/)
})

for (const [which, lacks] of [
  ['all owners have', () => false],
  ['one owner lacks', () => true],
  ['one owner lacks in turns', (index: number) => index % 2 === 0],
] as const)
  test.serial(`a comparison holds a bounded part of the large new values that ${which}`, async (t) => {
    const cluster = new FakeMembers()
    const object = objectOf('a', { value: 'x'.repeat(2 ** 20) })
    const keys = Array.from({ length: 80 }, (_, index) => `00000162${10 + index}`)
    for (const [index, key] of keys.entries()) {
      cluster.set(key, object)
      if (lacks(index)) cluster.all[1]!.rows.delete(key)
    }
    cluster.digestRows = keys.length
    const source = new RangeSource(cluster.asMembers, await cluster.ring())
    const seen: string[] = []
    for await (const rows of source.compare(boundsOf(0), [])) {
      // Four pages of five rows are in flight.
      t.true(new Set(cluster.sent).size - seen.length <= 30)
      t.true(rows.every(({ present }) => Buffer.compare(present!, object) === 0))
      seen.push(...rows.map(({ rowKey }) => Buffer.from(rowKey).toString('hex')))
    }
    t.deepEqual(seen, keys)
  })

/** Calls `before` ahead of each operation that creates, renames or deletes a file. */
async function withSteps(before: () => void, work: () => Promise<unknown>): Promise<void> {
  const api = fs.promises as unknown as Record<string, (...args: unknown[]) => unknown>
  const real = ['open', 'writeFile', 'rename', 'rm', 'rmdir'].map((name) => [name, api[name]!] as const)
  // One at a time, so that nothing changes while `before` looks.
  let last: Promise<unknown> = Promise.resolve()
  for (const [name, call] of real)
    api[name] = (...args) => {
      if (name === 'open' && args[1] === 'r') return call(...args)
      last = last.then(() => {
        before()
        return call(...args)
      })
      return last
    }
  syncBuiltinESMExports()
  try {
    await work()
  } finally {
    for (const [name, call] of real) api[name] = call
    syncBuiltinESMExports()
  }
}

test.serial(
  'killed before any file operation, a run leaves every listed point whole, and the next goes on',
  async (t) => {
    const { scratch, directory, cluster, add, now } = world(t)
    const contents = new Map<number, string[]>()
    const remains: string[] = []
    const kill = () => {
      remains.push(join(scratch, `killed-${remains.length}`))
      cpSync(directory, remains.at(-1)!, { recursive: true })
    }
    for (const [round, keepSeconds] of [undefined, undefined, KEEP_NONE].entries()) {
      cluster.set(KEYS[round]!, objectOf('b', { value: `round ${round}` }))
      cluster.set(KEYS[30 + round]!, undefined)
      contents.set(round + 1, now())
      await withSteps(kill, () => add(keepSeconds))
    }
    const seen = new Set<string>()
    for (const killed of remains) {
      const points = await listed(killed)
      seen.add([...points.keys()].join())
      for (const [number, content] of points) t.deepEqual(content, contents.get(number), killed)
      const { series } = await add(KEEP_NONE, killed)
      t.deepEqual([...(await listed(killed)).values()], [now()], killed)
      const layers = series!.layers.flatMap((some) => some.split(' ')).filter((index) => index !== '')
      t.is(
        filesIn(killed).size,
        layers.length + 2,
        `${killed} has only its layers, one manifest and the lock`,
      )
    }
    t.deepEqual([...seen], ['', '1', '1,2', '1,2,3', '2,3', '3'])
  },
)

test('the sorter gives all rows in order, over any number of files', async (t) => {
  const keys = fc.uniqueArray(fc.stringMatching(/^[ab]{1,7}$/), { maxLength: 60, size: 'max' })
  const property = fc.property(keys, fc.boolean(), async (all, isReversed) => {
    const sorter = new RowSorter(isReversed, { rows: 3, bytes: 1_000, files: 3 })
    for (const key of all) await sorter.add([{ rowKey: Buffer.from(key), object: Buffer.from(`of ${key}`) }])
    const found: string[] = []
    for await (const page of sorter.sorted())
      found.push(...page.map(({ rowKey, object }) => `${rowKey} ${object}`))
    await sorter.close()
    const wanted = all.toSorted().map((key) => `${key} of ${key}`)
    t.deepEqual(found, isReversed ? wanted.reverse() : wanted)
  })
  await fc.assert(property, { numRuns: cases(20) })
})

const onSmallDisk = canMount() ? test.serial : test.skip

onSmallDisk('on a full disk, points older than --keep make room, and no others', async (t) => {
  const { cluster, add, now } = world(t)
  const disk = smallDisk(t, 2)
  const directory = join(disk, 'series')
  for (let point = 0; point < 4; point++) {
    for (const key of KEYS) cluster.set(key, objectOf('a', { value: `${point}` }))
    await add(undefined, directory)
  }
  const [before, files] = [await listed(directory), filesIn(directory).size]
  cluster.set(KEYS[0]!, objectOf('b', { value: 'new' }))
  fill(disk, 4_096)
  t.like(await t.throwsAsync(add(3_600, directory)), { code: 'ENOSPC', path: directory })
  t.deepEqual([await listed(directory), filesIn(directory).size], [before, files])
  await add(KEEP_NONE, directory)
  t.deepEqual([...(await listed(directory)).values()], [now()])
})

const asRoot = process.geteuid?.() === 0 ? test : test.skip

asRoot(
  `root adds no point to the series of another user${asRoot === test ? '' : ' (not run: needs root)'}`,
  async (t) => {
    const { directory, add } = world(t)
    await add()
    chownSync(join(directory, 'points'), 65_534, 65_534)
    const before = readdirSync(directory, { recursive: true })
    await t.throwsAsync(add(), { message: /belongs to the user 65534.* sudo -u '#65534'$/ })
    t.deepEqual(readdirSync(directory, { recursive: true }), before)
  },
)

test('a run says that it has deleted no rows, until the unreadable point is gone', async (t) => {
  const { directory, cluster, add } = world(t)
  const run = (keep: number) => addPoint(directory, cluster.asMembers, TERMINAL, { keep, forceKeep: true })
  await add()
  await add()
  writeFileSync(join(directory, 'points', `${(await pointsIn(directory))[0]!.name}.json`), '{')
  t.regex((await run(3_600)).unpruned!, /000001-.*cannot be read, so no old rows are deleted/)
  t.is((await run(KEEP_NONE)).unpruned, undefined)
})
