/** Races of listings and indexes with commits, crashes and damage, which seeds seldom produce. */
import { mock } from 'node:test'
import test from 'ava'
import type { Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { Listed } from '../../../../src/node/1-base/api/requests.js'
import { RECORDS } from '../../../../src/node/1-base/records.js'
import type { IndexPage } from '../../../../src/node/1-base/storage/index.js'
import { IndexBuilds } from '../../../../src/node/2-local/replica/index-builds.js'
import { IndexBuilder } from '../../../../src/node/6-features/indexes/index-builder.js'
import { KeyLister, type KeyListerDeps } from '../../../../src/node/6-features/listing/key-lister.js'
import { ALL_TERMS } from '../../../../src/protocol/indexes/terms.js'
import { ReplicaStatus } from '../../../../src/wire/messages.js'
import { entryFaults, INDEXED } from '../../../generated/sim/check/index-check.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { openGate } from '../../../support/scripted/fake-node.js'
import { NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const bucket = Buffer.from(INDEXED)

/** All requests go to the first host. */
function formed(size: number, cacheBytes = 0) {
  const cluster = ScriptedCluster.formed(size, { cacheBytes })
  const [host] = cluster.hosts as [SimHost]
  /** Does not wait for the answer. */
  const set = (key: string, v: string) => {
    const value = {
      value: Buffer.from(JSON.stringify({ v })),
      attributes: NO_ATTRIBUTES,
      wallMs: host.timeMs(),
    }
    const rest = { context: undefined, operation: undefined, preferred: '', returnObject: false }
    const request = {
      ...value,
      ...rest,
      bucket,
      key: Buffer.from(key),
      deadlineMs: host.clock.monotonicMs() + 5_000,
    }
    host.process!.enter('request', () => host.node!.write({ ...request, kind: 'replace' }, () => {}))
    cluster.wait(100)
  }
  const create = () => {
    cluster.ask<Recorded>(host, (node, deadlineMs, done) =>
      node.changeIndex({ bucket, field: 'v', kind: 'create', deadlineMs }, done),
    )
    cluster.wait(3_000)
  }
  const query = () => {
    const request = {
      bucket,
      prefix: Buffer.alloc(0),
      after: undefined,
      limit: 10,
      query: { field: 'v', ...ALL_TERMS },
    }
    const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
      node.list({ ...request, deadlineMs }, done),
    )
    return page.status === 'ok' ? page.keys.map((key) => Buffer.from(key)).join() : page.code
  }
  const restart = (one: SimHost, meanwhile = () => {}) => {
    cluster.kill([one])
    meanwhile()
    cluster.start([one])
    cluster.settle()
    cluster.wait(10_000)
  }
  return { cluster, host, set, create, query, restart }
}

test('a build files the key of a commit that was queued before it', (t) => {
  const { host, set, create, query } = formed(1)
  host.disk.nextWriteStallMs = 600
  set('a', 'x')
  set('b', 'x')
  create()
  t.is(query(), 'a,b')
})

test.serial('a query finds what a release without indexes has written meanwhile', (t) => {
  const { host, set, create, query, restart } = formed(1)
  create()
  // Such a release files no entries, and leaves the record of the builds as it is.
  const mocks = [
    mock.method(IndexBuilds, 'resume', () => new IndexBuilds()),
    mock.method(IndexBuilder.prototype, 'define', () => {}),
  ]
  restart(host)
  set('a', 'x')
  for (const one of mocks) one.mock.restore()
  restart(host)
  t.is(query(), 'a')
})

test('a cached range shows a failed batch that is on the disk after the reopen', (t) => {
  const { cluster, host, set, create, query } = formed(1, 1 << 20)
  create()
  t.is(query(), '')
  // Only some of the failed batches survive.
  for (const key of 'abcdef') {
    host.disk.ioErrors = 1
    set(key, 'x')
    cluster.wait(10_000)
  }
  const stored = host.disk.keys().flatMap((key) => (key[0] === 'd' ? key.slice(-1) : []))
  t.not(stored.length, 0)
  t.is(query(), stored.sort().join())
})

test('the entries of a damaged row go, also if its node is killed just after the row was replaced', (t) => {
  for (const waitMs of [0, 530, 1_130]) {
    const { cluster, set, create, restart } = formed(3)
    const frail = cluster.hosts[2]!
    create()
    set('a', 'old')
    const row = frail.disk.keys().find((key) => key[0] === 'd')!
    cluster.wait(waitMs)
    frail.disk.damaged.set(row, 'flip')
    const [stored, sync] = [frail.disk.durable(row), frail.disk.sync.bind(frail.disk)]
    frail.disk.sync = () => {
      sync()
      if (frail.disk.durable(row) !== stored) frail.pause()
    }
    set('a', 'new')
    cluster.until('replaced', () => frail.isStopped)
    frail.disk.sync = sync
    restart(frail)
    t.deepEqual(entryFaults(frail, ['v']), [])
  }
})

test('old entries are swept although the record of their build is lost', (t) => {
  const { host, set, create, restart } = formed(1)
  create()
  set('a', 'x')
  restart(host, () => {
    host.disk.damageTable([`s${RECORDS.indexBuilds}`])
    host.disk.repairTable()
  })
  t.deepEqual(entryFaults(host, ['v']), [])
})

test('a page does not count if its scan began during a refill', (t) => {
  const [ring, none] = [{ high: 1, low: 1 }, Buffer.alloc(0)]
  const membership = {
    gate: openGate(false),
    ring: { digest: ring, moving: new Map() },
    state: { buckets: [] },
    buckets: new Map(),
  }
  const scanIndex = (_: unknown, done: (page: IndexPage) => void) => {
    membership.gate.setWhole(true)
    done({ keys: [], next: undefined, damaged: false, failed: false })
  }
  const reply = (_: string, page: unknown) => t.like(page, { status: ReplicaStatus.ok, incomplete: true })
  const deps = {
    clock: { wallMs: () => 0, monotonicMs: () => 0 },
    guard: { scanIndex },
    membership,
    reply,
  }
  const { listKeys } = new KeyLister(deps as unknown as KeyListerDeps).handlers
  listKeys!('n1', { type: 'listKeys', id: 1, ring, bucket, prefix: none, after: none, limit: 1 })
})
