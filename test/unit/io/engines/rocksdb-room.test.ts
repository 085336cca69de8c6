import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { RocksdbRoom } from '../../../../src/io/engines/rocksdb/room.js'
import { DiskSpace } from '../../../../src/io/space.js'

test('a replaced table counts as free space once, also if it is deleted during the measurement', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-room-'))
  const { measure } = DiskSpace.prototype
  t.teardown(() => {
    DiskSpace.prototype.measure = measure
    rmSync(directory, { recursive: true })
  })
  const table = join(directory, '000007.sst')
  writeFileSync(table, Buffer.alloc(300))
  const room = new RocksdbRoom(directory, (name) => (name.endsWith('mem-tables') ? '5000' : undefined))

  DiskSpace.prototype.measure = (done) => done(undefined, 1_000)
  t.like(await room.measure(), { freeBytes: 1_300 })
  for (const seenBytes of [1_000, 1_300]) {
    writeFileSync(table, Buffer.alloc(300))
    DiskSpace.prototype.measure = (done) => {
      done(undefined, existsSync(table) ? seenBytes : 1_300)
      rmSync(table, { force: true })
    }
    t.like(await room.measure(), { freeBytes: 1_300 })
  }
})
