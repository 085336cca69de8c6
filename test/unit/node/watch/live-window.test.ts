/** A live window on a host whose pages the test hands out. */
import test from 'ava'
import { LiveWindow, type WindowPage } from '../../../../src/node/6-features/watch/live-window.js'

const NOTHING = new Uint8Array(0)
const placed = (name: string) => ({
  ...({
    type: 'change',
    name,
    key: Buffer.from(name),
    object: NOTHING,
    holders: 0,
    cursor: undefined,
  } as const),
  ...{ position: name, term: '' },
})

test('a window gets ready if writes fill it while its second page is read', (t) => {
  const reads: ((page: WindowPage) => void)[] = []
  const range = { start: NOTHING, end: NOTHING, reverse: false, limit: 2 }
  const window = new LiveWindow(
    { memory: { bytes: 0 }, read: (_, __, ___, done) => void reads.push(done), wakeSoon() {}, closed() {} },
    { bucket: NOTHING, prefix: NOTHING, window: range } as never,
    () => {},
  )
  const answer = (name: string) => reads.shift()!({ items: [placed(name)], next: name, overtaken: new Map() })
  t.is(window.next(), undefined)
  answer('c')
  for (const name of 'ab') window.changed(name, [placed(name)])
  answer('d')
  t.deepEqual(
    Array.from({ length: 4 }, () => window.next()?.type),
    ['restart', 'change', 'change', 'ready'],
  )
})
