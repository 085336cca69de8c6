import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { LogEngine } from '../../../../../src/io/engines/log.js'
import { needing } from '../../../../support/needing.js'
import { canMount, fill, makeRoom, smallDisk } from '../../../../support/processes/small-disk.js'
import { killChildren, StorageChild, writtenValue } from '../../../../support/processes/storage-child.js'
import { rowText, StorageNode, type StorageSettings } from '../../../../support/processes/storage-node.js'
import { canTrace } from '../../../../support/processes/tracer.js'
import { scratchFolder } from '../../../../support/scratch.js'

/** Faults of a process and of a disk, provoked on LMDB and on our own log under the real guard. */
const MiB = 1024 * 1024
const VALUE_BYTES = 20_000
const LMDB = { engine: 'lmdb' } as const
const ENGINES = [LMDB, { engine: 'log' }] as const

const onSmallDisk = needing('the right to mount', canMount())
const underTracer = needing('strace', canTrace())

test.after.always(killChildren)

for (const settings of ENGINES) {
  const { engine } = settings

  test(`${engine}: calls while closing and after the close are refused, and the process lives`, async (t) => {
    const child = await StorageChild.start(temporary(t), settings)
    await child.putAll(keys('k', 20), VALUE_BYTES)
    t.is(await child.end(), 0)
  })

  test(`${engine}: killed while writing: every acknowledged write is there, under a new incarnation`, async (t) => {
    const directory = temporary(t)
    const incarnations = new Set<string>()
    const acked: string[] = []
    for (let round = 0; round < 4; round++) {
      const child = await StorageChild.start(directory, settings)
      t.like(child.report, { boot: round + 1, lost: 'nothing', clean: false })
      incarnations.add(child.report!.incarnation)
      await allThere(t, child, acked)
      child.put(keys(`round-${round}`, 2000), VALUE_BYTES)
      await child.until(() => child.acked.size >= 60 + 50 * round)
      await child.kill()
      acked.push(...child.acked)
    }
    t.is(incarnations.size, 4)
  })

  test(`${engine}: a directory that another process has open is refused, until that is killed`, async (t) => {
    const directory = temporary(t)
    const holder = await StorageChild.start(directory, settings)
    await holder.putAll(['k'], VALUE_BYTES)
    for (const from of ['this process', 'another']) {
      const message =
        from === 'another'
          ? (await StorageChild.start(directory, settings)).failure!
          : (await t.throwsAsync(new StorageNode(directory, settings).open()))!.message
      t.regex(
        message,
        /^Another process uses the data directory; it was left as it is \(.*db is locked: stop that process, or .*\)\.$/,
      )
    }
    await allThere(t, holder, ['k'])
    await holder.kill()
    const next = new StorageNode(directory, settings)
    t.is((await next.open()).lost, 'nothing')
    await t.throwsAsync(
      new StorageNode(directory, settings).open(),
      { message: /is locked/ },
      'within one process',
    )
    await next.close()
  })

  test(`${engine}: the database is emptied: told, never fresh`, async (t) => {
    const directory = await filled(t, settings)
    rmSync(join(directory, 'db'), { recursive: true })
    const node = new StorageNode(directory, settings)
    t.like(await node.open(), { fresh: false, lost: 'everything' })
    await node.close()
  })

  test(`${engine}: a damaged value is unreadable, and the rows beside it are not`, async (t) => {
    const directory = await filled(t, settings)
    const { file, bytes, at } = found(directory, writtenValue('k-7', 100))
    bytes[at + 50]! ^= 1
    writeFileSync(file, bytes)
    const node = new StorageNode(directory, settings)
    await node.open()
    const rows = (await node.read(keys('k', 20))).map(rowText)
    t.deepEqual(
      rows.map((row, index) => (row === writtenValue(`k-${index}`, VALUE_BYTES) ? 'right' : row)),
      rows.map((_, index) => (index === 7 ? 'unreadable' : 'right')),
    )
    await node.close()
  })

  onSmallDisk(
    `${engine}: the disk fills up: fenced, read, reopened when there is room; nothing acknowledged is lost by a kill`,
    async (t) => {
      const disk = smallDisk(t, 40)
      const child = await StorageChild.start(disk, settings)
      await child.putAll(keys('before', 50), VALUE_BYTES)
      fill(disk, 0)
      await child.putAll(keys('during', 500), VALUE_BYTES)
      t.regex(child.fences[0]!, /^No space left/)
      makeRoom(disk)
      // Even after reopening, rows may be refused until the free space has been measured.
      for (const key of keys('after', 50))
        while (!child.acked.has(key)) {
          child.refused.delete(key)
          await child.putAll([key], VALUE_BYTES)
        }
      t.true(child.reopens.every(({ lost }) => lost === 'nothing'))
      await child.kill()
      const next = await StorageChild.start(disk, settings)
      t.is(next.report?.lost, 'nothing')
      await allThere(t, next, [...child.acked])
      await next.kill()
    },
  )

  onSmallDisk(
    `${engine}: while the disk is full, what was acknowledged is read; a new directory is refused in one sentence, and with room again all is there`,
    async (t) => {
      const disk = smallDisk(t, 40)
      const child = await StorageChild.start(disk, settings)
      await child.putAll(keys('k', 50), VALUE_BYTES)
      fill(disk, 0)
      await child.putAll(keys('more', 500), VALUE_BYTES)
      const acked = [...child.acked]
      // Between two attempts to open it for writing, nothing can be read for a moment.
      let rows = await child.read(acked)
      while (rows.includes('unreadable')) rows = await child.read(acked)
      for (const [index, key] of acked.entries()) t.true(rows[index] === writtenValue(key, VALUE_BYTES), key)
      await child.kill()
      const full = /^There is no room on the disk to open the database; it was left as it is \(.*\)\.$/
      // Free pages within its file may be enough.
      const again = await StorageChild.start(disk, settings)
      if (again.report === undefined) t.regex(again.failure!, full)
      else await again.kill()
      t.regex((await StorageChild.start(join(disk, 'new'), settings)).failure!, full)
      makeRoom(disk)
      const next = await StorageChild.start(disk, settings)
      t.is(next.report?.lost, 'nothing')
      await allThere(t, next, acked)
      await next.kill()
    },
  )

  onSmallDisk(`${engine}: what was deleted makes room, though the file keeps its size`, async (t) => {
    const node = new StorageNode(smallDisk(t, 40), { ...settings, minFreeBytes: 12 * MiB })
    await node.open()
    const written: string[] = []
    for (const key of keys('k', 3000)) {
      if ((await node.put(key, writtenValue(key, VALUE_BYTES))) !== undefined) break
      written.push(key)
    }
    t.is(node.guard.refusal(), 'full')
    t.deepEqual(node.fences, [])
    for (const key of written) await node.drop(key)
    while (node.guard.refusal() !== undefined) await new Promise((resolve) => setTimeout(resolve, 20))
    for (const key of written.slice(0, written.length >> 1))
      t.is(await node.put(key, writtenValue(key, VALUE_BYTES)), undefined)
    t.deepEqual(node.fences, [])
    await node.close()
  })

  underTracer(
    `${engine}: a sync that fails: fenced, reopened, and nothing acknowledged is lost by a kill`,
    async (t) => {
      const directory = temporary(t)
      const tracer = ['strace', '-f', '-qq', '-o', join(directory, 'trace'), '-e', 'trace=fdatasync']
      const child = await StorageChild.start(directory, settings, [
        ...tracer,
        '-e',
        'inject=fdatasync:error=EIO:when=25',
      ])
      await child.putAll(keys('k', 300), VALUE_BYTES)
      t.true(child.fences.length > 0)
      await child.until(() => child.reopens.length === child.fences.length)
      t.true(child.reopens.every(({ lost }) => lost === 'nothing'))
      await child.putAll(keys('after', 20), VALUE_BYTES)
      await child.kill()
      const next = await StorageChild.start(directory, settings)
      t.is(next.report?.lost, 'nothing')
      t.true(child.acked.size > 20)
      await allThere(t, next, [...child.acked])
      await next.kill()
    },
  )
}

test('log: files that a process writes to are not examined', async (t) => {
  const directory = temporary(t)
  const writer = await StorageChild.start(directory, { engine: 'log' })
  writer.put(keys('k', 500), VALUE_BYTES)
  const engine = new LogEngine(join(directory, 'db'))
  const examine = () =>
    new Promise((resolve) => engine.examine((error, hasLogGap) => resolve(error?.kind ?? hasLogGap)))
  t.is(await examine(), 'locked')
  await writer.kill()
  t.is(await examine(), false)
})

test('a file that is no database, or half of one, is refused in one sentence', async (t) => {
  const directory = await filled(t, LMDB)
  const file = join(directory, 'db', 'data.mdb')
  const whole = readFileSync(file)
  truncateSync(file, whole.length >> 1)
  const damaged = /^The database is damaged and cannot be opened; it was left as it is \(.*\)\.$/
  t.regex((await StorageChild.start(directory, LMDB)).failure!, damaged)
  writeFileSync(file, Buffer.alloc(whole.length, 'letters'))
  t.regex((await StorageChild.start(directory, LMDB)).failure!, damaged)
  writeFileSync(file, whole)
  const node = new StorageNode(directory, LMDB)
  t.is((await node.open()).lost, 'nothing')
  await node.close()
})

async function allThere(t: ExecutionContext, child: StorageChild, acked: readonly string[]): Promise<void> {
  const rows = await child.read(acked)
  for (const [index, key] of acked.entries()) t.true(rows[index] === writtenValue(key, VALUE_BYTES), key)
}

function keys(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${name}-${i}`)
}

async function filled(t: ExecutionContext, settings: StorageSettings): Promise<string> {
  const directory = temporary(t)
  const child = await StorageChild.start(directory, settings)
  await child.putAll(keys('k', 100), VALUE_BYTES)
  t.is(await child.end(), 0)
  return directory
}

/** The file of the database that holds these bytes, and where. */
function found(directory: string, text: string): { file: string; bytes: Buffer; at: number } {
  for (const name of readdirSync(join(directory, 'db'))) {
    const file = join(directory, 'db', name)
    const bytes = readFileSync(file)
    const at = bytes.indexOf(text)
    if (at >= 0) return { file, bytes, at }
  }
  throw new Error(`no file holds ${text}`)
}

function temporary(t: ExecutionContext): string {
  const directory = scratchFolder(t)
  return directory
}
