/** The file of the audit log: what a line is, what becomes of it when the file goes away or takes nothing, and that refusals cannot fill a disk. */
import { chmodSync, existsSync, mkdirSync, readFileSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { AuditLog, AuditLogError, checkAuditLog } from '../../../src/io/audit-log.js'
import type { AuditEntry } from '../../../src/ports/audit.js'
import { until } from '../../support/processes/until.js'
import { scratchFolder } from '../../support/scratch.js'

const DONE: AuditEntry = {
  act: 'POST /v1/x',
  by: { token: 'root', id: '1' },
  from: '10.0.0.1',
  outcome: 'done',
}
const REFUSED: AuditEntry = { ...DONE, by: null, outcome: 'UNAUTHENTICATED' }

interface World {
  readonly path: string
  readonly audit: AuditLog
  readonly told: (readonly [string, Record<string, unknown>])[]
  lines(): Record<string, unknown>[]
}

function world(t: ExecutionContext, options: { path?: string; countedMs?: number } = {}): World {
  const directory = scratchFolder(t)
  const path = join(directory, options.path ?? 'audit.log')
  const told: [string, Record<string, unknown>][] = []
  const tell = (event: string, fields: Record<string, unknown> = {}) => void told.push([event, fields])
  const log = { debug: tell, info: tell, warn: tell, error: tell }
  const audit = new AuditLog({ path, node: 'n1', log, countedMs: options.countedMs ?? 60_000 })
  t.teardown(() => audit.close(60_000))
  const lines = () =>
    (existsSync(path) ? readFileSync(path, 'utf8') : '')
      .split('\n')
      .filter((line) => line !== '')
      .map((line) => JSON.parse(line))
  return { path, audit, told, lines }
}

test('a line for each act, in their order, for its owner alone', async (t) => {
  const { path, audit, told, lines } = world(t)
  for (let i = 0; i < 100; i++) audit.record({ ...DONE, what: { i } })
  audit.record(DONE)
  audit.record(DONE)
  await audit.close(60_000)
  t.deepEqual(
    lines().map(({ what }) => (what as { i: number } | undefined)?.i),
    [...Array(100).keys(), undefined, undefined],
  )
  t.like(lines()[0], { ...DONE, node: 'n1' })
  t.regex(String(lines()[0]!.time), /^\d{4}-\d\d-\d\dT[\d:.]+Z$/)
  if (process.platform !== 'win32') t.is(statSync(path).mode & 0o777, 0o600)
  t.deepEqual(told, [])
})

test('names cannot begin a line, or do anything to a terminal', async (t) => {
  const { path, audit, lines } = world(t)
  const bucket = 'a\n{"act":"x"}\u001b[2J\u0000\u009b2J\u202e\u2028\u007f"'
  audit.record({ ...DONE, bucket })
  await audit.close(60_000)
  t.is(lines().length, 1)
  t.is(lines()[0]!.bucket, bucket)
  t.regex(readFileSync(path, 'latin1'), /^[ -~]+\n$/)
})

test('the file may be moved away at any time', async (t) => {
  const { path, audit, lines } = world(t)
  audit.record({ ...DONE, what: 1 })
  await until('it is written', () => existsSync(path) && lines().length === 1)
  renameSync(path, `${path}.1`)
  audit.record({ ...DONE, what: 2 })
  await audit.close(60_000)
  t.deepEqual(
    lines().map(({ what }) => what),
    [2],
  )
})

test('what the file does not take is told, counted, and in the other log; later lines go into the file again', async (t) => {
  const { path, audit, told } = world(t, { path: 'later/audit.log' })
  audit.record({ ...DONE, what: 1 })
  await until('it is told', () => told.length === 2)
  audit.record({ ...DONE, what: 2 })
  await until('the next one too', () => told.length === 3)
  t.deepEqual(
    told.map(([event]) => event),
    ['audit-not-written', 'audit', 'audit'],
  )
  t.regex(String(told[0]![1].reason), /^the audit log .*audit\.log does not exist$/)
  t.like(told[1]![1], { ...DONE, what: 1 })
  for (const name of ['time', 'node']) t.false(name in told[1]![1], 'the log has its own')
  t.is(audit.notWritten, 2)
  mkdirSync(join(path, '..'))
  audit.record({ ...DONE, what: 3 })
  await audit.close(60_000)
  t.regex(readFileSync(path, 'utf8'), /^\n\{.*"what":3/)
  t.is(audit.notWritten, 2)
})

test('alike refusals are one line, and one more with their number; those of strangers leave room for others', async (t) => {
  const { audit, lines } = world(t)
  for (let i = 0; i < 1_000; i++) audit.record(REFUSED)
  for (let i = 0; i < 100_000; i++)
    audit.record({ ...REFUSED, from: `10.${1 + (i >> 16)}.${(i >> 8) & 255}.${i & 255}` })
  audit.record({ ...DONE, outcome: 'FORBIDDEN' })
  for (let i = 0; i < 5; i++) audit.record({ ...DONE, act: 'GET /v1/cluster/backup' }, true)
  audit.record(DONE)
  await audit.close(5_000)
  const all = lines()
  const kinds = limits.auditKinds / 2
  t.is(all.length, kinds + 3 + 3)
  const told = all.filter(({ more }) => more !== undefined)
  t.deepEqual(
    told.map(({ act, more }) => [act, more]),
    [
      ['POST /v1/x', 999],
      ['GET /v1/cluster/backup', 4],
      ['others', 100_000 - kinds + 1],
    ],
  )
})

test('what was counted is told every minute', async (t) => {
  const { audit, lines } = world(t, { countedMs: 50 })
  for (let i = 0; i < 3; i++) audit.record(REFUSED)
  await until('it is told', () => lines().some(({ more }) => more === 2))
  t.is(lines().length, 2)
})

test('a file that cannot be written is refused at the start', async (t) => {
  const { path } = world(t)
  await t.notThrowsAsync(checkAuditLog(path))
  const why = async (at: string) =>
    (await t.throwsAsync(checkAuditLog(at), { instanceOf: AuditLogError })).message
  t.regex(await why(join(path, '..')), /is a directory, not a file: name another file with --audit-log$/)
  t.regex(await why(join(path, '..', 'nowhere', 'a')), /is in a directory that does not exist/)
  if (process.getuid?.() === 0 || process.platform === 'win32') return
  chmodSync(path, 0o400)
  t.regex(await why(path), /may not be written by this user/)
})
