/** Freeing the properties of buckets that were dropped. */
import test from 'ava'
import * as fc from 'fast-check'
import { limits } from '../../../../src/common/limits.js'
import type { BucketSet, BucketView } from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { floorOf, withFloor } from '../../../../src/protocol/atomic/floor.js'
import { bucketProperties, mergeBuckets } from '../../../../src/protocol/buckets/buckets.js'
import { countSettings, freedUpTo } from '../../../../src/protocol/buckets/dropped-buckets.js'
import type { BucketRegister } from '../../../../src/protocol/buckets/register.js'
import { storedRegisters } from '../../../../src/protocol/buckets/reserved-entries.js'
import type { ClusterState } from '../../../../src/protocol/membership/state.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { IS_FULL } from '../../../support/full-run.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const AUTHORS = ['1', '2'].map((digit) => digit.repeat(32))
const merged = (...all: (readonly BucketRegister[])[]) => all.reduce(mergeBuckets, [])

/** Settings in the order of their stamps, as the registers that store each. */
const histories = fc
  .array(
    fc.record({
      bucket: fc.constantFrom('a', 'b', 'c'),
      author: fc.constantFrom(...AUTHORS),
      w: fc.constantFrom(undefined, 1 as const, 'all' as const, 'local' as const, 'zones' as const),
    }),
    { minLength: 1, maxLength: 12 },
  )
  .map((steps) =>
    steps.map(({ bucket, author, w }, at) => {
      const properties = w === undefined ? undefined : { r: undefined, w, sloppy: undefined }
      // Without the known registers, as if by a build that leaves a second register behind.
      return storedRegisters({ bucket, author, stamp: at + 1, properties }, []).map((one) => [one])
    }),
  )

test('freeing changes no property, whatever old states and other horizons are merged, in any order', async (t) => {
  const property = fc.property(
    histories,
    fc.array(fc.nat(), { minLength: 5, maxLength: 5 }),
    (history, picks) => {
      const [old, first, second, ...stamps] = picks.map((pick) => 1 + (pick % history.length)) as [
        number,
        number,
        number,
        number,
        number,
      ]
      const upTo = (count: number) => merged(...history.slice(0, count).flat())
      const states = [
        freedUpTo(upTo(first), Math.min(first, stamps[0])),
        freedUpTo(upTo(second), Math.min(second, stamps[1])),
        upTo(old),
      ]
      const newest = upTo(Math.max(old, first, second))
      t.deepEqual(bucketProperties(merged(...states)), bucketProperties(newest))
      t.deepEqual(merged(...states), merged(...states.toReversed(), ...states))
      t.is(countSettings(freedUpTo(newest, history.length)).dropped, 0)
    },
  )
  await fc.assert(property, { numRuns: 500 })
})

test('the floor of atomic keys outlasts the horizon', (t) => {
  const state = withFloor({ buckets: [] } as unknown as ClusterState, AUTHORS[0]!, 2)
  t.is(floorOf({ ...state, buckets: freedUpTo(state.buckets, 9) }), 2)
})

/** Sets or drops the properties of these buckets at once. Returns the failures. */
function setAll(
  cluster: ScriptedCluster,
  host: SimHost,
  names: readonly string[],
  properties?: Partial<BucketView>,
) {
  const outcomes: (BucketSet | Failure)[] = []
  const deadlineMs = host.clock.monotonicMs() + 5_000
  host.process!.enter('request', () => {
    for (const name of names)
      host.node!.setBucket({ bucket: Buffer.from(name), properties, deadlineMs }, (one) => outcomes.push(one))
  })
  cluster.until('answered', () => outcomes.length === names.length)
  return outcomes.filter((one) => one.status === 'error')
}

const tenants = (from: number, count: number) => Array.from({ length: count }, (_, at) => `t${from + at}`)
const viewOf = ({ node }: SimHost, name: string) => (node as RotundaNode).bucket(Buffer.from(name))
const FREED = 'bucket-properties-freed'

test('nothing is freed while a member is down, and what it sets meanwhile stays', (t) => {
  for (const place of [0, 1]) {
    const cluster = ScriptedCluster.formed(2)
    const [here, away] = [cluster.hosts[place]!, cluster.hosts[1 - place]!]
    setAll(cluster, here, ['kept'], { w: 'local' })
    setAll(cluster, here, tenants(0, 70), { r: 1 })
    cluster.cut([here], [away])
    setAll(cluster, away, ['apart'], { r: 2 })
    setAll(cluster, here, tenants(0, 70))
    cluster.wait(10_000)
    t.deepEqual(cluster.logged(FREED), [])
    cluster.cut([here], [away], false)
    cluster.until('freed', () => cluster.logged(FREED).length > 0)
    cluster.wait(3_000)
    for (const host of cluster.hosts)
      t.deepEqual(
        [viewOf(host, 'kept')?.w, viewOf(host, 'apart')?.r, viewOf(host, 't0')?.r],
        ['local', 2, 'quorum'],
      )
  }
})

if (IS_FULL)
  test('dropped buckets count against the limit until every member is up', (t) => {
    const cluster = ScriptedCluster.formed(2)
    const [host, down] = [cluster.hosts[0]!, cluster.hosts[1]!]
    cluster.kill([down])
    for (let from = 0; from < limits.buckets; from += 256)
      t.deepEqual(setAll(cluster, host, tenants(from, 256), { r: 1 }), [])
    t.like(setAll(cluster, host, ['next'], { r: 1 }), [{ code: 'BAD_PARAM' }])
    setAll(cluster, host, ['t7'])
    cluster.wait(3_000)
    const [refusal] = setAll(cluster, host, ['next'], { r: 1 })
    t.regex(
      `${refusal?.code} ${refusal?.message}`,
      /^NOT_READY .* 1 of them were dropped.*after every member is up/,
    )
    cluster.start([down])
    cluster.until('freed', () => cluster.logged(FREED).length > 0)
    cluster.wait(3_000)
    t.deepEqual(setAll(cluster, host, ['next'], { r: 1 }), [])
    t.deepEqual(
      ['t6', 't7'].map((name) => viewOf(host, name)?.r),
      [1, 'quorum'],
    )
  })
