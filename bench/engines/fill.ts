import { setTimeout as sleep } from 'node:timers/promises'
import { toPromise } from '../../src/io/engines/gate.js'
import { type Data, Subject } from './subject.js'

const ROWS_AT_ONCE = 1_000
/** Each of LMDB's commits is synced, and writes every page anew that it touches. */
const ROWS_AT_ONCE_LMDB = 100_000

/** Room to work in, and no syncs. It is measured with others. */
const SERVER_FLAGS = [
  '--innodb-buffer-pool-size=4G',
  '--innodb-log-file-size=1G',
  '--innodb-flush-log-at-trx-commit=0',
]

/** RocksDB goes on compacting: it rests when this process has used less than a twentieth of a core for some looks. */
const LOOK_MS = 1_000
const RESTING_LOOKS = 5
const RESTING_US = 50_000

/** Makes the database that is measured later, and leaves it at rest. */
export async function fill(data: Data): Promise<void> {
  const subject = await Subject.launch(data, { serverFlags: SERVER_FLAGS, durable: false })
  await toPromise<void>((done) => subject.engine.open(done))
  await putAll(subject, data)
  await untilAtRest()
  await subject.end()
}

export async function putAll(subject: Subject, { name, keys }: Data): Promise<void> {
  const atOnce = name === 'lmdb' ? ROWS_AT_ONCE_LMDB : ROWS_AT_ONCE
  for (let from = 0; from < keys; from += atOnce) {
    const rows = Array.from({ length: Math.min(atOnce, keys - from) }, (_, index) => from + index)
    await subject.write(rows, false)
  }
}

async function untilAtRest(): Promise<void> {
  for (let looks = 0; looks < RESTING_LOOKS; ) {
    const before = process.cpuUsage()
    await sleep(LOOK_MS)
    const { user, system } = process.cpuUsage(before)
    looks = user + system < RESTING_US ? looks + 1 : 0
  }
}
