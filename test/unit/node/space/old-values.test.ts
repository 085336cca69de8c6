/** What keeps `rotunda compact` from calling a node free of old values. */
import test from 'ava'
import { BucketCounts } from '../../../../src/node/2-local/replica/bucket-counts.js'
import { OldValues } from '../../../../src/node/6-features/space/old-values.js'
import { objectOf } from '../../../support/model/objects.js'
import { FakeNode, INCOMPLETE } from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../../protocol/state-machines.js'

test('OldValues waits for moved rows, a refill and hidden documents', (t) => {
  const node = new FakeNode()
  const bucketCounts = new BucketCounts()
  bucketCounts.tally.hiddenRows = 1
  INCOMPLETE(node)
  const values = new OldValues(node.deps({ cleanup: { isClean: false }, replica: { bucketCounts } }))
  const reasons: unknown[] = []
  for (const check of ['inMovedRows', 'inStaleRows', 'inDeletedDocuments'] as const)
    values[check]((obstacle) => reasons.push(obstacle?.waitsFor))
  t.regex(reasons.join(), /cleanup.*refill.*tombstone GC/)
})

test('OldValues passes a hint only if it can read it, and the owners still have its values', (t) => {
  const object = objectOf('x', { value: 'v' })
  for (const [hinted, passes] of [
    [undefined, true],
    [object, true],
    ['unreadable', false],
  ] as const) {
    const node = new FakeNode()
    const hints = {
      isCounted: true,
      readObject: (_: unknown, done: (found: unknown) => void) => done(hinted),
    }
    const coordinator = {
      read: (_: unknown, done: (found: object) => void) => done({ status: 'ok', object }),
    }
    const verdicts: boolean[] = []
    new OldValues(node.deps({ replica: { hints }, coordinator })).inHints((obstacle) =>
      verdicts.push(obstacle === undefined),
    )
    node.scanned({ records: [{ key: KEY, value: NOTHING }] })
    t.deepEqual(verdicts, [passes])
  }
})
