/** Plays each cell of the table "What works while nodes are down?" of docs/reference/guarantees.md, at every node that is left. */
import { readFileSync } from 'node:fs'
import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import { liveCount, readContext } from '../../../../src/kernel/index.js'
import type { Explained } from '../../../../src/node/1-base/api/administration.js'
import type {
  Found,
  QuorumChoice,
  Watch,
  WriteRequest,
  Written,
} from '../../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const STRICT = Buffer.from('strict')
const NOTHING = new Uint8Array(0)
const FIELDS = {
  operation: undefined,
  preferred: '',
  returnObject: false,
  wallMs: 1,
  attributes: NO_ATTRIBUTES,
}
/** More than the calls of all rows need. */
const KEYS = 60

interface Key {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly context?: Uint8Array
}

/** A cluster whose first nodes are down. It hands out keys that have a value, and that all of those nodes own. */
class Outage {
  readonly cluster: ScriptedCluster
  readonly left: readonly SimHost[]
  readonly atomicKey: Key
  readonly #keys = new Map<Uint8Array, Key[]>()

  constructor(down: number, size: number) {
    const cluster = ScriptedCluster.formed(size)
    const [first] = cluster.hosts as [SimHost]
    this.cluster = cluster
    cluster.ask(first, (node, deadlineMs, done) =>
      node.setBucket({ bucket: STRICT, properties: { sloppy: false }, deadlineMs }, done),
    )
    const owners = this.#ownersOf({ bucket: BUCKET, key: Buffer.from('0') }).slice(0, down)
    this.left = cluster.hosts.filter(({ name }) => !owners.includes(name))
    const keysOf = (bucket: Uint8Array, count: number) => {
      const keys: Key[] = []
      for (let number = 0; keys.length < count; number++) {
        const key = { bucket, key: Buffer.from(`${number}`) }
        const its = this.#ownersOf(key)
        if (owners.every((name) => its.includes(name))) keys.push(key)
      }
      return keys
    }
    const written = (key: Key) => {
      const { object } = this.write(first, key, { kind: 'put', w: 'all', returnObject: true }) as Written
      return { ...key, context: readContext(object!) }
    }
    this.#keys.set(BUCKET, keysOf(BUCKET, KEYS).map(written)).set(STRICT, keysOf(STRICT, 8).map(written))
    this.atomicKey = { ...keysOf(atomicBucket(BUCKET), 1)[0]!, bucket: BUCKET }
    this.increment(first)
    cluster.kill(cluster.hosts.filter((host) => !this.left.includes(host)))
    cluster.wait(3_000)
  }

  #ownersOf(key: Key): string[] {
    const { preferenceList } = this.cluster.ask<Explained>(this.cluster.hosts[0]!, (node, deadlineMs, done) =>
      node.explain({ ...key, deadlineMs }, done),
    ) as Explained
    return preferenceList.slice(0, 3).map(({ name }) => name)
  }

  key(bucket: Uint8Array = BUCKET): Key {
    return this.#keys.get(bucket)!.pop()!
  }

  get(host: SimHost, key: Key, r?: QuorumChoice): string {
    const found = this.cluster.ask<Found>(host, (node, deadlineMs, done) =>
      node.get({ ...key, r, deadlineMs }, done),
    )
    const isMissing = found.status === 'ok' && (found.object === undefined || liveCount(found.object) === 0)
    return isMissing && found.sloppy ? 'misses' : isMissing ? 'lost' : cellOf(found)
  }

  write(
    host: SimHost,
    key: Key,
    fields: Pick<WriteRequest, 'kind'> & Partial<WriteRequest>,
  ): Written | Failure {
    const value = fields.kind === 'put' || fields.kind === 'replace' ? Buffer.from('{}') : NOTHING
    const request = { ...FIELDS, context: undefined, ...key, value, ...fields }
    return this.cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.write({ ...request, deadlineMs }, done),
    )
  }

  /** A put and a delete with a context, and a change. */
  writes(host: SimHost, w?: QuorumChoice): string[] {
    const key = this.key()
    return [
      this.write(host, key, { kind: 'put', w }),
      this.write(host, key, { kind: 'delete', w }),
      this.change(host, key, { set: { a: 1 } }, w),
    ].map(cellOf)
  }

  change(host: SimHost, key: Key, change: object, w?: QuorumChoice): Written | Failure {
    const request = { ...FIELDS, ...key, w, change: checkChange(change), maxValueBytes: 1_000 }
    return this.cluster.ask<Written>(host, (node, deadlineMs, done) =>
      node.changeDocument({ ...request, deadlineMs }, done),
    )
  }

  withoutContext(host: SimHost, kind: WriteRequest['kind']): string[] {
    const expiry = kind === 'touch' ? { expiryMs: 5_000 } : {}
    return (['one', 'quorum'] as const).map((w) =>
      cellOf(this.write(host, this.key(), { kind, w, context: undefined, ...expiry })),
    )
  }

  increment(host: SimHost): string {
    const request = { ...this.atomicKey, operation: { kind: 'increment', by: 1, ttlMs: 0 } } as const
    return cellOf(
      this.cluster.ask(host, (node, deadlineMs, done) => node.atomic({ ...request, deadlineMs }, done)),
    )
  }

  list(host: SimHost): string {
    const request = { bucket: BUCKET, prefix: NOTHING, after: undefined, limit: 1 }
    return cellOf(
      this.cluster.ask(host, (node, deadlineMs, done) => node.list({ ...request, deadlineMs }, done)),
    )
  }

  watch(host: SimHost): string {
    const request = { bucket: STRICT, prefix: NOTHING, exact: false, initial: true, cursor: undefined }
    let watch!: Watch
    let isReady = false
    host.process!.enter('watch', () => {
      watch = host.node!.watch(request, () => {}) as Watch
    })
    for (let looks = 0; looks < 100 && !isReady; looks++) {
      this.cluster.wait(20)
      host.process!.enter('pull', () => {
        isReady = watch.next()?.type === 'ready'
      })
    }
    host.process!.enter('close', () => watch.close())
    return isReady ? 'yes' : 'no'
  }
}

function cellOf(outcome: unknown): string {
  const { status, code } = outcome as Failure | { status: 'ok'; code?: undefined }
  return status === 'ok' ? 'yes' : code === 'QUORUM_UNMET' ? 'no' : code
}

const page = readFileSync(new URL('../../../../../docs/reference/guarantees.md', import.meta.url), 'utf8')
const [head, , ...rows] = /^\| call \|.*?\n\n/ms
  .exec(page)![0]
  .trim()
  .split('\n')
  .map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )
const outages = head!.slice(1).map((column) => {
  const [down, size] = column.match(/\d/g)!.map(Number)
  return new Outage(down!, size!)
})

function row(title: string, name: string, calls: (outage: Outage, host: SimHost) => string[]): void {
  test(title, (t) => {
    const cells = outages.map((outage) =>
      [...new Set(outage.left.flatMap((host) => calls(outage, host)))].join(),
    )
    t.deepEqual(
      [name, ...cells],
      rows.find(([first]) => first === name),
    )
  })
}

row('gets work as the table says', '`get`', (outage, host) => [outage.get(host, outage.key())])

row('gets with r=one work as the table says', '`get` with `r=one`', (outage, host) => [
  outage.get(host, outage.key(), 'one'),
])

row(
  'writes work as the table says',
  '`put`, `delete` with a context, `change`, an `update` that merges',
  (outage, host) => outage.writes(host),
)

row(
  'writes with w=one work as the table says',
  'the same with `w=one` (`update`: and `r=one`)',
  (outage, host) => outage.writes(host, 'one'),
)

row('exact updates work as the table says', 'an exact `update`', (outage, host) => [
  cellOf(outage.write(host, outage.key(), { kind: 'put', ifUnchanged: true })),
])

row('replacing puts work as the table says', '`set` and `replace=true`, with any `w`', (outage, host) =>
  outage.withoutContext(host, 'replace'),
)

row(
  'deletes without a context and touches work as the table says',
  '`delete` without a context and `touch`, with any `w`',
  (outage, host) => [...outage.withoutContext(host, 'delete'), ...outage.withoutContext(host, 'touch')],
)

row('removals work as the table says', 'a `change` that removes fields or elements', (outage, host) =>
  [{ set: { a: null } }, { remove: { tags: ['a'] } }].map((change) =>
    cellOf(outage.change(host, outage.key(), change)),
  ),
)

row('strict buckets work as the table says', 'calls in a bucket with `sloppy: false`', (outage, host) => {
  const key = outage.key(STRICT)
  return [outage.get(host, key), cellOf(outage.write(host, key, { kind: 'put' }))]
})

row('atomic keys work as the table says', 'calls of atomic keys, locks too', (outage, host) => [
  outage.increment(host),
])

row('listings work as the table says', 'listings, `clear`, export', (outage, host) => [outage.list(host)])

row('watches start as the table says', 'the start of a watch', (outage, host) => [outage.watch(host)])
