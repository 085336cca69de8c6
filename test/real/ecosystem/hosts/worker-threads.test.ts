/** Embedded nodes in worker threads, as with `vitest --pool=threads`. */
import { join } from 'node:path'
import test from 'ava'
import { application, runNode } from './application.js'

const CHILD = join(import.meta.dirname, 'worker-threads-child.js')
const onLinux = process.platform === 'linux' ? test : test.skip

/** Only RocksDB releases the directory of a terminated worker. */
const ENDINGS = {
  rocksdb: ['stop', 'terminate', 'stop'],
  log: ['stop', 'terminate'],
  lmdb: ['stop', 'terminate'],
}

for (const [engine, endings] of Object.entries(ENDINGS)) {
  onLinux(`${engine}: process and data outlive workers that stop or are terminated`, async (t) => {
    const output = endings.map((_, index) => `${index + 1}\n`).join('')
    t.deepEqual(await runNode(application(t), CHILD, engine, 'data', ...endings), { ending: 0, output })
  })
}
