/**
 * A full or failing disk under the real RocksDB. Each test mounts its own small disk, which needs the privilege to
 * mount.
 */

import { existsSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { needing } from '../../../../support/needing.js'
import { canMount, fill, makeRoom, smallDisk } from '../../../../support/processes/small-disk.js'
import { killChildren, StorageChild, writtenValue } from '../../../../support/processes/storage-child.js'
import { rowText, StorageNode } from '../../../../support/processes/storage-node.js'
import { canTrace } from '../../../../support/processes/tracer.js'
import { until } from '../../../../support/processes/until.js'
import { scratchFolder } from '../../../../support/scratch.js'

const MiB = 1024 * 1024
const DISK_MIB = 40
const VALUE_BYTES = 20_000

const onSmallDisk = needing('the right to mount', canMount())
const underTracer = needing('strace', canTrace())

test.after.always(killChildren)

onSmallDisk(
  'the disk fills up: fenced, read, reopened when there is room; nothing acknowledged is lost by a kill',
  async (t) => {
    const disk = smallDisk(t, DISK_MIB)
    const fenced = await StorageChild.start(disk)
    await fenced.putAll(keys('before', 50), VALUE_BYTES)
    fill(disk, 0)
    await fenced.putAll(keys('during', 500), VALUE_BYTES)
    t.true(fenced.refused.size > 0)
    t.regex(fenced.fences[0]!, /No space left/)
    t.deepEqual([...new Set(fenced.refused.values())].sort(), ['failed', 'fenced'])

    const acked = [...fenced.acked]
    const child = await recovered(t, fenced, disk)
    for (let probe = 0; !child.acked.has(`probe-${probe - 1}`); probe++)
      await child.putAll([`probe-${probe}`], VALUE_BYTES)
    const after = keys('after', 50)
    await child.putAll(after, VALUE_BYTES)
    t.true(after.every((key) => child.acked.has(key)))
    await child.kill()

    const node = new StorageNode(disk)
    t.is((await node.open()).lost, 'nothing')
    const all = [...acked, ...child.acked]
    const rows = await node.read(all)
    for (const [index, key] of all.entries())
      t.true(rowText(rows[index]) === writtenValue(key, VALUE_BYTES), key)
    await node.close()
  },
)

onSmallDisk(
  'below the floor rows are refused before the engine fails, and taken again when there is room',
  async (t) => {
    const disk = smallDisk(t, DISK_MIB)
    const node = new StorageNode(disk, { minFreeBytes: 12 * MiB })
    await node.open()
    t.is(await node.put('a', 'v'), undefined)
    fill(disk, 8 * MiB)
    await until('the disk counts as full', () => node.guard.refusal() === 'full')
    t.is((await node.put('b', 'v'))?.kind, 'full')
    t.is(node.guard.state, 'open')
    t.is(rowText((await node.read(['a']))[0]), 'v')
    rmSync(join(disk, 'ballast'))
    await until('there is room', () => node.guard.refusal() === undefined, 120_000)
    t.is(await node.put('b', 'v'), undefined)
    t.deepEqual(node.fences, [])
    await node.close()
  },
)

onSmallDisk('the reserve lets a full disk be reopened, and a node be started on it', async (t) => {
  const disk = smallDisk(t, DISK_MIB)
  const settings = { reserveBytes: 8 * MiB, minFreeBytes: 9 * MiB }
  const child = await StorageChild.start(disk, settings)
  const first = keys('first', 30)
  await child.putAll(first, VALUE_BYTES)
  const reserve = join(disk, 'reserve')
  await until('the reserve is made', () => existsSync(reserve) && statSync(reserve).size === 8 * MiB, 120_000)
  // Another program takes all free space between two measurements.
  fill(disk, 0)
  await child.putAll(keys('more', 200), VALUE_BYTES)
  // If a measurement came first, the rows were refused and the engine has not failed.
  for (let round = 0, probes = 0; child.fences.length === 0; round++) {
    if (round === 10) throw new Error('the engine does not fail on a full disk')
    makeRoom(disk)
    await until('rows are taken again', async () => {
      await child.putAll([`probe-${++probes}`], VALUE_BYTES)
      return child.acked.has(`probe-${probes}`)
    })
    fill(disk, 0)
    await child.putAll(keys(`again-${round}`, 200), VALUE_BYTES)
  }
  await child.until(() => child.reopens.length > 0)
  await child.putAll(keys('refused', 1), VALUE_BYTES)
  t.is(child.refused.get('refused-0'), 'full')
  t.like(child.reopens[0], { lost: 'nothing' })
  const acked = [...child.acked]
  const read = await child.read(acked)
  t.true(acked.every((key, index) => read[index] === writtenValue(key, VALUE_BYTES)))
  await child.kill()

  const node = new StorageNode(disk, settings)
  t.like(await node.open(), { lost: 'nothing', clean: false })
  t.is(node.guard.refusal(), 'full')
  const rows = await node.read(acked)
  for (const [index, key] of acked.entries())
    t.true(rowText(rows[index]) === writtenValue(key, VALUE_BYTES), key)
  rmSync(join(disk, 'ballast'))
  await until('there is room', () => node.guard.refusal() === undefined, 120_000)
  await node.close()
})

onSmallDisk(
  'a start on a full disk without a reserve says so, and with room again all is there',
  async (t) => {
    const disk = smallDisk(t, DISK_MIB)
    const child = await StorageChild.start(disk, { writeBufferBytes: 8 * MiB })
    const written = keys('k', 200)
    await child.putAll(written, VALUE_BYTES)
    await child.kill()
    fill(disk, 0)
    const error = await t.throwsAsync(new StorageNode(disk, { writeBufferBytes: 8 * MiB }).open())
    t.regex(
      error!.message,
      /^There is no room on the disk to open the database; it was left as it is \(.*\)\.$/,
    )
    rmSync(join(disk, 'ballast'))
    const node = new StorageNode(disk)
    t.is((await node.open()).lost, 'nothing')
    const rows = await node.read(written)
    for (const [index, key] of written.entries())
      t.true(rowText(rows[index]) === writtenValue(key, VALUE_BYTES), key)
    await node.close()
  },
)

underTracer(
  'a sync that fails once: fenced, reopened, and nothing acknowledged is lost by a kill',
  async (t) => {
    const directory = scratchFolder(t)
    const tracer = ['strace', '-f', '-qq', '-o', join(directory, 'trace'), '-e', 'trace=fdatasync']
    const child = await StorageChild.start(directory, {}, [
      ...tracer,
      '-e',
      'inject=fdatasync:error=EIO:when=25',
    ])
    const written = keys('k', 300)
    await child.putAll(written, VALUE_BYTES)
    t.true(child.fences.length > 0)
    await child.until(() => child.reopens.length === child.fences.length)
    t.true(child.reopens.every(({ lost }) => lost === 'nothing'))
    await child.putAll(keys('after', 20), VALUE_BYTES)
    await child.kill()
    const node = new StorageNode(directory)
    t.is((await node.open()).lost, 'nothing')
    const acked = [...child.acked]
    t.true(acked.length > 20)
    const rows = await node.read(acked)
    for (const [index, key] of acked.entries())
      t.true(rowText(rows[index]) === writtenValue(key, VALUE_BYTES), key)
    await node.close()
  },
)

function keys(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${name}-${i}`)
}

/**
 * Checks that acknowledged rows are readable and that the storage reopens once there is free space. Once in a few
 * hundred runs, RocksDB's close hangs on its own recovery. The process then exits, and a new one takes over.
 */
async function recovered(t: ExecutionContext, child: StorageChild, disk: string): Promise<StorageChild> {
  const acked = [...child.acked]
  try {
    await untilReadable(child, acked)
    makeRoom(disk)
    const reopens = child.reopens.length
    await child.until(() => child.reopens.length > reopens)
    t.like(child.reopens.at(-1), { lost: 'nothing' })
    return child
  } catch (error) {
    if (child.stuck === undefined) throw error
    t.log(child.stuck)
    makeRoom(disk)
    const next = await StorageChild.start(disk)
    t.is(next.report?.lost, 'nothing')
    await untilReadable(next, acked)
    return next
  }
}

/** While the disk is full the engine is read-only, or briefly closed for an attempt to reopen. */
async function untilReadable(child: StorageChild, acked: readonly string[]): Promise<void> {
  for (;;) {
    const rows = await child.read(acked)
    if (rows.every((row, index) => row === writtenValue(acked[index]!, VALUE_BYTES))) return
    if (rows.some((row, index) => row !== 'unreadable' && row !== writtenValue(acked[index]!, VALUE_BYTES)))
      throw new Error('an acknowledged row is missing or wrong')
  }
}
