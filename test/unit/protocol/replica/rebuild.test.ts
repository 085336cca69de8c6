/** An empty replica copies its partitions: from whom, how many pages at a time, and when it counts again. */
import test from 'ava'
import { Copy } from '../../../../src/formats/record-fields.js'
import { OwnCopies } from '../../../../src/protocol/replica/own-copies.js'
import { decodeCovered, encodeCovered, Rebuild } from '../../../../src/protocol/replica/rebuild.js'
import { type CopierEffect, PartitionCopier } from '../../../../src/protocol/transfer/partition-copier.js'
import { type RangeRows, ReplicaStatus } from '../../../../src/wire/messages.js'
import type { PartitionRead } from '../../../../src/wire/scans.js'

const { none, part, whole } = Copy
const DIGEST = { high: 0, low: 0 }
const LAST_PAGE = {
  type: 'rangeRows',
  status: ReplicaStatus.ok,
  incomplete: false,
  next: Uint8Array.of(),
  rows: [],
} as const

type Answer = (peer: string, partition: number) => Partial<RangeRows>

/** The refill of `a`, whose partitions b and c own too. */
class Refill {
  readonly copies = new OwnCopies(none)
  readonly ring
  readonly copier: PartitionCopier
  rebuild!: Rebuild
  peers = ['b', 'c', 'd']
  source = { lanes: 1 }
  rankOf = (peer: string) => this.peers.indexOf(peer)
  peersAtOnce = 2
  nowMs = 0
  readonly #task

  constructor({ partitions = 2, sources = ['a', 'b', 'c'], mayCompare = false, covered = 0 } = {}) {
    const owners = Array.from({ length: partitions }, () => ['a', 'b', 'c'])
    const width = 256 / partitions
    this.ring = {
      ...{ digest: DIGEST, digestOfRun: () => DIGEST, partitions, owners, holders: owners },
      partitionOf: (rowKey: Uint8Array) => Math.floor(rowKey[0]! / width),
      rangeOf: (partition: number) => ({ from: Uint8Array.of(partition * width, 0), to: undefined }),
    }
    let lastId = 0
    this.copier = new PartitionCopier(this.ring, () => ++lastId)
    this.copies.resize(partitions)
    this.#task = {
      self: 'a',
      ring: this.ring,
      removed: [],
      copies: this.copies,
      mayCompare,
      sourcesOf: () => sources,
    }
    this.plan(covered)
  }

  plan(covered = 0): void {
    this.rebuild = new Rebuild(this.#task, covered)
    this.copier.follow(this.rebuild, this.ring)
  }

  /** The requests that are due after this time. */
  asks(afterMs = 1): (PartitionRead & { to: string })[] {
    this.nowMs += afterMs
    const sources = new Map(this.peers.map((peer) => [peer, { ...this.source, rank: this.rankOf(peer) }]))
    const out: CopierEffect[] = []
    this.copier.advance(
      { nowMs: this.nowMs, sources, peersAtOnce: this.peersAtOnce, page: { maxRows: 10, maxBytes: 1_000 } },
      out,
    )
    return out.flatMap((one) =>
      one.kind === 'send' ? [{ ...(one.message as PartitionRead), to: one.to }] : [],
    )
  }

  /** True if the page was taken. */
  answer({ id, to }: { id: number; to: string }, page: Partial<RangeRows> = {}, isStored = true): boolean {
    const out: CopierEffect[] = []
    this.copier.answered(to, { ...LAST_PAGE, id, ...page }, this.nowMs, out)
    if (out.length > 0) this.copier.merged(id, isStored, this.nowMs)
    return out.length > 0
  }

  /** Answers each request with the last page of its run. `asked` lists peers and partitions. */
  run(answer: Answer) {
    const asked: string[] = []
    for (let round = 0; round < 14 && this.rebuild.review() === undefined; round++)
      for (const ask of this.asks(300)) {
        const partition = this.ring.partitionOf(ask.from)
        asked.push(`${ask.to}${partition}`)
        this.answer(ask, answer(ask.to, partition))
      }
    return { asked: asked.join(' '), copies: [...this.copies.from(0)], end: this.rebuild.review() }
  }
}

const lacking = (copy: Copy) => ({ incomplete: true, copies: Uint8Array.of(copy) })
const midway = (first: number) => ({ next: Uint8Array.of(first, 7) })

test('the best copy of each partition is taken, also from owners that are being refilled', (t) => {
  t.deepEqual(
    new Refill().run((peer, partition) => lacking((peer === 'b') === (partition === 0) ? whole : none)),
    { asked: 'b0 b1 c0 c1', copies: [whole, whole], end: 'complete' },
  )
  t.deepEqual(
    new Refill().run((peer, partition) => lacking(peer === 'b' && partition === 0 ? part : none)),
    { asked: 'b0 b1 c0 c1 b0 b1 c0 c1', copies: [part, none], end: 'complete' },
  )
})

test('an owner that has copied a partition since it was asked is asked again', (t) => {
  let pages = 0
  const result = new Refill().run(() => lacking(++pages > 4 ? whole : none))
  t.deepEqual(result, { asked: 'b0 b1 c0 c1 b0 b1', copies: [whole, whole], end: 'complete' })
})

test('a partition that no owner has is taken from the node that it was transferred to', (t) => {
  const result = new Refill({ sources: ['a', 'b', 'c', 'd'] }).run((peer) =>
    peer === 'd' ? {} : lacking(none),
  )
  t.like(result, { copies: [whole, whole], end: 'complete' })
})

test('an owner that cannot scan is waited for, and holds up no other', (t) => {
  const result = new Refill().run((peer) => (peer === 'b' ? { status: ReplicaStatus.unavailable } : {}))
  t.like(result, { copies: [whole, whole], end: undefined })
})

test('an owner that never adopts the ring is passed over', (t) => {
  const refill = new Refill({ partitions: 1, mayCompare: true })
  let [ask] = refill.asks()
  for (let tries = 0; tries < 20 && ask?.to !== 'c'; tries++) {
    if (ask) refill.answer(ask, { status: ReplicaStatus.stale })
    ;[ask] = refill.asks(400).concat(refill.asks(0))
    ask ??= refill.asks(100)[0]
  }
  t.is(ask?.to, 'c')
})

test('where trees can be compared, each partition is copied from one owner', (t) => {
  const result = new Refill({ mayCompare: true }).run(() => ({}))
  t.deepEqual(result, { asked: 'b0 b1', copies: [whole, whole], end: 'streamed' })
})

test('if no owner has a partition whole, all are copied from a majority before the refill ends', (t) => {
  const refill = new Refill({ mayCompare: true })
  const result = refill.run((_, partition) => (partition === 0 ? {} : lacking(part)))
  t.deepEqual(result, { asked: 'b0 b1 c1 c0 b1 c1', copies: [whole, part], end: 'complete' })
  t.deepEqual([refill.rebuild.soundOwners(0), refill.rebuild.soundOwners(1)], [2, 0])
})

test('a restart keeps the partitions that a majority has covered', (t) => {
  const first = new Refill()
  first.run((peer, partition) =>
    peer === 'c' && partition === 1 ? { status: ReplicaStatus.unavailable } : {},
  )
  const second = new Refill({ covered: decodeCovered(encodeCovered(first.rebuild.covered)) })
  second.copies.gained(0, whole)
  t.like(
    second.run(() => ({})),
    { asked: 'b1 c1', end: 'complete' },
  )
  t.is(second.rebuild.soundOwners(0), 2)
  t.is(decodeCovered(encodeCovered(65_536)), 65_536)
})

test('lanes are spread over equal sources, cover different partitions, and are bounded', (t) => {
  const refill = new Refill({ partitions: 64, mayCompare: true })
  refill.source = { lanes: 100 }
  refill.rankOf = () => 0
  const asks = refill.asks()
  t.is(asks.map(({ to }) => to).join(''), 'bcbcbcbc')
  t.deepEqual(
    asks.map(({ from, end }) => [refill.ring.partitionOf(from), end]),
    [0, 4, 8, 12, 16, 20, 24, 28].map((first) => [first, first + 4]),
  )
  t.deepEqual(refill.asks(), [])
})

test('all lanes go to one source if only one is allowed at a time', (t) => {
  const refill = new Refill({ partitions: 64, mayCompare: true })
  Object.assign(refill, { source: { lanes: 3 }, rankOf: () => 0, peersAtOnce: 1 })
  t.deepEqual(
    refill.asks().map(({ to }) => to),
    ['b', 'b', 'b'],
  )
})

test('a page that was not stored is asked for again, and a late or repeated answer counts once', (t) => {
  const refill = new Refill({ mayCompare: true })
  refill.peers = ['b']
  const [first] = refill.asks()
  refill.answer(first!, {}, false)
  t.is(refill.copies.of(0), none)
  const [second] = refill.asks(1_000)
  t.deepEqual(second!.from, first!.from)
  t.is(refill.asks(10_000)[0]!.id, second!.id)
  t.deepEqual([refill.answer(second!, midway(1)), refill.answer(second!)], [true, false])
  t.is(refill.copies.of(0), none)
})

test('a partition goes on from its last page when its source returns, and starts over at another', (t) => {
  for (const [peers, from] of [
    [
      ['b', 'c'],
      [1, 7],
    ],
    [['c'], [0, 0]],
  ] as const) {
    const refill = new Refill({ mayCompare: true })
    refill.answer(refill.asks()[0]!, midway(1))
    refill.peers = []
    refill.asks()
    refill.peers = [...peers]
    t.deepEqual([...refill.asks(1_000)[0]!.from], [...from])
  }
})

test('a copy outlasts a new plan, but does not count towards its majority', (t) => {
  const refill = new Refill()
  refill.answer(refill.asks()[0]!, midway(1))
  refill.plan()
  const [ask] = refill.asks()
  t.deepEqual([...ask!.from], [1, 7])
  refill.answer(ask!)
  t.deepEqual([refill.copies.of(0), refill.rebuild.soundOwners(0)], [whole, 0])
})

test('a partition starts over after rows were lost here', (t) => {
  const refill = new Refill()
  refill.answer(refill.asks()[0]!, midway(1))
  const [before] = refill.asks()
  refill.copier.forget()
  t.false(refill.answer(before!))
  t.deepEqual([...refill.asks()[0]!.from], [0, 0])
})

test('OwnCopies follows a split, counts its changes, and refuses malformed records', (t) => {
  const copies = OwnCopies.decode(Uint8Array.of(1, whole, part))!
  copies.resize(4)
  copies.gained(0, part)
  t.deepEqual(
    [[...copies.from(1)], copies.revision, copies.hasAll, copies.areWhole],
    [[whole, part, part], 0, true, false],
  )
  copies.gained(2, whole)
  copies.keepOnly((partition) => partition > 0)
  copies.lost(part)
  t.deepEqual([[...copies.from(0)], copies.revision, copies.hasAll], [[none, part, part, part], 3, false])
  for (const bytes of [[1], [2, whole], [1, whole, whole + 1]])
    t.is(OwnCopies.decode(Uint8Array.from(bytes)), undefined)
  for (const bytes of [
    [1, 0, 0, 1],
    [3, 0, 0, 1, 0],
  ])
    t.is(decodeCovered(Uint8Array.from(bytes)), 0)
})

test('a partition is as good as its worst page, and the next one starts afresh', (t) => {
  const refill = new Refill({ partitions: 32 })
  refill.answer(refill.asks()[0]!, { ...midway(0), ...lacking(part) })
  refill.answer(refill.asks()[0]!)
  refill.answer(refill.asks()[0]!, { incomplete: true, copies: Uint8Array.of(none, part) })
  refill.answer(refill.asks()[0]!, { incomplete: true })
  t.deepEqual([...refill.copies.from(0).subarray(0, 5)], [part, whole, none, part, none])
  t.deepEqual(
    [0, 1, 2].map((partition) => refill.rebuild.soundOwners(partition)),
    [0, 1, 0],
  )
})

test('another source starts a partition over, unless it takes over from a slow one', (t) => {
  for (const isSlow of [false, true]) {
    const refill = new Refill()
    refill.answer(refill.asks()[0]!, midway(0))
    refill.asks()
    if (!isSlow) refill.peers = ['c']
    const [ask] = refill.asks(10_000)
    t.like(ask, { to: 'c', from: Uint8Array.of(0, isSlow ? 7 : 0), end: 1 })
    t.false(refill.answer({ ...ask!, to: 'b' }))
    refill.answer(ask!)
    t.is(refill.rebuild.soundOwners(0), isSlow ? 0 : 1)
  }
})

test('a page from before a split, or of a partition that is no longer wanted, is not taken', (t) => {
  for (const isSplit of [true, false]) {
    const refill = new Refill()
    const [ask] = refill.asks()
    if (isSplit) refill.copier.follow(refill.rebuild, { ...refill.ring, partitions: 4 })
    else refill.plan(1)
    t.false(refill.answer(ask!))
  }
})

test('a source is left after ten stale answers in a row, and asked again soon after a loss', (t) => {
  const refill = new Refill()
  const asked = Array.from({ length: 11 }, (_, at) => {
    const [ask] = refill.asks(at < 10 ? 500 : 1)
    refill.answer(ask!, { status: ReplicaStatus.stale })
    return ask!.to
  })
  t.is(asked.join(''), 'bbbbbbbbbbc')
  refill.asks(500)
  for (const peer of ['b', 'c']) {
    refill.copier.interrupted(peer, refill.nowMs)
    t.is(refill.asks(500).length, Number(peer === 'c'))
  }
})

test('a bookmark keeps its source, although a better one has come', (t) => {
  const refill = new Refill()
  refill.answer(refill.asks()[0]!, midway(0))
  refill.peers = []
  refill.asks()
  refill.peers = ['c', 'b']
  t.like(refill.asks(), [{ to: 'b', from: midway(0).next }])
})
