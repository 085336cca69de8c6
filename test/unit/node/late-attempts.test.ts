/** The first attempt of a blind write arrives after its retry and later writes, at a node that has seen none of them. */
import test from 'ava'
import { decodeObject, extensionsOf, joinObjects, readContext } from '../../../src/kernel/index.js'
import type { Found, WriteRequest, Written } from '../../../src/node/1-base/api/requests.js'
import { hasRetryMark, withRetryMark } from '../../../src/protocol/coordinator/retry-marks.js'
import type { SimHost } from '../../generated/sim/host.js'
import { Prng } from '../../generated/sim/prng.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

function read(cluster: ScriptedCluster, host: SimHost, key: string): Uint8Array | undefined {
  const found = cluster.ask<Found>(host, (node, deadlineMs, done) =>
    node.get({ bucket: BUCKET, key: Buffer.from(key), deadlineMs }, done),
  )
  if (found.status !== 'ok') throw new Error(found.code)
  return found.object
}

const valuesIn = (object: Uint8Array | undefined) =>
  object
    ? decodeObject(object).siblings.flatMap((one) => (one.tombstone ? [] : `${Buffer.from(one.value)}`))
    : []

const FIRST = [
  'set',
  'delete',
  'delete of a missing key',
  'delete of a deleted key',
  'set, found by its retry',
] as const
const LATER = ['set', 'update', 'delete', 'many sets'] as const

const TITLES = {
  3: 'a late attempt of a blind write undoes no later write, among 3 members',
  5: 'a late attempt of a blind write undoes no later write, among 5 members',
}

for (const members of [3, 5] as const)
  test(TITLES[members], (t) => {
    const cluster = ScriptedCluster.formed(members, { gcAfterMs: 15_000 })
    const prng = new Prng(`late attempts ${members}`)
    let operations = 0
    const cases = FIRST.flatMap((first) =>
      LATER.map((later) => ({ first, later, key: `${first}, ${later}` })),
    )
    for (const late of cluster.hosts.slice(0, members - 2)) {
      const others = cluster.hosts.filter((host) => host !== late)
      const write = (
        key: string,
        value: string | undefined,
        more: Partial<WriteRequest>,
        at = prng.pick(others),
      ) =>
        cluster.write(at, 'put', key + late.name, 'quorum', {
          kind: value === undefined ? 'delete' : more.context ? 'put' : 'replace',
          value: Buffer.from(value ?? ''),
          operation: Buffer.from(`${operations++}~`),
          wallMs: at.timeMs(),
          ...more,
        })
      const attempt = ({ first, key }: (typeof cases)[0], isRetry: boolean, at?: SimHost) =>
        write(
          key,
          first.startsWith('set') ? 'first' : undefined,
          { operation: Buffer.from(`${key}~`), ageMs: isRetry ? 0 : undefined },
          at,
        )
      cluster.cut([late], others)
      cluster.wait(3_000)
      for (const one of cases) {
        const { first, later, key } = one
        if (!/missing/.test(first)) write(key, 'before', {})
        if (/deleted/.test(first)) write(key, undefined, {})
        if (/found/.test(first)) attempt(one, false)
        attempt(one, true)
        const context = readContext(read(cluster, prng.pick(others), key + late.name)!)
        for (let left = later === 'many sets' ? 40 : 1; left > 0; left--)
          write(key, later === 'delete' ? undefined : 'later', later === 'update' ? { context } : {})
      }
      cluster.cut([late], others, false)
      cluster.settle()
      cluster.wait(2_000)
      for (const one of cases) attempt(one, false, late)
      t.deepEqual(
        cases.map(({ key }) => `${key}: ${valuesIn(read(cluster, late, key + late.name))}`),
        cases.map(({ key, later }) => `${key}: ${later === 'delete' ? '' : 'later'}`),
      )
    }
  })

for (const kind of ['replace', 'delete'] as const)
  test(`the context of a retried blind ${kind} covers no value that was written since`, (t) => {
    const cluster = ScriptedCluster.formed(3)
    const host = cluster.hosts[0]!
    const write = (value: string, more: Partial<WriteRequest>) =>
      cluster.write(host, 'put', 'key', 'all', {
        ...{ kind: 'replace', value: Buffer.from(value), operation: Buffer.from(`writes ${value}`) },
        ...more,
      })
    const mine = kind === 'delete' ? '' : 'mine'
    write('before', {})
    write(mine, { kind })
    write('theirs', {})
    const { context } = write(mine, { kind, ageMs: 0 })
    t.deepEqual(valuesIn(read(cluster, host, 'key')), ['theirs'])
    write('next', { kind: 'put', context })
    t.deepEqual(valuesIn(read(cluster, host, 'key')).sort(), ['next', 'theirs'])
  })

test('an object keeps the marks of its last 16 retries, and a merge those of concurrent ones', (t) => {
  const cluster = ScriptedCluster.formed(1)
  cluster.write(cluster.hosts[0]!, 'put', 'key')
  const plain = read(cluster, cluster.hosts[0]!, 'key')!
  const names = Array.from({ length: 100 }, (_, at) => Buffer.from(`${at}`))
  const marked = (object: Uint8Array, operation: Uint8Array, wallMs: number) =>
    withRetryMark(object, { operation, wallMs } as never)
  const busy = names.reduce((object: Uint8Array, name, at) => marked(object, name, 1e12 + at), plain)
  t.deepEqual(
    names.filter((name) => hasRetryMark(busy, name)),
    names.slice(-16),
  )
  t.is(extensionsOf(busy).size, 16)
  t.deepEqual(decodeObject(busy), decodeObject(plain))
  t.true(hasRetryMark(marked(busy, Buffer.from('slow clock'), 1), Buffer.from('slow clock')))
  const both = joinObjects(marked(plain, names[0]!, 1e12), marked(plain, names[1]!, 1e12))!
  t.deepEqual(
    names.filter((name) => hasRetryMark(both, name)),
    names.slice(0, 2),
  )
})

for (const kind of ['replace', 'delete'] as const)
  test(`a retried blind ${kind} is refused by an owner that may have missed its first attempt`, (t) => {
    const cluster = ScriptedCluster.formed(3, { gcAfterMs: 15_000 })
    const [first, second, away] = cluster.hosts as [SimHost, SimHost, SimHost]
    const request = (at: SimHost, value: string, more: Partial<WriteRequest> = {}) =>
      ({
        ...{
          bucket: BUCKET,
          key: Buffer.from('key'),
          kind: 'replace' as const,
          context: undefined,
          preferred: '',
        },
        ...{ value: Buffer.from(value), attributes: NO_ATTRIBUTES, operation: Buffer.from(`${value}~`) },
        ...{ wallMs: at.timeMs(), returnObject: false, ...more },
      }) as const
    const write = (at: SimHost, value: string, more?: Partial<WriteRequest>) => {
      const outcome = cluster.ask<Written>(at, (node, deadlineMs, done) =>
        node.write({ ...request(at, value, more), deadlineMs }, done),
      )
      return outcome.status === 'ok' ? 'ok' : outcome.code
    }
    const mine = kind === 'delete' ? '' : 'mine'
    write(first, 'before')
    cluster.cut([away], [first, second])
    cluster.wait(3_000)
    const sentMs = first.timeMs()
    write(first, mine, { kind })
    cluster.wait(100)
    for (let later = 0; later < 20; later++) write(second, `later ${later}`)
    cluster.cut([away], [first, second], false)
    cluster.settle()
    const retry = (at: SimHost, more = {}) => write(at, mine, { kind, ageMs: at.timeMs() - sentMs, ...more })
    t.is(retry(away), 'REPEAT_TOO_LATE')
    t.is(retry(second), 'ok')
    t.deepEqual(valuesIn(read(cluster, first, 'key')), ['later 19'])
    t.is(retry(second, { operation: Buffer.from('never arrived~') }), 'ok')
    t.deepEqual(valuesIn(read(cluster, first, 'key')), mine ? [mine] : [])
  })
