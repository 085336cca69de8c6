import test from 'ava'
import { AnswerCheck } from '../../generated/sim/check/answer-check.js'
import { RowBook } from '../../generated/sim/check/row-book.js'
import { type Invariant, Violations } from '../../generated/sim/check/violation.js'
import {
  KNOWS_NOTHING,
  type Knowledge,
  Ledger,
  operationOf,
  valueBytesOf,
  type WriteEntry,
} from '../../generated/sim/ledger.js'
import { ReadClock, type ReadObject, type ReadSibling } from '../../generated/sim/object-reader.js'

const ACTOR = 'aa'.repeat(14)

/** A history on one key of three replicas, told step by step; answers are made up of writes by their names. */
class Scene {
  readonly ledger = new Ledger()
  readonly violations = new Violations(() => 0)
  readonly book = new RowBook(this.ledger, this.violations)
  readonly check: AnswerCheck

  constructor() {
    const inMemory = { credits: () => [], durableCopies: 0 }
    this.check = new AnswerCheck(this.ledger, this.book, this.violations, inMemory, 3)
  }

  begin(kind: 'put' | 'delete', seen: Knowledge = KNOWS_NOTHING, replacesAll = false): WriteEntry {
    return this.ledger.begin('k', { kind, replacesAll, w: 2, valueBytes: 20, sloppy: false }, seen)
  }

  acked(kind: 'put' | 'delete', seen?: Knowledge): WriteEntry {
    const entry = this.begin(kind, seen)
    this.ledger.end(entry, 'acked')
    return entry
  }

  /** What a reader of these writes has seen. */
  seeing(...entries: WriteEntry[]): Knowledge {
    const ids = entries.map((entry) => entry.id)
    return this.ledger.key('k').closure(ids, (id) => this.ledger.find(id))
  }

  read(...entries: WriteEntry[]): readonly Invariant[] {
    const asked = { begunAt: this.ledger.step(), begunAtMs: 0, r: 2, mayBeOld: undefined }
    this.check.read('k', objectOf(entries), asked, 'a read')
    return this.violations.found.map((violation) => violation.invariant)
  }
}

function objectOf(entries: readonly WriteEntry[]): ReadObject {
  const clock = new ReadClock()
  clock.add(ACTOR, [1, 99])
  return { clock, clockBytes: new Uint8Array(0), siblings: entries.map(siblingOf) }
}

function siblingOf(entry: WriteEntry): ReadSibling {
  const tombstone = entry.kind === 'delete'
  const value = tombstone ? new Uint8Array(0) : valueBytesOf(entry.id, entry.valueBytes)
  const operation = Buffer.from(operationOf(entry.id)).toString()
  return {
    dot: `${ACTOR}.${entry.id}`,
    tombstone,
    operation,
    wallMs: 0,
    extensions: new Uint8Array(0),
    value,
  }
}

test('a read that shows all concurrent writes is right', (t) => {
  const scene = new Scene()
  t.deepEqual(scene.read(scene.acked('put'), scene.acked('put')), [])
})

test('a read that misses an acknowledged write is caught', (t) => {
  const scene = new Scene()
  const shown = scene.acked('put')
  scene.acked('put')
  t.deepEqual(scene.read(shown), ['A1'])
})

test('a write that was not acknowledged may be missing, and may be there', (t) => {
  const scene = new Scene()
  const shown = scene.acked('put')
  const unsure = scene.begin('put')
  scene.ledger.end(unsure, 'unknown')
  t.deepEqual(scene.read(shown), [])
  t.deepEqual(scene.read(shown, unsure), [])
})

test('a superseded write may be missing, and must be', (t) => {
  const scene = new Scene()
  const old = scene.acked('put')
  const newer = scene.acked('put', scene.seeing(old))
  t.deepEqual(scene.read(newer), [])
  t.true(scene.read(newer, old).includes('A2'))
})

test('what a context covers goes on through the writes that it covers', (t) => {
  const scene = new Scene()
  const first = scene.acked('put')
  const second = scene.acked('put', scene.seeing(first))
  const third = scene.acked('put', scene.seeing(second))
  t.deepEqual([...third.covers].sort(), [first.id, second.id])
  t.deepEqual(scene.read(third), [])
})

test('a deleted value that is back is caught', (t) => {
  const scene = new Scene()
  const value = scene.acked('put')
  scene.acked('delete', scene.seeing(value))
  t.true(scene.read(value).includes('A3'))
})

test('two versions of which one had seen the other are caught, acknowledged or not', (t) => {
  const scene = new Scene()
  const old = scene.begin('put')
  const newer = scene.begin('put', scene.seeing(old))
  t.deepEqual(scene.read(old, newer), ['A2'])
})

test('a dot with two values is caught', (t) => {
  const scene = new Scene()
  const [one, other] = [scene.acked('put'), scene.acked('put')]
  scene.book.saw('k', objectOf([one]), 'here')
  const stolen = { ...siblingOf(other), dot: siblingOf(one).dot }
  scene.book.saw('k', { ...objectOf([]), siblings: [stolen] }, 'there')
  t.is(scene.violations.found[0]?.invariant, 'A7')
})

test('one write under two dots is caught, unless it was sent twice', (t) => {
  const scene = new Scene()
  const [once, twice] = [scene.acked('put'), scene.acked('put')]
  scene.ledger.again(twice)
  for (const entry of [once, twice]) {
    const again = { ...siblingOf(entry), dot: `${ACTOR}.${entry.id + 50}` }
    scene.book.saw('k', { ...objectOf([entry]), siblings: [siblingOf(entry), again] }, 'here')
  }
  t.deepEqual(
    scene.violations.found.map((violation) => violation.invariant),
    ['A7'],
  )
})

test('bytes that nobody wrote are caught: of no client, of another key, cut short', (t) => {
  const scene = new Scene()
  const entry = scene.acked('put')
  const whole = siblingOf(entry)
  const strange = [
    { ...whole, value: Buffer.from('hello') },
    { ...whole, value: whole.value.subarray(0, 10) },
    { ...whole, value: valueBytesOf(99, 20) },
  ]
  strange.forEach((sibling, index) => {
    scene.book.saw(
      'k',
      { ...objectOf([]), siblings: [{ ...sibling, dot: `${ACTOR}.${index + 60}` }] },
      'here',
    )
  })
  t.deepEqual(
    scene.violations.found.map((violation) => violation.invariant),
    ['A12', 'A12', 'A12'],
  )
})

test('a write that was refused and is there is caught', (t) => {
  const scene = new Scene()
  const entry = scene.begin('put')
  scene.ledger.end(entry, 'refused')
  scene.book.saw('k', objectOf([entry]), 'here')
  t.is(scene.violations.found[0]?.invariant, 'A12')
})

test('an acknowledgement without the copies that it promises is caught', (t) => {
  const nowhere = {
    credits: () => [{ node: 'n1', rows: [], hinted: [] }],
  }
  const scene = new Scene()
  const check = new AnswerCheck(scene.ledger, scene.book, scene.violations, nowhere, 3)
  const entry = scene.acked('put')
  scene.book.saw('k', objectOf([entry]), 'here')
  check.acknowledged(entry, 0)
  t.is(scene.violations.found[0]?.invariant, 'A6')
})

test('an answer whose context covers a live version that nobody replaced is caught', (t) => {
  const scene = new Scene()
  const [mine, other] = [scene.acked('put'), scene.acked('put')]
  scene.check.writtenContext(mine, [mine])
  t.false(scene.violations.any)
  scene.check.writtenContext(mine, [mine, other])
  t.is(scene.violations.found[0]?.invariant, 'A2')
})

test('a delete without a context excuses what it may have removed, and nothing written after it', (t) => {
  const scene = new Scene()
  scene.acked('put')
  const deleteAll = scene.begin('delete', KNOWS_NOTHING, true)
  scene.ledger.end(deleteAll, 'acked')
  t.deepEqual(scene.read(deleteAll), [])
  scene.acked('put')
  t.deepEqual(scene.read(deleteAll), ['A1'])
})
