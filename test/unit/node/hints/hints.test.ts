/** The hint store, on a real guard and a scripted engine. */

import test from 'ava'
import { rowObject } from '../../../../src/kernel/index.js'
import type { RecordRead } from '../../../../src/node/1-base/storage/index.js'
import { type FallbackRead, Hints } from '../../../../src/node/2-local/hints/hints.js'
import { removalOf } from '../../../../src/protocol/hints/expiry.js'
import type { HintEffect } from '../../../../src/protocol/hints/hint-queues.js'
import type { FallbackRecord } from '../../../../src/protocol/hints/record.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { objectOf, valuesOf } from '../../../support/model/objects.js'
import { FIELDS } from '../../protocol/state-machines.js'
import { type Disk, textOf } from '../storage/scripted-engine.js'
import { rowKeyOf, World } from '../storage/storage-world.js'

const A = 'a'.repeat(32)
const B = 'b'.repeat(32)
const KEY = rowKeyOf('k')

class Scene {
  readonly world: World
  readonly hints: Hints
  readonly committed: string[] = []

  constructor(disk?: Disk, hintBytes = 10_000) {
    this.world = new World(disk)
    const { guard, timeline } = this.world
    this.world.open()
    this.world.engine.calls.length = 0
    const log = { debug() {}, info() {}, warn() {}, error() {} }
    const deps = { guard, scheduler: timeline.scheduler, log, hintBytes } as const
    this.hints = new Hints(deps, new ActorSource('11'.repeat(8), 1), {
      hintEffect: (effect) => this.#effect(effect),
      wake: () => {},
    })
    timeline.run()
  }

  #effect(effect: Exclude<HintEffect, { kind: 'read-record' }>): void {
    if (effect.kind === 'committed') this.committed.push(effect.fault ?? 'ok')
  }

  /** Until everything asked for is on the disk. */
  run(): void {
    for (let turn = 0; turn < 4; turn++) {
      this.world.timeline.run()
      this.hints.flush()
    }
    this.world.timeline.run()
  }

  keep(value: string, ...targets: string[]): void {
    const object = objectOf(value, { value })
    this.hints.submit(KEY, { kind: 'keep', conversation: 1, peer: '', messageId: 0, object, targets })
    this.run()
  }

  read(): FallbackRead {
    let kept: FallbackRead
    this.hints.read(KEY, (read) => {
      kept = read
    })
    this.world.timeline.run()
    return kept
  }

  release(target: string): void {
    const kept = this.read()
    const number = typeof kept === 'object' ? kept.number : 0
    this.hints.submit(KEY, { kind: 'release', conversation: 2, target, number })
    this.run()
  }

  hintsOf(target: string): string[] {
    const found: string[] = []
    this.hints.scan(target, undefined, (page) => found.push(...page.map(({ rowKey }) => textOf(rowKey))))
    this.world.timeline.run()
    return found
  }
}

test('a record and its hints are written in one batch, and can be found by key and by target', (t) => {
  const scene = new Scene()
  t.false(scene.hints.mayHold(KEY))
  scene.keep('one', A, B)
  t.is(scene.world.engine.calls.filter((call) => call.startsWith('batch')).length, 1)
  t.deepEqual(scene.committed, ['ok'])
  const kept = scene.read()
  t.true(typeof kept === 'object')
  if (typeof kept !== 'object') return
  t.deepEqual(valuesOf(rowObject(kept.row)), ['one'])
  t.true(scene.hints.mayHold(KEY))
  t.deepEqual(scene.hintsOf(A), [textOf(KEY)])
  t.deepEqual(scene.hintsOf(B), [textOf(KEY)])
  t.is(scene.hints.count.hints, 2)
  scene.release(A)
  t.deepEqual(scene.hintsOf(A), [])
  t.is(scene.hints.count.hints, 1)
  scene.release(B)
  t.deepEqual([scene.hints.count.hints, scene.hints.count.bytes, scene.hints.mayHold(KEY)], [0, 0, false])
  t.is(scene.read(), undefined)
})

test('a hint without a row counts its key twice, as it is stored', (t) => {
  const scene = new Scene()
  const rowKey = Buffer.concat([KEY, Buffer.alloc(1_000, 'k')])
  const object = new Uint8Array(0)
  scene.hints.submit(rowKey, { kind: 'keep', conversation: 1, peer: '', messageId: 0, object, targets: [A] })
  scene.run()
  t.true(scene.hints.count.bytes > 2_000)
})

test('stored hints are counted at start from their entries alone, without a write', (t) => {
  const first = new Scene()
  first.keep('one', A, B)
  const { bytes } = first.hints.count
  first.world.close()
  const second = new Scene(first.world.disk)
  t.deepEqual(second.world.engine.calls, ['getMany 1', 'scan'])
  t.deepEqual([second.hints.count.hints, second.hints.count.bytes], [2, bytes])
  t.true(second.hints.mayHold(KEY))
  t.deepEqual([...second.hints.count.targets], [A, B])
  second.release(A)
  second.release(B)
  second.world.close()
  const third = new Scene(first.world.disk)
  t.deepEqual(third.world.engine.calls, ['getMany 1', 'scan'])
  t.is(third.hints.refusal(10, false), undefined)
})

test('a start derives the hints from their records, whichever entries and marks are lost', (t) => {
  for (let lost = 0; lost < 8; lost++) {
    const first = new Scene()
    first.keep('one', A, B)
    first.world.close()
    const { disk } = first.world
    const derived = [...disk.rows.keys()].filter((name) => /^(h|shints)/.test(name))
    t.is(derived.length, 3)
    for (const [at, name] of derived.entries()) if ((lost >> at) & 1) disk.rows.delete(name)
    const second = new Scene(disk)
    t.like(second.hints.count, { hints: 2, bytes: first.hints.count.bytes })
    t.deepEqual([second.hintsOf(A), second.hintsOf(B)], [[textOf(KEY)], [textOf(KEY)]])
    second.world.close()
    t.deepEqual(new Scene(disk).world.engine.calls, ['getMany 1', 'scan'], 'the next start reads no record')
  }
})

test('hints that an earlier release has left without totals are counted from their records', (t) => {
  const first = new Scene()
  first.keep('one', A, B)
  first.world.write({ type: 'system', name: 'hints', value: Uint8Array.of(1) })
  first.world.close()
  t.like(new Scene(first.world.disk).hints.count, { hints: 2, bytes: first.hints.count.bytes })
})

test('until stored hints are counted, new ones are refused and every lookup reads the disk', (t) => {
  const first = new Scene()
  first.keep('one', A)
  first.world.close()
  const world = new World(first.world.disk)
  world.open()
  const { guard, timeline } = world
  const log = { debug() {}, info() {}, warn() {}, error() {} }
  world.engine.failScans.push('io')
  const hints = new Hints(
    { guard, scheduler: timeline.scheduler, log, hintBytes: 10_000 },
    new ActorSource('11'.repeat(8), 1),
    { hintEffect: () => {}, wake: () => {} },
  )
  timeline.run()
  t.is(hints.refusal(1, false), 'unavailable')
  t.true(hints.mayHold(rowKeyOf('another')))
  t.deepEqual([hints.isCounted, hints.held.hints], [false, 1], 'it reports the saved totals')
  timeline.advance(1_000)
  t.is(hints.refusal(1, false), undefined)
  t.is(hints.count.hints, 1)
})

test('the replay waits for a count, unless a page of it cannot be read', (t) => {
  const scene = new Scene()
  const { hints, world } = scene
  scene.keep('one', A)
  world.engine.failScans.push('io')
  hints.recount()
  t.false(hints.mayReplay)
  world.timeline.run()
  t.deepEqual([hints.isCounted, hints.mayReplay], [false, true])
  hints.recount()
  t.false(hints.mayReplay, 'the next count may succeed')
  world.timeline.run()
  t.deepEqual([hints.isCounted, hints.mayReplay], [true, true])
})

test('a hint that is committed during the count is counted once', (t) => {
  const scene = new Scene()
  scene.keep('one', A, B)
  const kept = scene.read()
  const number = typeof kept === 'object' ? kept.number : 0
  scene.world.engine.failScans.push('io')
  scene.hints.recount()
  scene.world.timeline.run()
  t.is(scene.hints.refusal(1, false), 'unavailable', 'a failed page of the count is read again after a pause')
  scene.hints.submit(KEY, { kind: 'release', conversation: 2, target: A, number })
  scene.run()
  scene.world.timeline.advance(1_000)
  t.is(scene.hints.refusal(1, false), undefined, 'all is counted')
  t.deepEqual([...scene.hints.count.targets], [B])
  t.is(scene.hints.count.hints, 1)
  // Saved totals would reveal a wrong count.
  scene.world.disk.rows.delete('shints')
  scene.world.engine.failScans.push('io')
  scene.hints.recount()
  scene.release(B)
  scene.world.timeline.advance(1_000)
  t.deepEqual([scene.hints.count.hints, scene.hints.count.bytes], [0, 0])
})

test('hints that are not committed yet count towards the cap', (t) => {
  const { hints } = new Scene(undefined, 1_000)
  const object = objectOf('one', { value: 'x'.repeat(600) })
  hints.submit(KEY, { kind: 'keep', conversation: 1, peer: '', messageId: 0, object, targets: [A] })
  t.is(hints.refusal(object.length, false), 'full')
})

test('a write that is derived from its row counts towards the cap with the size of its result', (t) => {
  const scene = new Scene(undefined, 1_000)
  const context = new Uint8Array(0)
  const derived = { write: { ...FIELDS, value: Buffer.alloc(600) }, context }
  const write = { ...FIELDS, value: context, deriver: { derive: () => derived } }
  for (const key of ['one', 'two'])
    scene.hints.submit(rowKeyOf(key), { kind: 'write', conversation: 1, write, context, targets: [A] })
  scene.run()
  t.deepEqual(scene.committed, ['full', 'ok'])
  t.deepEqual([scene.hints.count.hints, scene.hints.count.refused], [1, 1])
  t.is(scene.hints.refusal(1_000 - scene.hints.count.bytes, false), undefined, 'nothing stays reserved')
})

test('an expiry adds the values that the owners keep only to a hint that has room for them', (t) => {
  const [ending, kept] = [{ value: 'ending', expiryMs: 5 }, { value: 'x'.repeat(1_000) }]
  const expiry = { expiryMs: 5, newest: false }
  const { left } = removalOf(objectOf('one', ending, kept), expiry)
  for (const [hintBytes, { value }] of [
    [1_000, ending],
    [2_000, kept],
  ] as const) {
    const scene = new Scene(undefined, hintBytes)
    const object = objectOf('one', ending)
    scene.hints.submit(KEY, { kind: 'keep', conversation: 1, peer: '', messageId: 0, object, targets: [A] })
    scene.run()
    scene.hints.submit(KEY, { kind: 'expire', ticket: 1, expiry, left })
    scene.run()
    t.deepEqual(valuesOf(rowObject((scene.read() as FallbackRecord).row)), [value])
    t.true(scene.hints.isIdle)
    t.is(scene.hints.refusal(hintBytes - scene.hints.count.bytes, false), undefined, 'nothing stays reserved')
  }
})

test('hints are refused above the cap, spare hints above half of it, and none is dropped', (t) => {
  const scene = new Scene(undefined, 1_000)
  scene.keep('one', A)
  const { bytes } = scene.hints.count
  t.is(scene.hints.refusal(500 - bytes, true), undefined)
  t.is(scene.hints.refusal(501 - bytes, true), 'full')
  t.is(scene.hints.refusal(1_000 - bytes, false), undefined)
  t.is(scene.hints.refusal(1_001 - bytes, false), 'full')
  t.is(scene.hints.count.refused, 2)
  t.is(scene.hints.count.hints, 1)
})

test('the hint of a damaged record is dropped at its replay, and the key can get a new hint', (t) => {
  const scene = new Scene()
  scene.keep('one', A)
  const name = `f${textOf(KEY)}`
  const record = Uint8Array.from(scene.world.disk.rows.get(name)!)
  record[record.length - 1]! ^= 1
  scene.world.disk.rows.set(name, record)
  t.is(scene.read(), 'damaged')
  scene.release(A)
  t.deepEqual(scene.hintsOf(A), [])
  t.is(scene.read(), undefined)
  t.is(scene.hints.count.damaged, 1)
  scene.keep('two', B)
  t.deepEqual(scene.hintsOf(B), [textOf(KEY)])
})

test('a hint whose record was damaged or lost is no longer counted once it is gone', (t) => {
  for (const fate of ['damaged', 'lost'])
    for (const writtenAgain of [[], [A], [B], [A, B]]) {
      const scene = new Scene()
      scene.keep('one', A)
      const [{ rows }, name] = [scene.world.disk, `f${textOf(KEY)}`]
      if (fate === 'lost') rows.delete(name)
      else rows.set(name, rows.get(name)!.toReversed())
      if (writtenAgain.length > 0) scene.keep('two', ...writtenAgain)
      for (const target of [A, B]) scene.release(target)
      t.deepEqual([scene.hintsOf(A), scene.hintsOf(A)], [[], []])
      t.deepEqual([scene.hints.isEmpty, scene.hints.count.bytes], [true, 0], `${fate}, ${writtenAgain}`)
    }
})

test('the count of hints returns to zero, whichever of their entries were damaged before a start', (t) => {
  for (let damaged = 1; damaged < 8; damaged++) {
    const first = new Scene()
    first.keep('one', A, B)
    first.world.close()
    const { disk } = first.world
    // The record, and the hints for A and B.
    const names = [...disk.rows.keys()].filter((name) => name.endsWith(textOf(KEY))).sort()
    t.is(names.length, 3)
    for (const [at, name] of names.entries())
      if (damaged & (1 << at)) disk.rows.set(name, disk.rows.get(name)!.toReversed())
    const scene = new Scene(disk)
    if (scene.read() !== 'damaged') t.is(scene.hints.count.bytes, first.hints.count.bytes)
    for (const target of [A, B]) scene.release(target)
    t.deepEqual([scene.hintsOf(A), scene.hintsOf(A)], [[], []])
    t.deepEqual([scene.hints.isEmpty, scene.hints.count.bytes], [true, 0], `damaged: ${damaged}`)
  }
})

test('a scan that a commit passes does not make the node count its hints again', (t) => {
  const scene = new Scene()
  scene.keep('one', A)
  t.false(scene.hints.count.foundNone(A))
  scene.keep('two', A)
  t.false(scene.hints.count.foundNone(A))
})

test('the storage guard shows a record once its batch is committed, and never reports an unreadable one as missing', (t) => {
  const { world } = new Scene()
  const read = (): RecordRead | 'none yet' => {
    let answer: RecordRead | 'none yet' = 'none yet'
    world.guard.readRecord('fallback', KEY, (value) => {
      answer = value
    })
    world.timeline.run()
    return answer
  }
  const value = Buffer.from('kept')
  world.engine.eager = true
  world.engine.holdBatches = true
  world.write({ type: 'record', space: 'fallback', key: KEY, value })
  world.timeline.run()
  t.is(read(), 'none yet', 'it waits for the batch')
  world.engine.holdBatches = false
  world.engine.release()
  world.timeline.run()
  t.deepEqual(read(), value)
  world.engine.brokenKeys.add(`f${textOf(KEY)}`)
  t.is(read(), 'damaged')
})
