/**
 * Each cell of a real database arrives as its driver reads it, or a note names its column and a way on. Each seed fills
 * a random table, dumps it with the database's own tool, and may edit the file. A scripted user imports it, and does
 * what the output says, until nothing differs. databases/round.ts judges each output.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js'
import { Prng } from '../../generated/sim/prng.js'
import { run } from './command.js'
import type { Database } from './databases/database.js'
import { randomEdit } from './databases/edits.js'
import { CLIENT, startMariadb } from './databases/mariadb.js'
import { MONGOEXPORT, startMongodb } from './databases/mongodb.js'
import { PYTHON, startPandas } from './databases/pandas.js'
import { INITDB, startPostgres } from './databases/postgres.js'
import { Round } from './databases/round.js'
import { SQLITE, startSqlite } from './databases/sqlite.js'
import { User } from './databases/user.js'
import { failureOf, GROUP_TIMEOUT_MS, seedGroups } from './seeds.js'

// The drivers read a time without a zone in this one.
process.env.TZ = 'UTC'

const MAX_ROUNDS = 8

let cluster: TestCluster
const folder = mkdtempSync(join(tmpdir(), 'rotunda-dumps-'))
test.before(async () => {
  cluster = await startTestCluster({ sites: { default: 1 }, n: 1 })
})
test.after.always(async () => {
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

async function play(database: Database, seed: number): Promise<void> {
  const random = new Prng(`databases/${seed}`)
  const isClean = random.chance(0.6)
  const table = await database.fill(random, isClean)
  const user = new User(table, isClean && random.chance(0.6) ? randomEdit(random, table) : undefined)
  const file = join(folder, 'dump')
  for (let number = 1; ; number++) {
    const [dump, bucket] = [await user.dump(), `${seed}-${number}`]
    writeFileSync(file, dump.bytes)
    const ended = await run(cluster.urls[0]!, 'import', bucket, file, ...user.flags(dump))
    const stored = new Map<string, unknown>()
    for await (const [key, value] of cluster.bucket(bucket).entries()) stored.set(key as string, value)
    try {
      const round = new Round({ table, user, dump, isClean }, ended, stored)
      const wrong = round.checkDifferences()
      await round.checkAdvice()
      if (ended.code === 0 && wrong.length === 0) return
      const goesOn = number < MAX_ROUNDS && user.follow(ended.said, dump)
      assert.ok(goesOn, `the advice leads nowhere: ${wrong[0]?.text ?? 'rows are refused'}`)
    } catch (error) {
      const text = JSON.stringify(dump.bytes.toString('utf8', 0, 700))
      throw new Error(
        [(error as Error).message, dump.form, user.flags(dump).join(' '), text, ended.said].join('\n'),
      )
    }
  }
}

/** With the last digits of their seeds. */
const DATABASES = [
  ['PostgreSQL', INITDB, startPostgres, [0, 1, 2]],
  ['MariaDB', CLIENT, startMariadb, [3, 4]],
  ['MongoDB', MONGOEXPORT, startMongodb, [5]],
  ['SQLite', SQLITE, startSqlite, [6, 7]],
  ['pandas', PYTHON, startPandas, [8, 9]],
] as const

for (const [name, program, start, remainders] of DATABASES) {
  let started: Promise<Database> | undefined
  test.after.always(async () => (await started)?.stop())
  for (const group of seedGroups(20, 100)) {
    const seeds = group.filter((seed) => remainders.some((one) => one === seed % 10))
    if (seeds.length === 0) continue
    const declare = program === undefined ? test.serial.skip : test.serial
    declare(
      `dumps of ${name} arrive as its driver reads them, seeds ${group[0]} to ${group.at(-1)}`,
      async (t) => {
        t.timeout(GROUP_TIMEOUT_MS)
        started ??= start()
        const [database, failures] = [await started, [] as string[]]
        for (const seed of seeds) failures.push(...(await failureOf(seed, () => play(database, seed))))
        t.is(failures.length, 0, failures.join('\n\n'))
      },
    )
  }
}
