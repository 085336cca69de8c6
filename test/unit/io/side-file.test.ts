import { spawnSync } from 'node:child_process'
import { readFileSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs'
import { open, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { DiskSideFile } from '../../../src/io/side-file.js'
import { DiskSpace } from '../../../src/io/space.js'
import { allocateBlocks, fragmentBytes } from '../../../src/kernel/index.js'
import type { Completion } from '../../../src/ports/engine.js'
import { scratchFolder } from '../../support/scratch.js'

type Slots = readonly [Uint8Array | undefined, Uint8Array | undefined]

test('slots that were never written are undefined, and looking makes no file', async (t) => {
  const directory = temporary(t)
  const file = new DiskSideFile(join(directory, 'boots'))
  t.deepEqual(await read(file), [undefined, undefined])
  t.throws(() => statSync(join(directory, 'boots')), { code: 'ENOENT' })
})

test('each slot keeps its own last content; the file has its length from the first write on', async (t) => {
  const path = join(temporary(t), 'boots')
  const file = new DiskSideFile(path)
  await write(file, 1, Buffer.from('one'))
  const { size } = statSync(path)
  t.deepEqual(await read(file), [undefined, Buffer.from('one')])
  await write(file, 0, Buffer.alloc(512, 7))
  await write(file, 1, Buffer.from('b'))
  t.deepEqual(await read(new DiskSideFile(path)), [Buffer.alloc(512, 7), Buffer.from('b')])
  t.is(statSync(path).size, size)
})

test('a side file tells whether the host has started since its last write', async (t) => {
  const path = join(temporary(t), 'boots')
  const file = new DiskSideFile(path)
  await write(file, 0, Buffer.from('one'))
  await read(file)
  t.false(file.predatesHostStart)
  utimesSync(path, 1, 1)
  await read(file)
  t.true(file.predatesHostStart)
})

test('more than a slot holds is refused, and the slot keeps what it has', async (t) => {
  const file = new DiskSideFile(join(temporary(t), 'boots'))
  await write(file, 0, Buffer.from('kept'))
  await t.throwsAsync(write(file, 0, Buffer.alloc(513)))
  t.deepEqual((await read(file))[0], Buffer.from('kept'))
})

test('a file that was cut or scribbled over still gives two slots', async (t) => {
  const path = join(temporary(t), 'boots')
  const file = new DiskSideFile(path)
  await write(file, 0, Buffer.from('first'))
  await write(file, 1, Buffer.from('second'))
  const whole = readFileSync(path)
  for (const bytes of [0, 1, 4, 4096, 4097, 4100]) {
    writeFileSync(path, whole)
    truncateSync(path, bytes)
    const slots = await read(file)
    t.is(slots.length, 2)
    t.notDeepEqual(slots[1], Buffer.from('second'))
  }
  writeFileSync(path, Buffer.alloc(8192, 0xff))
  const slots = await read(file)
  t.true(slots.every((slot) => slot !== undefined && slot.length <= 512))
})

test('a file that may not be read is an error, not an empty one', async (t) => {
  const directory = temporary(t)
  await t.throwsAsync(read(new DiskSideFile(directory)))
})

const calls = { statfs, fragmentBytes, allocateBlocks }
const noBlocks = { ...calls, allocateBlocks: () => false }

for (const [how, given] of [
  ['set aside', calls],
  ['written', noBlocks],
] as const)
  test(`the room is measured; the reserve takes some of it, once, and gives it back (${how})`, async (t) => {
    const directory = temporary(t)
    const path = join(directory, 'reserve')
    const space = new DiskSpace(path, 3 * 1024 * 1024 + 17, given)
    t.true((await asked<number>((done) => space.measure(done))) > 0)
    for (let round = 0; round < 2; round++) {
      await asked<void>((done) => space.holdReserve(done))
      t.is(statSync(path).size, 3 * 1024 * 1024 + 17)
      t.true(statSync(path).blocks * 512 >= 3 * 1024 * 1024)
    }
    truncateSync(path, 1000)
    await asked<void>((done) => space.holdReserve(done))
    t.is(statSync(path).size, 3 * 1024 * 1024 + 17)
    for (let round = 0; round < 2; round++) await asked<void>((done) => space.releaseReserve(done))
    t.throws(() => statSync(path), { code: 'ENOENT' })
  })

test('room is counted in the blocks that the file system counts in, not in those that it likes best', async (t) => {
  const MiB = 1024 * 1024
  const measured = (bsize: number, unit: number) => {
    const counted = { ...calls, statfs: async () => ({ bavail: 1000, bsize }), fragmentBytes: () => unit }
    return asked<number>((done) => new DiskSpace(join(tmpdir(), 'reserve'), 0, counted).measure(done))
  }
  t.is(await measured(MiB, 4096), 4_096_000)
  t.is(await measured(4096, 0), 4_096_000)
})

const onLinux = process.platform === 'linux' ? test : test.skip

onLinux('blocks are set aside without being written, from where the file ends', async (t) => {
  const path = join(temporary(t), 'blocks')
  const file = await open(path, 'a')
  t.true(allocateBlocks(file.fd, 0, 65_536))
  t.true(allocateBlocks(file.fd, 65_536, 100_000))
  t.is(statSync(path).size, 100_000)
  t.true(statSync(path).blocks * 512 >= 100_000)
  await file.close()
  t.false(allocateBlocks(-1, 0, 10))
})

onLinux('what a file system counts in is what df takes it for', (t) => {
  const { stdout, status } = spawnSync('stat', ['-f', '-c', '%S', tmpdir()])
  if (status === 0) t.is(fragmentBytes(tmpdir()), Number(stdout))
  t.true(fragmentBytes(tmpdir()) >= 512)
  t.is(fragmentBytes(join(tmpdir(), 'no-such-directory')), 0)
  t.is(fragmentBytes('with a zero \0'), 0)
})

function read(file: DiskSideFile): Promise<Slots> {
  return asked<Slots>((done) => file.read(done))
}

function write(file: DiskSideFile, slot: 0 | 1, bytes: Uint8Array): Promise<void> {
  return asked<void>((done) => file.write(slot, bytes, done))
}

function asked<T>(call: (done: Completion<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    call((error, result) => (error === undefined ? resolve(result) : reject(error)))
  })
}

function temporary(t: ExecutionContext): string {
  const directory = scratchFolder(t)
  return directory
}
