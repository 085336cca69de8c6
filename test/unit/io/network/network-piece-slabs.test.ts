/** Memory of pieces is used anew, and never while a piece cut from it may still be written. */
import test from 'ava'
import { PieceSlabs, SendQueue, type Slab } from '../../../../src/io/network/connection.js'
import { PIECE_BYTES } from '../../../../src/wire/frame.js'

interface Cut {
  readonly piece: Buffer
  readonly slab: Slab
  readonly mark: number
}

function cut(slabs: PieceSlabs, bytes: number, mark: number): Cut {
  const piece = slabs.cut(bytes).fill(mark)
  return { piece, slab: slabs.lastCut, mark }
}

test('pieces that are not written yet never share memory, in whatever order and number they are written', (t) => {
  const slabs = new PieceSlabs()
  const waiting: Cut[] = []
  const backing = new Set<ArrayBufferLike>()
  for (let i = 0; i < 20_000; i++) {
    const made = cut(slabs, 1 + ((i * 7919) % PIECE_BYTES), i % 251)
    backing.add(made.piece.buffer)
    waiting.push(made)
    for (let done = (i * 31) % 40; done > 0 && waiting.length > i % 20; done--) {
      const first = waiting.shift()!
      if (!Buffer.alloc(first.piece.length, first.mark).equals(first.piece))
        t.fail(`piece ${i} was written over`)
      slabs.written(first.slab)
    }
  }
  t.true(backing.size < 60, `${backing.size} slabs were made for 20,000 pieces`)
})

test('one piece at a time stays in one slab', (t) => {
  const slabs = new PieceSlabs()
  const first = cut(slabs, 100, 1)
  slabs.written(first.slab)
  for (let i = 0; i < 1000; i++) {
    const next = cut(slabs, PIECE_BYTES, 2)
    t.is(next.piece.buffer, first.piece.buffer)
    slabs.written(next.slab)
  }
})

test('memory of a piece that was never written is not used again', (t) => {
  const slabs = new PieceSlabs()
  const lost = cut(slabs, 100, 7)
  for (let i = 0; i < 1000; i++) {
    const next = cut(slabs, PIECE_BYTES, 2)
    slabs.written(next.slab)
  }
  t.true(lost.piece.every((byte) => byte === 7))
})

test('large frames reuse their memory, and it is given up when they have stopped', (t) => {
  const slabs = new PieceSlabs()
  const queue = new SendQueue({ partialFrames: 8, partialBytes: 2 ** 25 }, () => 0, slabs)
  const value = Buffer.alloc(1_000_000)
  const known = new Set<ArrayBufferLike>()
  const newSlabs = (): number => {
    const before = known.size
    for (let frames = 0; frames < 8; frames++) queue.push([value], value.length, false)
    for (let piece = queue.next(); piece !== undefined; piece = queue.next()) {
      known.add(piece.bytes.buffer)
      slabs.written(piece.slab!)
    }
    return known.size - before
  }
  t.true(newSlabs() >= 31)
  t.true(newSlabs() + newSlabs() + newSlabs() <= 1)
  for (let ticks = 0; ticks < 60; ticks++) slabs.shrink()
  t.true(newSlabs() >= 26)
})

test('a long queue keeps little more memory alive than it counts, beside the traffic of other peers', (t) => {
  const slabs = new PieceSlabs()
  const queue = new SendQueue({ partialFrames: 8, partialBytes: 2 ** 25 }, () => 0, slabs)
  const frame = new Uint8Array(70_000)
  while (queue.bytes < 2 ** 23) {
    queue.push([frame], frame.length, false)
    for (let other = 0; other < 3; other++) {
      slabs.cut(60_000)
      slabs.written(slabs.lastCut)
    }
  }
  const [counted, alive] = [queue.bytes, new Set<ArrayBufferLike>()]
  for (let piece = queue.next(); piece; piece = queue.next()) alive.add(piece.bytes.buffer)
  t.true([...alive].reduce((bytes, { byteLength }) => bytes + byteLength, 0) < 1.5 * counted)
})
