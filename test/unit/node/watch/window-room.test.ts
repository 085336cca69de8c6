/** Which live windows end when a node has 4 MiB for them. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Listed, ListRequest, Watch } from '../../../../src/node/1-base/api/requests.js'
import type { LiveWindow } from '../../../../src/node/6-features/watch/live-window.js'
import { Windows } from '../../../../src/node/6-features/watch/windows.js'

Object.assign(limits, { windowBytes: 4 * 2 ** 20 })
const NOTHING = new Uint8Array(0)

function node() {
  const reads: ((page: Partial<Listed>) => void)[] = []
  const topic = { scope: { ring: {} }, resumed() {}, expectExpiry() {} }
  const begin = () => {
    const events = [{ type: 'ready' }]
    return { status: 'ok', topic, next: () => events.shift(), close() {} }
  }
  const list = (_: ListRequest, __: unknown, done: (typeof reads)[0]) => void reads.push(done)
  const windows = new Windows({ watches: { begin }, reads: { list }, indexes() {} } as never)
  let count = 0
  /** Its one page has a value of this size, which its client does not take. */
  const open = (part: string, kilobytes: number, token = 'app'): LiveWindow => {
    const window = { start: NOTHING, end: NOTHING, reverse: false, query: undefined, limit: 1 }
    const prefix = Buffer.from(`${count++}`)
    const request = { bucket: NOTHING, prefix, exact: false, window, holder: { token, part } }
    const watch: Watch | Failure = windows.begin(request, () => {})
    if (watch.status === 'error') throw new Error(watch.code)
    watch.next()
    // The page comes later, so that several can be admitted before.
    const done = reads.pop()!
    pages.push(() => done({ keys: [prefix], objects: [new Uint8Array(kilobytes * 1_024)], next: undefined }))
    return watch as LiveWindow
  }
  const pages: (() => void)[] = []
  const tick = (nowMs: number): void => {
    for (const page of pages.splice(0)) page()
    windows.tick(nowMs)
  }
  return { open, tick }
}

const openOf = (windows: LiveWindow[]) => windows.filter(({ isOpen }) => isOpen).length

test('the subject that holds most loses windows, although those of others are larger', (t) => {
  const { open, tick } = node()
  const ann = Array.from({ length: 30 }, () => open('ann', 200))
  const others = [open('bob', 2_500), open('cy', 1_000)]
  tick(0)
  t.deepEqual([openOf(ann), openOf(others)], [15, 2])
})

test('a token gains nothing by many subjects', (t) => {
  const { open, tick } = node()
  const many = Array.from({ length: 30 }, (_, at) => open(`${at}`, 200))
  const others = [open('', 1_000, 'other'), open('', 2_500, 'third')]
  tick(0)
  t.deepEqual([openOf(many), openOf(others)], [15, 2])
})

test('one page may be larger than the room, while its client is there', (t) => {
  const { open, tick } = node()
  const windows = [open('ann', 5_000), open('bob', 4_800), open('cy', 1)]
  tick(0)
  t.deepEqual(
    windows.map(({ isOpen }) => isOpen),
    [true, false, true],
  )
  tick(limits.socketUnreadMs)
  t.deepEqual(
    windows.map(({ isOpen }) => isOpen),
    [false, false, true],
  )
})

test('a stalled window gives way to one that was refused', (t) => {
  const { open, tick } = node()
  const stalled = open('ann', 4_200)
  tick(limits.socketStalledMs)
  t.true(stalled.isOpen)
  t.throws(() => open('bob', 1), { message: 'OVERLOADED' })
  tick(limits.socketStalledMs)
  t.deepEqual([stalled.isOpen, open('bob', 1).isOpen], [false, true])
})
