/** A repeat with an age is applied only where the document can tell that its first attempt was not. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { decodeOrder, encodeOrder } from '../../../../src/protocol/documents/order.js'
import { sized } from '../../../support/full-run.js'
import { DocumentReplica } from '../../../support/model/document-replica.js'

const ONE = { increment: { n: 1 } }
const LATE = { change: { increment: { late: 1 } }, operation: Buffer.from('late') }
const MINUTE_MS = 60_000

/** Calls `meanwhile` between a first attempt, which is applied or not, and its repeat. */
function repeated(replica: DocumentReplica, isApplied: boolean, meanwhile: () => void) {
  replica.nowMs += MINUTE_MS
  const firstMs = replica.nowMs
  if (isApplied) replica.write([LATE])
  meanwhile()
  const [refusal, other] = replica.write([{ ...LATE, ageMs: replica.nowMs - firstMs }, { change: ONE }])
  return [refusal?.code, other?.code, (replica.json as { late?: number }).late]
}

function change(replica: DocumentReplica, times: number): void {
  for (let left = times; left > 0; left--) replica.change(ONE, `at ${replica.nowMs}`)
}

test('a repeat never counts twice, and is refused only after as many changes as are remembered', (t) => {
  const keptNames = 20
  const counts = sized([0, 1, 19, 20, 21, 39, 40, 41, 44], [...Array(45).keys()])
  for (const before of [0, 41])
    for (const between of counts)
      for (const isApplied of [true, false]) {
        const replica = new DocumentReplica('a', { keptNames })
        change(replica, before)
        const [code, other, count] = repeated(replica, isApplied, () => change(replica, between))
        const title = `${before} before, ${between} between, applied ${isApplied}`
        t.deepEqual([other, count], [undefined, isApplied || code === undefined ? 1 : undefined], title)
        if (between < keptNames) t.is(code, undefined, title)
      }
})

test('a repeat is refused after a put since its first attempt, but not after an earlier put', (t) => {
  for (const changes of [0, 3]) {
    const [since, earlier] = [new DocumentReplica('a'), new DocumentReplica('b')]
    const put = () => {
      since.put(JSON.stringify(since.json))
      change(since, changes)
    }
    t.deepEqual(repeated(since, true, put), ['REPEAT_TOO_LATE', undefined, 1])
    earlier.put('{}')
    change(earlier, changes)
    t.deepEqual(
      repeated(earlier, false, () => change(earlier, changes)),
      [undefined, undefined, 1],
    )
  }
})

test('a repeat does not bring back a document that was deleted since its first attempt', (t) => {
  const [since, earlier] = [new DocumentReplica('a'), new DocumentReplica('b')]
  const byOlderBuild = new DocumentReplica('c')
  // The tombstone knows the name, so the repeat is answered as applied.
  t.deepEqual(
    repeated(since, true, () => since.delete()),
    [undefined, undefined, undefined],
  )
  t.deepEqual(
    repeated(byOlderBuild, true, () => byOlderBuild.deleteWithoutRemains()),
    ['REPEAT_TOO_LATE', undefined, undefined],
  )
  change(earlier, 1)
  earlier.delete()
  t.deepEqual(
    repeated(earlier, false, () => {}),
    [undefined, undefined, 1],
  )
})

test('the age reaches the owner to which a change is forwarded', (t) => {
  const order = { ...LATE, wallMs: 1, expiryMs: undefined, maxValueBytes: limits.valueBytes }
  const ages = [undefined, 0, 1_234, Number.MAX_SAFE_INTEGER].map(
    (ageMs) => decodeOrder({ ...order, expiryMs: 0, value: encodeOrder({ ...order, ageMs }) }).ageMs,
  )
  t.deepEqual(ages, [undefined, 0, 1_234, 2 ** 32 - 1])
})
