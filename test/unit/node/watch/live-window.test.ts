/** A live window on a host whose pages the test hands out. */
import test from 'ava'
import * as fc from 'fast-check'
import {
  LiveWindow,
  type Placed,
  type WindowPage,
} from '../../../../src/node/6-features/watch/live-window.js'
import { SortedPositions } from '../../../../src/node/6-features/watch/sorted-positions.js'

const NOTHING = new Uint8Array(0)
const placed = (name: string, object = NOTHING): Placed => ({
  ...{ type: 'change', name, key: Buffer.from(name), object, holders: 0, cursor: undefined },
  ...{ position: name, term: '' },
})
const namesUpTo = (length: number) => Array.from({ length }, (_, at) => `${1_000_000 + at}`)

function opened(limit: number) {
  const reads: { after: string | undefined; room: number; done(page: WindowPage): void }[] = []
  const memory = { bytes: 0 }
  const window = new LiveWindow(
    {
      ...{ memory, tickedMs: 0, wakeSoon() {}, closed() {} },
      read: (_, after, room, done) => void reads.push({ after, room, done }),
    },
    {
      bucket: NOTHING,
      prefix: NOTHING,
      window: { start: NOTHING, end: NOTHING, reverse: false, limit },
    } as never,
    () => {},
  )
  window.next()
  const answer = (names: string[], next: string | undefined, overtaken = new Map<string, Placed[]>()) =>
    reads.shift()!.done({ items: names.map((name) => placed(name)), next, overtaken })
  const keys = new Set<string>()
  /** The client's keys at the end of each step. */
  const steps: string[][] = []
  const take = (count = Number.POSITIVE_INFINITY): string[] => {
    const types: string[] = []
    while (types.length < count) {
      const event = window.next()
      if (event === undefined) break
      types.push(event.type)
      if (event.type === 'change') keys[event.object ? 'add' : 'delete'](`${event.key}`)
      if (window.isReady && !window.isAmid) steps.push([...keys].sort())
    }
    return types
  }
  return { window, memory, reads, answer, take, steps }
}

test('a window gets ready if writes fill it while its second page is read', (t) => {
  const { window, answer, take } = opened(2)
  answer(['c'], 'c')
  for (const name of 'ab') window.changed(name, [placed(name)])
  answer(['d'], 'd')
  t.deepEqual(take(), ['restart', 'change', 'change', 'ready'])
})

test('a window that reads past deleted keys says that it is getting on', (t) => {
  const { answer, take } = opened(2)
  answer([], 'a')
  t.deepEqual(take(), ['restart', 'cursor'])
  answer([], 'b')
  t.deepEqual(take(), ['cursor'])
  answer([], undefined)
  t.deepEqual(take(), ['ready'])
})

test('steps end although each page is deleted while it is read', (t) => {
  const { window, answer, take, steps } = opened(1)
  for (const name of namesUpTo(20)) {
    window.changed(name, [])
    answer([name], name, new Map([[name, []]]))
    take()
  }
  t.deepEqual(
    steps.map(({ length }) => length),
    Array(10).fill(1),
  )
})

test('steps end although large values are written faster than the client takes them', (t) => {
  const { window, reads, answer, take, steps } = opened(3)
  const large = new Uint8Array(2 ** 21)
  answer([...'abc'], 'c')
  take()
  for (let round = 0; round < 10; round++) {
    for (const name of 'bc') window.changed(name, [placed(name, large)])
    window.changed('a', [])
    take(1)
    if (reads.length > 0) answer(['d'], 'd')
  }
  t.deepEqual(steps.at(-1), [...'bcd'])
})

test('each step leaves a window full, and the last one equal to its query', async (t) => {
  const move = fc.tuple(fc.constantFrom('set', 'delete', 'delete', 'read', 'read', 'take'), fc.nat(9))
  const play = (limit: number, moves: [string, number][]): void => {
    const { window, memory, reads, answer, take, steps } = opened(limit)
    const stored = new Set([...'0123456789wxyz'])
    let reading: { names: string[]; next: string | undefined; overtaken: Map<string, Placed[]> } | undefined
    /** Begins a read, or ends it. */
    const read = (most: number): void => {
      const ended = reading
      reading = undefined
      if (ended) return answer(ended.names, ended.next, ended.overtaken)
      if (reads.length === 0) return
      const { after = '', room } = reads[0]!
      const rest = [...stored].sort().filter((name) => name > after)
      const names = rest.slice(0, Math.min(room, most))
      reading = { names, next: names.length < rest.length ? names.at(-1) : undefined, overtaken: new Map() }
    }
    for (const [kind, number] of moves)
      if (kind === 'read') read(number + 1)
      else if (kind === 'take') take(number)
      else {
        const [name, places] = [`${number}`, kind === 'set' ? [placed(`${number}`)] : []]
        stored[kind === 'set' ? 'add' : 'delete'](name)
        reading?.overtaken.set(name, places)
        window.changed(name, places)
      }
    for (take(); reads.length > 0; take()) read(9)
    t.true(steps.every(({ length }) => length === limit))
    t.deepEqual([steps.at(-1), window.isAmid], [[...stored].sort().slice(0, limit), false])
    window.changed(steps.at(-1)![0]!, [placed(steps.at(-1)![0]!)])
    window.close()
    t.is(memory.bytes, 0)
  }
  const moves = fc.array(move, { maxLength: 60, size: 'max' })
  await fc.assert(fc.property(fc.integer({ min: 1, max: 4 }), moves, play), { numRuns: 500 })
})

test('draining the deletes of a large window costs about as much as filling it', (t) => {
  const names = namesUpTo(100_000)
  const { window, answer } = opened(names.length)
  const cpuOf = (work: () => void): number => {
    const before = process.threadCpuUsage()
    work()
    while (window.next() !== undefined);
    return process.threadCpuUsage(before).user
  }
  const filling = cpuOf(() => answer(names, undefined))
  const draining = cpuOf(() => {
    for (const name of names) window.changed(name, [])
  })
  t.true(draining < 3 * filling, `${draining} µs, and ${filling} µs to fill it`)
})

test('positions stay in order over many runs', (t) => {
  for (const descends of [false, true]) {
    const order = new SortedPositions(descends)
    const names = namesUpTo(3_000)
    const entries = names.map((_, at) => ({ name: '', position: names[(at * 1_237) % names.length]! }))
    for (const entry of entries) order.add(entry)
    for (const entry of entries.splice(0, 1_000)) order.delete(entry)
    const lasts = entries.map(() => {
      const last = order.last!
      order.delete(last)
      return last.position
    })
    const sorted = entries.map(({ position }) => position).sort()
    t.deepEqual([lasts, order.last], [descends ? sorted : sorted.reverse(), undefined])
  }
})
