/**
 * The surroundings of one service of node A, for the refusals and races that a cluster seldom shows. They only record
 * what the service does. A test changes any fact, and completes each write, scan and conversation itself.
 */

import assert from 'node:assert'
import { makeRowKey } from '../../../src/kernel/index.js'
import { Bugs } from '../../../src/node/1-base/bugs.js'
import { InFlightTracker } from '../../../src/node/1-base/in-flight-tracker.js'
import type { Service } from '../../../src/node/1-base/service.js'
import { Slices } from '../../../src/node/1-base/slices.js'
import { newStats } from '../../../src/node/1-base/storage/guard.js'
import type { WriteOperation } from '../../../src/node/1-base/storage/index.js'
import {
  type RecordPage,
  type RowRange,
  type ScanPage,
  StorageFault,
} from '../../../src/node/1-base/storage/index.js'
import { RowBounds } from '../../../src/node/1-base/storage/row-bounds.js'
import type { LocalRow } from '../../../src/node/2-local/replica/replica.js'
import { StreamThrottle } from '../../../src/node/4-upkeep/streaming/stream-throttle.js'
import { Trees } from '../../../src/protocol/anti-entropy/trees.js'
import { withFloor } from '../../../src/protocol/atomic/floor.js'
import type { Effect, LocalFault, StateMachine } from '../../../src/protocol/effects.js'
import { MemberHealth } from '../../../src/protocol/liveness/member-health.js'
import type { ChangeKind } from '../../../src/protocol/membership/history.js'
import {
  type ClusterState,
  factsOf,
  type MemberFacts,
  nextChange,
} from '../../../src/protocol/membership/state.js'
import type { KeyMerge } from '../../../src/protocol/replica/key-operation.js'
import { ReadGate } from '../../../src/protocol/replica/read-gate.js'
import { ReplicaStatus } from '../../../src/wire/fields.js'
import type { Message } from '../../../src/wire/messages.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { Timeline } from '../../unit/node/storage/scripted-engine.js'

export const [A, B, C, D, E] = [...'abcde'].map((letter) => letter.repeat(32)) as [
  string,
  string,
  string,
  string,
  string,
]
export const RING = { high: 1, low: 1 }
export const OTHER_RING = { high: 2, low: 2 }

/** The gate of a replica whose ring stays. */
export const openGate = (isWhole = true) => new ReadGate(A, new FakeRing(), isWhole)

/** Such as `bc`. */
export const lettersOf = (ids: readonly string[]) => ids.map((id) => id[0]).join('')

const ROW_KEYS = [...'0123456789abcdef']
  .map((key) => makeRowKey(Buffer.from('b'), Buffer.from(key)))
  .sort(Buffer.compare)

/** A row key in one of the two partitions. They ascend with `number`. */
export const keyIn = (partition: number, number = 1) =>
  ROW_KEYS.filter((rowKey) => rowKey[0]! >> 7 === partition)[number - 1]!

type Sent = Message & { readonly to: string }

class FakeRing {
  partitions = 2
  n = 3
  members = [A, B, C]
  owners = [this.members, this.members]
  holders = this.owners
  moving = new Map<number, object>()
  digest = RING
  holdersDigest = RING
  table = { name: '0'.repeat(16), level: 3, hosts: this.members }
  digestOfRun = () => this.digest
  partitionOf = (rowKey: Uint8Array) => rowKey[0]! >> 7
  rangeOf = (at: number) => ({
    from: Uint8Array.of(128 * at, 0),
    to: at === 0 ? Uint8Array.of(128, 0) : undefined,
  })
  ownersOf = (rowKey: Uint8Array) => this.owners[this.partitionOf(rowKey)]!
  holdersOf = (rowKey: Uint8Array) => this.holders[this.partitionOf(rowKey)]!
  placementOf = (rowKey: Uint8Array) => ({ ring: this.digest, owners: this.ownersOf(rowKey), beyond: [] })

  setOwners(first: string[], second = first): void {
    this.owners = [first, second]
    this.holders = this.owners
    this.members = [...new Set([...first, ...second])]
    this.n = first.length
  }

  /** Partition 0 moves to these owners. */
  move(list: string[]): void {
    const current = this.owners[0]!
    const pending = [{ list, gone: [], level: this.table.level, table: this.table.name }]
    this.moving = new Map([[0, { current, pending, complete: -1 }]])
    this.holders = [[...new Set([...current, ...list])], this.owners[1]!]
  }
}

class FakeMembership {
  readonly self = A
  readonly ring = new FakeRing()
  readonly buckets = new Map<string, object>()
  readonly encoded = Uint8Array.of(7)
  readonly digest = new Uint8Array(16)
  readonly gate = new ReadGate(A, this.ring, true)
  confirmed = true
  isOut = false
  state: ClusterState = {
    birth: { clusterId: E, n: 3, partitions: 2, bornMs: 1 },
    changes: [],
    facts: [],
    buckets: [],
  }

  constructor() {
    for (const id of [A, B, C]) this.record('join', id)
    const start = {
      boot: 1,
      revision: 0,
      incarnation: '0'.repeat(16),
      session: '0'.repeat(16),
      incomplete: false,
    }
    const facts = [A, B, C].map((id) => ({ id, name: id[0]!, address: '', peerAddress: '', ...start }))
    this.state = { ...this.state, facts }
  }

  get latest(): ClusterState {
    return this.state
  }

  get own(): MemberFacts {
    return factsOf(this.state, A)!
  }

  record(kind: ChangeKind, member: string): void {
    const change = nextChange(this.state, A, { kind, member, weight: 1, zone: '' }, 0)
    this.state = { ...this.state, changes: [...this.state.changes, change] }
  }

  setFacts(id: string, changed: Partial<MemberFacts>): void {
    this.state = {
      ...this.state,
      facts: this.state.facts.map((one) => (one.id === id ? { ...one, ...changed } : one)),
    }
    this.gate.setWhole(!this.own.incomplete)
  }

  setFloor(stamp: number): void {
    this.state = withFloor(this.state, A, stamp)
  }
}

export class FakeNode {
  readonly timeline = new Timeline()
  readonly clock = { ...this.timeline.clock, latestMs: () => this.nowMs, earliestMs: () => this.nowMs }
  readonly scheduler = this.timeline.scheduler
  readonly random = { below: () => 0, bytes: (length: number) => new Uint8Array(length).fill(++this.#lastId) }
  readonly membership = new FakeMembership()
  readonly ring = this.membership.ring
  readonly trees = new Trees(2, true)
  readonly reads = new InFlightTracker()
  readonly throttle = new StreamThrottle(this.membership as never, 0, undefined)
  readonly down = new Set<string>()
  readonly messages: Sent[] = []
  readonly logged: string[] = []
  readonly writes: { operations: readonly WriteOperation[]; done(fault?: StorageFault): void }[] = []
  readonly scans: { range: RowRange; done(page: object): void }[] = []
  readonly begun: { machine: StateMachine; done(outcome: unknown): void }[] = []
  readonly submitted: KeyMerge[] = []
  readonly counts = { coordinatedAsFallback: 0 }
  /** What the replica reads. */
  row: LocalRow = { object: undefined, known: true, incomplete: false }
  /** Why the replica refuses writes. A full one takes removals. */
  fault: LocalFault | undefined
  isFlooded = false
  isCongested = false
  /** False: rows are only in memory, and will not reach the disk. */
  isDurable = true
  #lastId = 0

  readonly reply = (to: string, message: Message) => void this.messages.push({ ...message, to } as Sent)
  readonly perform = (effect: Effect) => effect.kind === 'send' && this.reply(effect.to, effect.message)
  readonly nextId = () => ++this.#lastId
  readonly #note = (event: string) => void this.logged.push(event)
  readonly log = { debug() {}, info: this.#note, warn: this.#note, error: this.#note }
  /** Its reports throw, so that no test passes over a bug. */
  readonly bugs = new Bugs({ ...this, log: { error: (_, fields) => assert.fail(String(fields?.error)) } })
  readonly admission = { limit: 2, isFlooded: () => this.isFlooded }
  readonly outbox = { isCongested: () => this.isCongested }

  readonly peers = {
    ids: [B, C],
    isUp: (id: string) => id !== A && !this.down.has(id),
    isConnected: (id: string) => id !== A && !this.down.has(id),
    isFresh: () => true,
    isStopping: (_: string) => false,
    isSilent: () => false,
    owesRoundTrip: () => false,
    isStranger: () => false,
    near: (ids: string[]) => ids,
    upForMs: () => 0,
    oneWayMs: () => 1,
    lateAfterMs: () => 50,
    health: new MemberHealth(),
  }

  readonly governor = {
    rateLimit: 100,
    pageSize: { maxRows: 10, maxBytes: 1_000 },
    may: () => true,
    mayPage: () => true,
    take: () => true,
    spend() {},
    hurry() {},
    served() {},
    pageBegan() {},
    pageEnded() {},
  }

  readonly guard = {
    state: 'open',
    boot: 1,
    batchMs: 0,
    rowsAtOnce: 2,
    bounds: new RowBounds(),
    stats: newStats(),
    slices: new Slices(this.clock, this.scheduler),
    whenDurable: (done: (isDurable: boolean) => void) => done(this.isDurable),
    write: (operations: WriteOperation[], done: () => void) => void this.writes.push({ operations, done }),
    writeLast: (make: (commit: number) => WriteOperation[], done: () => void) =>
      void this.writes.push({ operations: make(1), done }),
    readSystemOnce: (_: string, done: () => void) => done(),
    scan: (range: RowRange, done: () => void) => void this.scans.push({ range, done }),
    scanRecords: (_: string, range: RowRange, done: () => void) => void this.scans.push({ range, done }),
  }

  readonly replica = {
    hints: { count: { hintsFor: () => 0 } },
    wouldRefuse: (removes: boolean) => (this.fault === 'full' && removes ? undefined : this.fault),
    refusal: (removes: () => boolean): LocalFault | undefined => this.replica.wouldRefuse(removes()),
    isDurable: () => this.isDurable,
    read: (_: Uint8Array, done: (row: LocalRow) => void) => done(this.row),
    readOwn: (_: Uint8Array, done: (row: LocalRow) => void) => done(this.row),
    readMany: (keys: Uint8Array[], done: (rows: LocalRow[]) => void) => done(keys.map(() => this.row)),
    submit: (_: Uint8Array, operation: KeyMerge) => void this.submitted.push(operation),
  }

  readonly conversations = {
    unanswered: 0,
    nextId: this.nextId,
    begin: (machine: StateMachine, _: number, done: () => void) => void this.begun.push({ machine, done }),
  }

  get nowMs(): number {
    return this.timeline.nowMs
  }

  /** The name of the status in the last message. */
  get status(): string | undefined {
    const last = this.messages.at(-1)
    return Object.entries(ReplicaStatus).find(
      ([, code]) => last && 'status' in last && last.status === code,
    )?.[0]
  }

  /** Fits any service that uses no other parts than these and `more`. */
  deps(more: object = {}): never {
    const idle = { peerMonitor: {}, freshMark() {}, awaitsHold: () => false }
    return { ...this, ...idle, versions: { wireWith: () => SPEAKS.wire.max }, ...more } as never
  }

  /** The messages since the last call, such as `b:gcAsk`. */
  told(): string[] {
    return this.messages.splice(0).map(({ to, type }) => `${to[0]}:${type}`)
  }

  /** Answers the oldest scan, and returns its range. */
  scanned(page: Partial<ScanPage & RecordPage> = {}): RowRange {
    const { range, done } = this.scans.shift()!
    done({ rows: [], records: [], next: undefined, failed: false, damaged: false, ...page })
    return range
  }

  /** Ends the waiting writes, and returns their operations. */
  written(isStored = true): WriteOperation[] {
    const writes = this.writes.splice(0)
    for (const { done } of writes) done(isStored ? undefined : new StorageFault('fenced', 'fenced'))
    return writes.flatMap(({ operations }) => operations)
  }

  tick(service: { waits?: Service['waits']; tick(nowMs: number): void }, afterMs = 0): void {
    this.timeline.advance(afterMs)
    service.waits?.expire(this.nowMs)
    service.tick(this.nowMs)
  }
}

/** Changes one fact of a node. */
export type Twist = (node: FakeNode) => unknown

export const FENCED: Twist = ({ guard }) => Object.assign(guard, { state: 'fenced' })
export const INCOMPLETE: Twist = ({ membership }) => membership.setFacts(A, { incomplete: true })
export const UNCONFIRMED: Twist = ({ membership }) => Object.assign(membership, { confirmed: false })
export const NEW_RING: Twist = ({ ring }) =>
  Object.assign(ring, { digest: OTHER_RING, holdersDigest: OTHER_RING })
export const NO_OWNER: Twist = ({ ring }) => ring.setOwners([B, C, D])
export const AS_IS: Twist = () => {}
export const having =
  (facts: Partial<FakeNode>): Twist =>
  (node) =>
    Object.assign(node, facts)
export const withRow =
  (row: Partial<LocalRow>): Twist =>
  (node) =>
    Object.assign(node.row, row)
