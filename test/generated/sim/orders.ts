/** Keys that collect orders, one for each way to update. A value has a field for each order, and names the `last` one. */
import { md5Hex } from '../../../src/common/encoding/md5.js'
import { limits } from '../../../src/common/limits.js'
import { ABSENT } from '../../../src/common/values/atomic-operation.js'
import type { CopiedRow } from '../../../src/formats/backup-rows.js'
import { encodeAttributes, makeRowKey } from '../../../src/kernel/index.js'
import type { Restored } from '../../../src/node/1-base/api/administration.js'
import type {
  AtomicDone,
  Failure,
  Found,
  QuorumChoice,
  Written,
} from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import type { Change, JsonObject } from '../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../src/server/values.js'
import type { SimulatedNode } from './host.js'

export const WAYS = [
  'plain',
  'plain, w local',
  'plain, no rerun',
  'document',
  'document, w local',
  'document, no rerun',
  'atomic',
] as const
export type Way = (typeof WAYS)[number]

export type Request<Outcome> = (
  node: SimulatedNode,
  deadlineMs: number,
  done: (outcome: Outcome | Failure) => void,
) => void

/** Makes a request through some node, and lets virtual time pass until it has succeeded. */
export type Ask = <Outcome extends { readonly status: 'ok' }>(request: Request<Outcome>) => Outcome

const ATTRIBUTES = encodeAttributes({ contentType: 'application/json', contentEncoding: '', meta: [] })

export class Orders {
  readonly bucket: Buffer
  readonly #ask: Ask

  /** The simulator's checkers of rows leave the default bucket alone. */
  constructor(ask: Ask, bucket = 'quiet-orders') {
    this.#ask = ask
    this.bucket = Buffer.from(bucket)
  }

  place(way: Way, order: string): void {
    this.update(way, (from) => ({ ...from, [order]: true, last: order }))
  }

  /** Joins the siblings, as an application would. */
  update(way: Way, make: (from: JsonObject) => JsonObject): void {
    if (way === 'atomic') return this.#updateAtomically(make)
    const { live, context } = versionsOf(this.#read(way))
    const from: JsonObject = Object.assign({}, ...live.map(parsed))
    const to = make(from)
    const isRerun = !way.endsWith('no rerun')
    const w = way.endsWith('local') ? 'local' : 'quorum'
    if (way.startsWith('document')) {
      const { seen, value = Buffer.of() } = live[0] ?? {}
      const update = { from, to, ...(seen && { seen }), ...(isRerun && { digest: md5Hex(value) }) }
      return this.change(way, { update }, w)
    }
    const value = Buffer.from(JSON.stringify(to))
    const put = { kind: 'put', value, attributes: ATTRIBUTES, context, preferred: '', w } as const
    this.#ask<Written>((node, deadlineMs, done) =>
      node.write({ ...this.#request(way, node, deadlineMs), ...put, ifUnchanged: isRerun }, done),
    )
  }

  change(way: Way, change: Change, w: QuorumChoice = 'quorum'): void {
    const fields = { change, w, maxValueBytes: limits.valueBytes }
    this.#ask<Written>((node, deadlineMs, done) =>
      node.changeDocument({ ...this.#request(way, node, deadlineMs), ...fields }, done),
    )
  }

  delete(way: Way): void {
    const fields = {
      kind: 'delete',
      value: Buffer.of(),
      attributes: Buffer.of(),
      context: undefined,
      preferred: '',
    } as const
    this.#ask<Written>((node, deadlineMs, done) =>
      node.write({ ...this.#request(way, node, deadlineMs), ...fields }, done),
    )
  }

  /** One value for each sibling. */
  shown(way: Way): JsonObject[] {
    return (way === 'atomic' ? [this.#current() ?? []].flat() : versionsOf(this.#read(way)).live).map(parsed)
  }

  backup(ways: readonly Way[]): CopiedRow[] {
    return ways.flatMap((way) => {
      const object = this.#read(way)
      const rowKey = makeRowKey(this.#bucketOf(way), Buffer.from(way))
      return object === undefined ? [] : { rowKey, object: Uint8Array.from(object) }
    })
  }

  restore(rows: readonly CopiedRow[], allowReaped = false): Restored {
    return this.#ask<Restored>((node, deadlineMs, done) =>
      node.restore({ rows, mark: undefined, allowReaped, deadlineMs }, (outcome) =>
        done(
          outcome.status === 'ok' && outcome.failed > 0 ? { status: 'error', code: 'QUORUM_UNMET' } : outcome,
        ),
      ),
    )
  }

  #updateAtomically(make: (from: JsonObject) => JsonObject): void {
    const current = this.#current()
    const value = Buffer.from(JSON.stringify(make(current === undefined ? {} : parsed(current))))
    const put = { kind: 'put', value, attributes: ATTRIBUTES, ttlMs: 0, name: undefined } as const
    const request = { bucket: this.bucket, key: Buffer.from('atomic') }
    const operation = { ...put, expects: current?.version ?? ABSENT }
    this.#ask<AtomicDone>((node, deadlineMs, done) =>
      node.atomic({ ...request, operation, deadlineMs }, done),
    )
  }

  #current() {
    const request = { bucket: this.bucket, key: Buffer.from('atomic'), operation: { kind: 'get' } } as const
    const read = this.#ask<AtomicDone>((node, deadlineMs, done) =>
      node.atomic({ ...request, deadlineMs }, done),
    )
    return read.result === 'read' ? read.current : undefined
  }

  #read(way: Way): Uint8Array | undefined {
    const request = {
      bucket: this.#bucketOf(way),
      key: Buffer.from(way),
      r: 'quorum',
      sloppy: false,
    } as const
    return this.#ask<Found>((node, deadlineMs, done) => node.get({ ...request, deadlineMs }, done)).object
  }

  #bucketOf(way: Way): Uint8Array {
    return way === 'atomic' ? atomicBucket(this.bucket) : this.bucket
  }

  #request(way: Way, node: SimulatedNode, deadlineMs: number) {
    const fixed = { bucket: this.bucket, operation: undefined, returnObject: false }
    return { ...fixed, key: Buffer.from(way), wallMs: node.clock.wallMs(), deadlineMs }
  }
}

function parsed({ value }: { readonly value: Uint8Array }): JsonObject {
  return JSON.parse(`${Buffer.from(value)}`)
}
