/** The record of builds, and which keys a build concerns. */
import test from 'ava'
import type { OpenReport } from '../../../../src/node/1-base/storage/index.js'
import { IndexBuilds } from '../../../../src/node/2-local/replica/index-builds.js'
import { indexName } from '../../../../src/protocol/indexes/definitions.js'

const bucket = Buffer.from('b')
const NAMES = [indexName({ bucket, field: 'p' }), indexName({ bucket, field: 'g', grouped: true })]
const builds = new IndexBuilds()
for (const [at, name] of NAMES.entries()) builds.add(`build${at}`, name)

const VERSION_AND_BOOT = 9
/** The builds of the first boot, in a record of the second. */
const copied = Buffer.concat([
  builds.record(2).subarray(0, VERSION_AND_BOOT),
  builds.record(1).subarray(VERSION_AND_BOOT),
])

test('a build that 0.11.0 has kept is resumed, and replaced by one that sets keys aside', (t) => {
  const suspects = (record: Uint8Array, boot: number) =>
    IndexBuilds.resume(record, { boot, lost: 'nothing' } as OpenReport).all.map(({ isSuspect }) => isSuspect)
  t.deepEqual([suspects(builds.record(1), 2), suspects(copied, 3)], [[false, false], [true]])
})

test('a grouped build is resumed, unless 0.5.0 has copied it into a later record', (t) => {
  const resumed = (record: Uint8Array, boot: number) =>
    IndexBuilds.resume(record, { boot, lost: 'nothing' } as OpenReport).all.map(({ name }) => name)
  t.deepEqual(resumed(builds.record(1), 2), NAMES)
  t.deepEqual(resumed(copied, 3), [NAMES[0]])
})

test('a grouped index limits the terms only of keys with a group', (t) => {
  t.deepEqual(builds.pathsOf(bucket, Buffer.from('a/1')), [['p'], ['g']])
  t.deepEqual(builds.pathsOf(bucket, Buffer.from('a')), [['p']])
})
