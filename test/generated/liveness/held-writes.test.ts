/**
 * Every kind of write, with its request or its answer held back, beside every kind of later write. The real client talks to
 * the real server in virtual time. Whatever arrives after the later writes must leave the key as they have left it.
 */
import test from 'ava'
import type { Client } from '../../../src/client/client.js'
import type { RotundaError } from '../../../src/client/errors.js'
import { openOn } from '../../../src/client/open.js'
import { IS_FULL, inFullRun } from '../../support/full-run.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { Prng } from '../sim/prng.js'
import { ClientNetwork } from './client-network.js'
import { HeldLine } from './held-line.js'

type Value = { by?: string; count?: number }
/** Each case has a bucket of its own, with the key `k`. */
type Write = (db: Client, bucket: string, turn: number) => Promise<unknown>

const HOUR = { ttlMs: 3_600_000 }
const MINUTES = { ttlMs: 600_000 }
/** More than a plain key (16), an atomic key (32) or a document here (8, and a block of 16) remembers. */
const MANY = 34
const HELD = { by: 'held' }

const plain = (db: Client, bucket: string) => db.bucket<Value>(bucket)
const documents = (db: Client, bucket: string) => db.documents<Value>(bucket)
const atomic = (db: Client, bucket: string) => db.atomic<number>(bucket)
const counted = ({ count = 0 }: Value = {}) => ({ by: 'later', count: count + 1 })

function writesOf(open: typeof plain | typeof documents) {
  const keys = open as typeof plain
  const contextOf = async (db: Client, bucket: string) => (await keys(db, bucket).versions('k')).context
  const set: Write = (db, bucket, count) => keys(db, bucket).set('k', { by: 'later', count }, MINUTES)
  const held: Record<string, Write> = {
    set: (db, bucket) => keys(db, bucket).set('k', HELD),
    'set with an operation': (db, bucket) => keys(db, bucket).set('k', HELD, { operation: 'evt_1' }),
    put: async (db, bucket) => keys(db, bucket).put('k', HELD, { context: await contextOf(db, bucket) }),
    update: (db, bucket) => keys(db, bucket).update('k', (value) => ({ ...counted(value), ...HELD })),
    delete: (db, bucket) => keys(db, bucket).delete('k'),
    'delete with a context': async (db, bucket) =>
      keys(db, bucket).delete('k', { context: (await contextOf(db, bucket))! }),
    touch: (db, bucket) => keys(db, bucket).touch('k', HOUR),
    clear: (db, bucket) => keys(db, bucket).clear(),
    setMany: (db, bucket) => keys(db, bucket).setMany([['k', HELD]]),
    deleteMany: (db, bucket) => keys(db, bucket).deleteMany(['k']),
  }
  const later: Record<string, Write> = {
    set,
    put: async (db, bucket, count) =>
      keys(db, bucket).put('k', { count }, { context: await contextOf(db, bucket), ...MINUTES }),
    update: (db, bucket) => keys(db, bucket).update('k', counted, MINUTES),
    delete: (db, bucket, turn) => (turn === 1 ? keys(db, bucket).delete('k') : set(db, bucket, turn)),
  }
  return {
    held,
    later,
    create: (db: Client, bucket: string) => keys(db, bucket).set('k', { by: 'first', count: 0 }, MINUTES),
    state: async (db: Client, bucket: string) =>
      (await keys(db, bucket).versions('k', { r: 'all' })).versions.map(({ value, expiresAt }) => [
        value,
        expiresAt,
      ]),
  }
}

const ofDocuments = writesOf(documents)
const versionOf = async (db: Client, bucket: string) => (await atomic(db, bucket).get('k')).version!

/** A held write whose name ends with "of a missing key" finds none. */
const TABLES = {
  'plain keys': {
    ...writesOf(plain),
    held: {
      ...writesOf(plain).held,
      'delete of a missing key': writesOf(plain).held.delete!,
      'touch of a missing key': writesOf(plain).held.touch!,
    },
  },
  documents: {
    ...ofDocuments,
    held: {
      ...ofDocuments.held,
      change: (db, bucket) => documents(db, bucket).change('k', { set: HELD, increment: { count: 100 } }),
      'removal of a missing key': (db, bucket) => documents(db, bucket).change('k', { set: { by: null } }),
    },
    later: {
      ...ofDocuments.later,
      change: (db, bucket) =>
        documents(db, bucket).change('k', { set: { by: 'later' }, increment: { count: 1 } }),
    },
  },
  'atomic keys': {
    held: {
      'create of a missing key': (db, bucket) => atomic(db, bucket).create('k', 100),
      replace: async (db, bucket) =>
        atomic(db, bucket).replace('k', 100, { version: await versionOf(db, bucket) }),
      update: (db, bucket) => atomic(db, bucket).update('k', (count = 0) => count + 100),
      'delete with a version': async (db, bucket) =>
        atomic(db, bucket).delete('k', { version: await versionOf(db, bucket) }),
      delete: (db, bucket) => atomic(db, bucket).delete('k'),
      set: (db, bucket) => atomic(db, bucket).set('k', 100),
      take: (db, bucket) => atomic(db, bucket).take('k'),
      increment: (db, bucket) => atomic(db, bucket).increment('k', 100),
    },
    later: {
      set: (db, bucket, turn) => atomic(db, bucket).set('k', turn),
      increment: (db, bucket) => atomic(db, bucket).increment('k'),
      delete: (db, bucket, turn) =>
        turn === 1 ? atomic(db, bucket).delete('k') : atomic(db, bucket).set('k', turn),
    },
    create: (db, bucket) => atomic(db, bucket).create('k', 0),
    state: (db, bucket) => atomic(db, bucket).get('k'),
  },
} satisfies Record<string, Table>

interface Table {
  readonly held: Record<string, Write>
  /** `turn` counts down to 1. */
  readonly later: Record<string, Write>
  create(db: Client, bucket: string): Promise<unknown>
  state(db: Client, bucket: string): Promise<unknown>
}

function start(members: number) {
  const cluster = ScriptedCluster.formed(members, {
    cacheBytes: 2 ** 20,
    gcAfterMs: 15_000,
    atomicRestMs: 120_000,
    documentOperations: 8,
  })
  const network = new ClientNetwork(cluster, new Prng('held writes'))
  const addresses = cluster.hosts.map(({ identity }) => identity.address)
  const open = (platform = network.platform()) => openOn(platform, true, addresses, { direct: members === 3 })
  return { cluster, network, open }
}

/** What is wrong after one case, if anything. */
async function play(
  { network, open }: ReturnType<typeof start>,
  other: Client,
  table: Table,
  { name, held, direction, later, count }: Case,
): Promise<string[]> {
  const line = new HeldLine(direction)
  const db = open(line.on(network.platform()))
  if (!held.endsWith('missing key')) await table.create(other, name)
  await network.sleep(300)
  const call = table.held[held]!(db, name, 0).then(
    () => undefined,
    (error: RotundaError) => error,
  )
  if (direction === 'request') await call
  else while (line.writes === 0) await network.sleep(10)
  await network.sleep(100)
  for (let turn = count; turn > 0; turn--) await table.later[later]!(other, name, turn)
  const before = JSON.stringify(await table.state(other, name))
  const isPlayed = direction === 'request' ? line.writes > 0 : line.writes === 1
  const error = await call
  line.release()
  await network.sleep(500)
  const after = JSON.stringify(await table.state(other, name))
  await db.close()
  // A write that has failed, or has had no effect yet, may still happen once. A clear may delete what is written while it runs.
  const mayChange =
    direction === 'request' ? error !== undefined : /^(clear|(delete|removal) of a missing key)$/.test(held)
  // Only these may fail: the client does not repeat them, or no node can tell whether they were applied.
  const mayFail =
    held === 'update' && later === 'update'
      ? count > 1
      : table === TABLES['atomic keys'] ||
        (direction === 'answer' &&
          (/update|touch/.test(held) || table === TABLES.documents || (count > 1 && /operation/.test(held))))
  return [
    ...(isPlayed ? [] : ['was not played']),
    ...(after === before || mayChange ? [] : [`${before} became ${after}`]),
    ...(error === undefined || (mayFail && error.isIndeterminate) ? [] : [`${error.code}: ${error.message}`]),
  ].map((fault) => `${name}: ${fault}`)
}

interface Case {
  readonly name: string
  readonly held: string
  readonly direction: 'request' | 'answer'
  readonly later: string
  readonly count: number
}

function casesOf(table: Table): Case[] {
  return Object.keys(table.held).flatMap((held, row) =>
    (['request', 'answer'] as const).flatMap((direction) =>
      Object.keys(table.later).flatMap((later, column) =>
        (IS_FULL || (row + column) % 2 === 0 ? [1, MANY] : [1]).map((count) => {
          const name = `${held}, ${direction} held, ${count} x ${later}`
          return { name, held, direction, later, count }
        }),
      ),
    ),
  )
}

for (const members of [3, ...inFullRun(5)])
  for (const [kind, table] of Object.entries<Table>(TABLES))
    test.serial(
      `no retry and no late attempt undoes a later write of ${kind}, among ${members} members`,
      async (t) => {
        const world = start(members)
        const playAll = async () => {
          const [other, cases, faults] = [world.open(), casesOf(table), [] as string[]]
          // The first use of atomic keys takes a while.
          await table.create(other, 'first')
          while (cases.length > 0) {
            const played = cases.splice(0, 24).map((one) => play(world, other, table, one))
            faults.push(...(await Promise.all(played)).flat())
          }
          return faults
        }
        t.deepEqual(await world.network.run(playAll()), [])
      },
    )
