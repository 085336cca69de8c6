/** The record of builds, and which keys a build concerns. */
import test from 'ava'
import type { OpenReport } from '../../../../src/node/1-base/storage/index.js'
import { IndexBuilds } from '../../../../src/node/2-local/replica/index-builds.js'
import { indexName } from '../../../../src/protocol/indexes/definitions.js'

const bucket = Buffer.from('b')
const NAMES = [indexName({ bucket, field: 'p' }), indexName({ bucket, field: 'g', grouped: true })]
const builds = new IndexBuilds()
for (const [at, name] of NAMES.entries()) builds.add(`build${at}`, name)

test('a grouped build is resumed, unless 0.5.0 has copied it into a later record', (t) => {
  const resumed = (record: Uint8Array, boot: number) =>
    IndexBuilds.resume(record, { boot, lost: 'nothing' } as OpenReport).all.map(({ name }) => name)
  t.deepEqual(resumed(builds.record(1), 2), NAMES)
  const versionAndBoot = 9
  const copied = Buffer.concat([
    builds.record(2).subarray(0, versionAndBoot),
    builds.record(1).subarray(versionAndBoot),
  ])
  t.deepEqual(resumed(copied, 3), [NAMES[0]])
})

test('a grouped index limits the terms only of keys with a group', (t) => {
  t.deepEqual(builds.pathsOf(bucket, Buffer.from('a/1')), [['p'], ['g']])
  t.deepEqual(builds.pathsOf(bucket, Buffer.from('a')), [['p']])
})
