/** The log engine on a real disk, where compaction cannot write its files. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as rest } from 'node:timers/promises'
import test from 'ava'
import { LogEngine } from '../../../src/io/engines/log.js'
import type { BatchOperation, Completion } from '../../../src/ports/engine.js'

const MiB = 1024 * 1024
/** More than two segments. */
const ROWS = 80

function ended(call: (done: Completion<void>) => void): Promise<void> {
  return new Promise((resolve, reject) => call((error) => (error === undefined ? resolve() : reject(error))))
}

test('compaction that fails is told of, and that it works again', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-log-engine-'))
  const engine = new LogEngine(directory)
  const told: (string | null)[] = []
  engine.onTrouble((reason) => told.push(reason))
  const put = () => {
    const row: BatchOperation = { type: 'put', key: Buffer.from('k'), value: Buffer.alloc(MiB) }
    return ended((done) => engine.batch([row], false, done))
  }
  const until = async (isTrue: () => boolean) => {
    for (let tries = 0; tries < 100 && !isTrue(); tries++) await rest(100).then(put)
  }
  await ended((done) => engine.open(done))
  // Where the key file of the first segment is to be made.
  const [first] = readdirSync(directory).filter((name) => name.endsWith('.log'))
  const inTheWay = join(directory, first!.replace('.log', '.keys-new'))
  mkdirSync(inTheWay)
  for (let row = 0; row < ROWS; row++) await put()
  await until(() => told.length > 0)
  t.is(told.length, 1)
  t.regex(told[0] ?? '', process.platform === 'win32' ? /os error 5\)/ : /directory/i)
  rmSync(inTheWay, { recursive: true })
  await until(() => told.length > 1)
  t.deepEqual(told.slice(1), [null])
  await ended((done) => engine.close(done))
  rmSync(directory, { recursive: true })
})
