/** Transactions that commit while a backup runs, and those in the directories of stopped nodes. */
import { join } from 'node:path'
import { mock } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { StoredBackup } from '../../../src/backup/files/stored-backup.js'
import type { MemberRequest } from '../../../src/backup/members.js'
import type { Page } from '../../../src/backup/sorted-rows.js'
import { addPoint } from '../../../src/backup/take/add-point.js'
import { copyCluster } from '../../../src/backup/take/copy-cluster.js'
import { RecordScans } from '../../../src/backup/take/record-scans.js'
import { RedoLog } from '../../../src/backup/take/redo-log.js'
import { StoredTransactions } from '../../../src/backup/take/stored-transactions.js'
import { TERMINAL } from '../../../src/cli/commands/backup/progress-bar.js'
import { encodePage } from '../../../src/formats/backup-rows.js'
import { joinObjects, makeRowKey, splitRowKey } from '../../../src/kernel/index.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { atomicValueOf, decodeRegister, encodeAccepted } from '../../../src/protocol/atomic/register.js'
import { encodeTouches, rolledForward, type Touch, touchesOf } from '../../../src/protocol/backups/redo.js'
import type { ClusterState } from '../../../src/protocol/membership/state.js'
import {
  type CommittedRecord,
  encodeRecord,
  STORED_RECORDS,
} from '../../../src/protocol/transactions/record.js'
import { FakeMembers } from '../../support/model/fake-members.js'
import { MovingCluster } from '../../support/model/moving-cluster.js'
import { scratchFolder } from '../../support/scratch.js'

const BUCKET = Buffer.from('accounts')
const NOTHING = new Uint8Array(0)
const MINUTE = 60_000
const OUTPUT = { ...TERMINAL, warn: () => {} }
const STATE: ClusterState = new MovingCluster(3, 3, () => 0).nodes[0]!.state

const rowKeyOf = (key: string) => makeRowKey(atomicBucket(BUCKET), Buffer.from(key))
const keysIn = (range: number) =>
  Array.from({ length: 2_000 }, (_, at) => `${at}`).filter((key) => rowKeyOf(key)[0] === range)
/** The first two are copied first, and the other last. */
const [[EARLY, BESIDE], [LATE]] = [keysIn(0x00), keysIn(0xff)] as [[string, string], [string]]

type Writes = Record<string, number | undefined>

function recordOf(stamp: number, writes: Writes, state: CommittedRecord['state'] = 'done'): CommittedRecord {
  const parts = Object.entries(writes).map(([key, amount]) => {
    const value = amount === undefined ? undefined : Buffer.from(`${amount}`)
    return {
      bucket: BUCKET,
      key: Buffer.from(key),
      stamp,
      write: { value, attributes: NOTHING, expiryMs: 0 },
    }
  })
  return { state, digest: Buffer.alloc(16), begunMs: 1, attempt: stamp, parts }
}

const touches = (stamp: number, writes: Writes) => touchesOf(recordOf(stamp, writes), { state: STATE })

class Bank extends FakeMembers {
  mayHaveTransactions = true
  readonly records = new Map<number, Touch[]>()
  scans = 0
  /** Runs once, when the backup is halfway through the keys. */
  meanwhile: (() => void) | undefined
  #stamp = 0

  commit(writes: Writes): void {
    const all = touches(++this.#stamp, writes)
    this.records.set(this.#stamp, all)
    for (const { rowKey, written } of all) this.set(Buffer.from(rowKey).toString('hex'), written)
  }

  override async ask(...[member, request]: Parameters<FakeMembers['ask']>) {
    const { meanwhile } = this
    if (request.query!.from === '8000') {
      this.meanwhile = undefined
      meanwhile?.()
    }
    return super.ask(member, request)
  }

  /** One record a page. */
  override async askAny(request?: MemberRequest) {
    if (request?.query?.of !== 'transactions') return super.askAny()
    const after = Number.parseInt(request.query.from ?? '0', 16)
    if (after === 0) this.scans++
    const rows = [...this.records]
      .filter(([id]) => id > after)
      .slice(0, 1)
      .map(([id, all]) => ({ rowKey: Uint8Array.of(id), object: encodeTouches(all) }))
    const page = { incomplete: false, ring: '0'.repeat(16), next: rows[0]?.rowKey ?? NOTHING, digests: false }
    return { status: 200, headers: {}, body: Buffer.from(encodePage({ ...page, rows })) }
  }
}

async function amountsOf(pages: AsyncIterable<Page>, amounts: Writes = {}): Promise<Writes> {
  for await (const page of pages)
    for (const { rowKey, object } of page) {
      const current = atomicValueOf(object)
      if (current) amounts[String(splitRowKey(rowKey).key)] = Number(Buffer.from(current.value))
    }
  return amounts
}

async function amountsIn(directory: string): Promise<Writes> {
  const [backup, amounts] = [await StoredBackup.open(directory, OUTPUT.warn), {}]
  for (const range of [0x00, 0xff]) await amountsOf(backup.rows(range), amounts)
  backup.close()
  return amounts
}

test.serial('a continued backup has a transaction that came between the copies of its keys', async (t) => {
  const [directory, bank] = [scratchFolder(t), new Bank()]
  bank.commit({ [EARLY]: 5, [BESIDE]: 1, [LATE]: 5 })
  bank.meanwhile = () => {
    throw new Error('interrupted')
  }
  await t.throwsAsync(copyCluster(directory, bank.asMembers, OUTPUT), { message: 'interrupted' })
  bank.commit({ [EARLY]: 4, [LATE]: 6 })
  bank.meanwhile = () => bank.commit({ [EARLY]: undefined, [LATE]: 10 })
  const { manifest } = await copyCluster(directory, bank.asMembers, OUTPUT)
  t.deepEqual(await amountsIn(directory), { [BESIDE]: 1, [LATE]: 10 })
  t.is(manifest.transactions, 'whole')
})

test.serial('each point of a series has whole transactions, and the hash of a full copy', async (t) => {
  const [scratch, bank] = [scratchFolder(t), new Bank()]
  const add = async (name: string) =>
    (await addPoint(join(scratch, name), bank.asMembers, OUTPUT, {})).manifest
  // The first transaction of the cluster, in a range that had no rows.
  bank.mayHaveTransactions = false
  bank.meanwhile = () => {
    bank.mayHaveTransactions = true
    bank.commit({ [EARLY]: 5, [BESIDE]: 1, [LATE]: 5 })
  }
  await add('series')
  t.deepEqual(await amountsIn(join(scratch, 'series')), { [EARLY]: 5, [BESIDE]: 1, [LATE]: 5 })
  // The range has no changes of its own.
  bank.meanwhile = () => bank.commit({ [EARLY]: 4, [LATE]: 6 })
  const second = await add('series')
  t.deepEqual(await amountsIn(join(scratch, 'series')), { [EARLY]: 4, [BESIDE]: 1, [LATE]: 6 })
  t.like(await add('copy'), { content: second.content, rows: second.rows, bytes: second.bytes })
  // Its layer removes a key that was deleted and collected. An old transaction does not bring that back.
  bank.set(rowKeyOf(BESIDE).toString('hex'), undefined)
  bank.meanwhile = () => bank.commit({ [EARLY]: 3, [LATE]: 7 })
  await add('series')
  t.deepEqual(await amountsIn(join(scratch, 'series')), { [EARLY]: 3, [LATE]: 7 })
})

test.serial('a cluster without atomic keys is not asked for records', async (t) => {
  const bank = new Bank()
  bank.mayHaveTransactions = false
  const { manifest } = await addPoint(scratchFolder(t), bank.asMembers, OUTPUT, {})
  t.deepEqual([bank.scans, 'transactions' in manifest], [0, false])
})

test.serial('a member that went back to 0.11.0 does not hide the transactions of the others', async (t) => {
  const [directory, bank] = [scratchFolder(t), new Bank()]
  const askAny = bank.askAny.bind(bank)
  let turn = 0
  Object.assign(bank, { atomicFloor: 1_024, mayHaveTransactions: false })
  bank.askAny = async (request) => {
    const answer = await askAny(request)
    if (request?.query?.of === 'transactions' || turn++ % bank.all.length === 0) return answer
    return { ...answer, body: Buffer.from('{"buckets":[],"indexes":[],"transactions":true}') }
  }
  bank.commit({ [EARLY]: 5, [LATE]: 5 })
  bank.meanwhile = () => bank.commit({ [EARLY]: 4, [LATE]: 6 })
  const { manifest } = await copyCluster(directory, bank.asMembers, OUTPUT)
  t.deepEqual(await amountsIn(directory), { [EARLY]: 4, [LATE]: 6 })
  t.is(manifest.transactions, 'whole')
})

/** Returns the function that lets minutes pass. */
function fakeTime(t: ExecutionContext): (minutes: number) => Promise<void> {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  t.teardown(() => mock.timers.reset())
  return async (minutes) => {
    mock.timers.tick(minutes * MINUTE)
    await turn()
  }
}

test.serial('a long backup reads records before they expire', async (t) => {
  const [pass, bank] = [fakeTime(t), new Bank()]
  await using log = new RedoLog()
  await using scans = new RecordScans(bank.asMembers, log)
  await scans.begin()
  bank.commit({ [EARLY]: 4, [LATE]: 6 })
  for (let minute = 0; minute < 30; minute++) {
    if (minute === 12) bank.records.clear()
    await pass(1)
  }
  t.true(await scans.end())
  t.is(log.count('taken'), 1)
  t.deepEqual(await amountsOf(log.writes()), { [EARLY]: 4, [LATE]: 6 })
})

test.serial('a backup that was paused for too long fails, unless there are no transactions', async (t) => {
  const pass = fakeTime(t)
  const paused = async (bank: Bank) => {
    await using log = new RedoLog()
    await using scans = new RecordScans(bank.asMembers, log)
    await scans.begin()
    await pass(11)
    return await scans.end()
  }
  const bank = new Bank()
  t.false(await paused(bank))
  bank.commit({ [EARLY]: 1 })
  await t.throwsAsync(paused(bank), { message: /could not follow the cluster's transactions for 11 minutes/ })
})

/** A key with the amount 1, or a missing one, under the hold with this stamp. */
function held(stamp: number, isMissing = false): Uint8Array {
  const state = decodeRegister(touches(1, { [EARLY]: isMissing ? undefined : 1 })[0]!.written).state!
  const hold = { transaction: Buffer.alloc(16), attempt: 1, stamp, writes: true }
  return encodeAccepted(stamp, { ...state, hold })
}

test('a row that was rolled forward replaces no later hold in its own cluster', (t) => {
  const rolled = rolledForward(held(5), touches(5, { [EARLY]: 2 })[0]!.written)!
  t.like(decodeRegister(rolled), { accepted: 5, state: { version: 5, hold: undefined } })
  const next = decodeRegister(joinObjects(rolled, held(6)))
  t.is(next.state?.hold?.stamp, 6)
  t.deepEqual(joinObjects(rolled, held(5)), joinObjects(held(5), rolled))
})

test('from directories, a key without a value gets only the write that holds it', (t) => {
  const { written } = touches(5, { [EARLY]: 2 })[0]!
  const rows = [undefined, held(7, true), held(5, true), held(5)]
  t.deepEqual(
    rows.map((row) => rolledForward(row, written, true) !== undefined),
    [false, false, true, true],
  )
})

test('a committed record counts only in a majority of sound and current directories', async (t) => {
  const [n1, n2] = STATE.facts.map(({ id }) => ({
    state: STATE,
    nodeId: id,
    isDamaged: false,
    hasAtomicKeys: true,
  }))
  const rows = [recordOf(1, { [EARLY]: 1 }), recordOf(2, { [LATE]: 2 }, 'committed')].map((record, id) => {
    const state = { ...decodeRegister(held(1)).state!, hold: undefined, value: encodeRecord(record) }
    return { rowKey: makeRowKey(STORED_RECORDS, Uint8Array.of(id)), object: encodeAccepted(9, state) }
  })
  const found = async (...stores: NonNullable<typeof n1>[]) => {
    await using transactions = new StoredTransactions(stores)
    t.deepEqual((await Array.fromAsync(transactions.withoutRecords([rows]))).flat(), [])
    return [transactions.standing, await amountsOf(transactions.writes())]
  }
  t.deepEqual(await found(n1!, n2!), ['whole', { [EARLY]: 1, [LATE]: 2 }])
  const restarted = { ...STATE, facts: STATE.facts.map((one, at) => ({ ...one, boot: one.boot + at })) }
  const refilled = { ...STATE, facts: STATE.facts.map((one) => ({ ...one, revision: 9, incomplete: true })) }
  for (const stores of [
    [n1!],
    [n1!, n1!],
    [n1!, { ...n2!, isDamaged: true }],
    [n1!, { ...n2!, state: refilled }],
    [{ ...n1!, state: restarted }, n2!],
    [n1!, n2!, { ...n2!, nodeId: 'f'.repeat(32) }],
  ])
    t.deepEqual(await found(...stores), ['partial', { [EARLY]: 1 }])
})
