/** The reserved entries against their golden file. Directories hold these bytes, and members compare their digests. */
import test from 'ava'
import { ByteReader, ByteWriter } from '../../../../src/formats/bytes.js'
import { floorOf, withFloor } from '../../../../src/protocol/atomic/floor.js'
import { knowsBackupOf, lastBackupOf, withBackup } from '../../../../src/protocol/backups/last-backup.js'
import {
  bucketProperties,
  decodeBuckets,
  encodeBuckets,
  nextRegister,
} from '../../../../src/protocol/buckets/buckets.js'
import { countSettings, freedUpTo } from '../../../../src/protocol/buckets/dropped-buckets.js'
import type { BucketProperties } from '../../../../src/protocol/buckets/register.js'
import { storedRegisters } from '../../../../src/protocol/buckets/reserved-entries.js'
import { layoutOf, withMark, withNextStage } from '../../../../src/protocol/groups/layout.js'
import { type ClusterState, withBucket } from '../../../../src/protocol/membership/state.js'
import { usesTransactions, withTransactions } from '../../../../src/protocol/transactions/first-use.js'
import { bytes, golden, hex } from '../../../support/model/golden.js'

type Step = (state: ClusterState) => ClusterState

const AUTHOR = 'a'.repeat(32)
const EMPTY: ClusterState = {
  birth: { clusterId: 'c'.repeat(32), n: 3, partitions: 8, bornMs: 1 },
  changes: [],
  facts: [],
  buckets: [],
}

const set =
  (bucket: string, given?: Partial<BucketProperties>): Step =>
  (state) => {
    const properties = given && { r: undefined, w: undefined, sloppy: undefined, ...given }
    const setting = nextRegister(state.buckets, AUTHOR, bucket, properties)
    return storedRegisters(setting, state.buckets).reduce(withBucket, state)
  }
const floor =
  (value: number): Step =>
  (state) =>
    withFloor(state, AUTHOR, value)
const mark =
  (name: string): Step =>
  (state) =>
    withMark(state, Buffer.from(name))
const free =
  (stamp: number): Step =>
  (state) => ({ ...state, buckets: freedUpTo(state.buckets, stamp) })
const backup: Step = (state) => withBackup(state, 1_700_000_000_000, { overdueSeconds: 3_600 })
const restore: Step = (state) =>
  withBackup(state, 1_800_000_000_000, {
    overdueSeconds: undefined,
    restoredFrom: '0123456789abcdef'.repeat(2),
  })
const MARKS = [mark('@old'), mark(`@${'é'.repeat(120)}`)]
const SITES = [
  set('a', { r: 'local', w: 'zones', ttlMs: 5_000 }),
  set('b', { r: 1, w: 'local', newest: true }),
]

const HISTORIES: Record<string, readonly Step[]> = {
  'floor raised, then offered a lower one': [floor(2), floor(2 ** 52), floor(7)],
  'transactions in use': [withTransactions, withTransactions],
  'groups closed': [withNextStage],
  'groups in use without marks': [withNextStage, withNextStage],
  'groups sealed with marks': [...MARKS, withNextStage, withNextStage, mark('@late')],
  'groups in use with marks': [...MARKS, withNextStage, withNextStage, withNextStage],
  'backup due': [(state) => withBackup(state, 5, { overdueSeconds: 0, endedMs: 0 })],
  'backup, then restore': [backup, restore],
  'site quorums set': SITES,
  'site quorums replaced and dropped': [...SITES, set('a', { w: 2 }), set('b')],
  'horizon beside all other entries': [
    floor(2),
    withNextStage,
    backup,
    ...SITES,
    set('b'),
    set('c', { sloppy: false }),
    free(5),
  ],
}

/** All that the features read in a state, as JSON. */
function meaningOf(state: ClusterState): unknown {
  const layout = layoutOf(state)
  const meaning = {
    floor: floorOf(state),
    layout: { ...layout, ungrouped: [...layout.ungrouped].map((name) => hex(Buffer.from(name, 'latin1'))) },
    transactions: usesTransactions(state) || undefined,
    lastBackup: lastBackupOf(state),
    knowsFirstBackup: knowsBackupOf(state, backup(EMPTY)),
    properties: Object.fromEntries(bucketProperties(state.buckets)),
    settings: countSettings(state.buckets),
  }
  return JSON.parse(JSON.stringify(meaning))
}

const { cases } = golden<{ cases: Record<string, { entries: string; meaning: unknown }> }>(
  'reserved-entries.json',
)

for (const [name, steps] of Object.entries(HISTORIES))
  test(`reserved-entries.json is written and read alike: ${name}`, (t) => {
    const { entries, meaning } = cases[name]!
    const writer = new ByteWriter()
    encodeBuckets(writer, steps.reduce((state, step) => step(state), EMPTY).buckets)
    t.is(hex(writer.take()), entries)
    t.deepEqual(meaningOf({ ...EMPTY, buckets: decodeBuckets(new ByteReader(bytes(entries))) }), meaning)
  })
