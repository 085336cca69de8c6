/** Indexes in the backups of a cluster with an older member. */
import test from 'ava'
import { indexesIn, restoreIndexes } from '../../../src/backup/indexes.js'
import type { Members } from '../../../src/backup/members.js'

const INDEX = { bucket: 'orders', atomic: false, field: 'status' }

function mixed(...answers: object[]): Members {
  return {
    isUpgraded: true,
    supportsIndexes: false,
    all: [14, 15].map((wire) => ({ speaks: { wire: [2, wire] } })),
    askAny: async () => answers.shift(),
    json: (answer: object) => answer,
  } as unknown as Members
}

test('a backup asks for indexes until a member knows of them', async (t) => {
  t.deepEqual(await indexesIn(mixed({}, { indexes: [INDEX] })), [INDEX])
  const indexes = [INDEX, { ...INDEX, grouped: true }]
  t.deepEqual(await indexesIn(mixed({ indexes: [INDEX] }, { indexes })), indexes)
  t.is(await indexesIn(mixed({}, {})), undefined)
})

test('a restore reports the indexes that an older member keeps it from creating', async (t) => {
  const failed = [{ ...INDEX, reason: 'a member runs a release before 0.5.0' }]
  t.deepEqual(await restoreIndexes(mixed({ indexes: [] }, {}), [INDEX], false), { created: [], failed })
})
