/** Makes every kind of call through members of a simulated cluster. */
import { limits } from '../../../src/common/limits.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import type { DataRequests, Failure, WriteRequest } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { equalTo } from '../../../src/protocol/indexes/terms.js'
import { BUCKET, NO_ATTRIBUTES, type ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'

export const PARTITIONS = 4
export const FIELD = 'status'
/** A bucket that may have quorums of its own. */
export const OWN_QUORUMS = Buffer.from('q')
const EMPTY = Buffer.alloc(0)
/** The client library repeats a call too. */
const TRIES = 3

type Given = Pick<WriteRequest, 'bucket' | 'key' | 'deadlineMs' | 'wallMs'>
type Done = (outcome: { readonly status: 'ok' } | Failure) => void
type Make = (node: DataRequests, given: Given, done: Done) => void

const WRITE = {
  context: undefined,
  operation: undefined,
  preferred: '',
  returnObject: false,
  attributes: NO_ATTRIBUTES,
}
const PUT = { ...WRITE, kind: 'put', value: Buffer.from(`{"${FIELD}":"open"}`) } as const
const PAGE = { prefix: EMPTY, after: undefined, limit: 5 }

const get: Make = (node, given, done) => node.get(given, done)
const put: Make = (node, given, done) => node.write({ ...given, ...PUT }, done)

/** `placedBy`: the bucket that places its key. Without it, the call needs all partitions. */
const KINDS: Readonly<Record<string, { readonly placedBy?: Uint8Array; readonly make: Make }>> = {
  get: { placedBy: BUCKET, make: get },
  put: { placedBy: BUCKET, make: put },
  'get by own quorum': { placedBy: OWN_QUORUMS, make: get },
  'put by own quorum': { placedBy: OWN_QUORUMS, make: put },
  'strict set': {
    placedBy: BUCKET,
    make: (node, given, done) => node.write({ ...given, ...PUT, kind: 'replace', sloppy: false }, done),
  },
  delete: {
    placedBy: BUCKET,
    make: (node, given, done) => node.write({ ...given, ...WRITE, kind: 'delete', value: EMPTY }, done),
  },
  change: {
    placedBy: BUCKET,
    make: (node, given, done) =>
      node.changeDocument(
        { ...given, ...WRITE, change: { increment: { n: 1 } }, maxValueBytes: 10_000 },
        done,
      ),
  },
  'atomic get': {
    placedBy: atomicBucket(BUCKET),
    make: (node, given, done) => node.atomic({ ...given, operation: { kind: 'get' } }, done),
  },
  increment: {
    placedBy: atomicBucket(BUCKET),
    make: (node, given, done) =>
      node.atomic({ ...given, operation: { kind: 'increment', by: 1, ttlMs: 0 } }, done),
  },
  lock: {
    placedBy: atomicBucket(BUCKET),
    make: (node, given, done) => {
      const claim = { lease: 'a'.repeat(16), label: '', ttlMs: 1_000 }
      node.locks.acquire({ ...given, ...claim, waitMs: 0, timeoutMs: limits.defaultTimeoutMs }, done)
    },
  },
  listing: { make: (node, given, done) => node.list({ ...given, ...PAGE }, done) },
  query: {
    make: (node, given, done) =>
      node.list({ ...given, ...PAGE, query: { field: FIELD, ...equalTo('open') } }, done),
  },
  'bucket names': {
    make: (node, given, done) =>
      node.bucketNames({ ...given, from: BUCKET, to: OWN_QUORUMS, limit: 5 }, done),
  },
  watch: {
    make: (node, { bucket }, done) => {
      const read = (): void => {
        if (watch.status === 'error') return done(watch)
        for (let event = watch.next(); event !== undefined; event = watch.next()) {
          if (event.type !== 'ready' && event.type !== 'error') continue
          watch.close()
          return done(event.type === 'error' ? event.failure : watch)
        }
      }
      const watch = node.watch(
        { bucket, prefix: Buffer.from('w'), exact: false, initial: true, cursor: undefined },
        read,
      )
      read()
    },
  },
}

export interface Call {
  readonly host: SimHost
  readonly kind: string
  readonly partition: number
  /** Why its last try failed. */
  error?: string | undefined
}

function keyOf({ host, kind, partition }: Call): Buffer {
  const { placedBy } = KINDS[kind]!
  for (let number = 0; placedBy !== undefined; number++) {
    const key = Buffer.from(`${kind} ${host.name} ${number}`)
    if (Math.floor((makeRowKey(placedBy, key)[0]! * PARTITIONS) / 256) === partition) return key
  }
  return EMPTY
}

/** An increment needs the most of its owners, so each member makes one in each partition. Other kinds take turns. */
function isSampled({ hosts }: ScriptedCluster, { host, kind, partition }: Call): boolean {
  if (kind === 'increment' || KINDS[kind]!.placedBy === undefined) return true
  return (hosts.indexOf(host) + Object.keys(KINDS).indexOf(kind)) % PARTITIONS === partition
}

/** The calls that fail in each try. */
export function failingCalls(
  cluster: ScriptedCluster,
  hosts: readonly SimHost[],
  isWanted: (call: Call) => boolean = () => true,
  maxTries = TRIES,
): Call[] {
  let calls: Call[] = hosts
    .flatMap((host) =>
      Object.entries(KINDS).flatMap(([kind, { placedBy }]) =>
        Array.from({ length: placedBy ? PARTITIONS : 1 }, (_, partition) => ({ host, kind, partition })),
      ),
    )
    .filter((call) => isSampled(cluster, call) && isWanted(call))
  for (let tries = 0; tries < maxTries && calls.length > 0; tries++) {
    cluster.wait(300 * tries)
    calls = makeAll(cluster, calls).filter(({ error }) => error !== undefined)
  }
  return calls
}

/** Begins one put. Members and partitions take turns. */
export function trickle({ hosts }: ScriptedCluster, turn: number): void {
  begin({ host: hosts[turn % hosts.length]!, kind: 'put', partition: turn % PARTITIONS }, () => {})
}

function begin(call: Call, done: Done): void {
  const { host } = call
  const { placedBy, make } = KINDS[call.kind]!
  const bucket = placedBy === OWN_QUORUMS ? OWN_QUORUMS : BUCKET
  const deadlineMs = host.clock.monotonicMs() + limits.defaultTimeoutMs
  host.process?.enter('request', () =>
    make(host.node!, { bucket, key: keyOf(call), deadlineMs, wallMs: host.timeMs() }, done),
  )
}

function makeAll({ timeline }: ScriptedCluster, calls: readonly Call[]): Call[] {
  const made: Call[] = calls.map((call) => ({ ...call, error: 'no answer' }))
  let open = made.length
  for (const call of made)
    begin(call, (outcome) => {
      call.error = outcome.status === 'ok' ? undefined : outcome.code
      open--
    })
  timeline.runUntil(timeline.nowMs + limits.defaultTimeoutMs + 500, () => open === 0)
  return made.map((call) => ({ ...call }))
}
