/** What brings a key back into a range whose rows are remembered as ended. */
import test from 'ava'
import { latin1 } from '../../../../src/common/encoding/bytes.js'
import type { IndexPage, WriteOperation } from '../../../../src/node/1-base/storage/index.js'
import { LiveKeys } from '../../../../src/node/1-base/storage/live-keys.js'
import { EMPTY_DOCUMENT } from '../../../../src/protocol/documents/document.js'
import { encodeDocument } from '../../../../src/protocol/documents/encoding/format.js'
import { DOCUMENT_ATTRIBUTES } from '../../../../src/protocol/documents/origins.js'
import { putRow } from '../../../support/model/objects.js'
import { rowKeyOf, World } from './storage-world.js'

const NOTHING = new Uint8Array(0)

test('a key whose index row is repaired appears among ended rows', (t) => {
  const world = new World()
  world.open()
  const write = (...operations: WriteOperation[]) => {
    world.write(...operations)
    world.timeline.run()
  }
  /** Reports all keys as ended. */
  const listed = () => {
    let page: IndexPage | undefined
    const range = { bucket: Buffer.from('bucket'), prefix: NOTHING, maxRows: 10, endedByMs: 0 }
    world.guard.scanIndex(range, (found) => {
      page = found
    })
    world.timeline.run()
    page!.report!(page!.keys.map(() => true))
    return page!.keys.map(latin1)
  }
  // Its index row is missing.
  write({ type: 'row', rowKey: rowKeyOf('lost'), row: world.row('v'), isNew: false })
  const row = putRow(NOTHING, 'a', { tombstone: true })
  write({ type: 'row', rowKey: rowKeyOf('z'), row, isNew: true })
  t.deepEqual([listed(), listed()], [['z'], []])
  write({ type: 'index', rowKey: rowKeyOf('lost') })
  t.deepEqual(listed(), ['lost'])
})

test('queries forget their ended rows when one becomes an expired document, and only then', (t) => {
  const plain = putRow(NOTHING, 'a', { value: '{}', expiryMs: 5 })
  const value = latin1(encodeDocument(EMPTY_DOCUMENT).value)
  const document = putRow(plain, 'b', { value, attributes: DOCUMENT_ATTRIBUTES, expiryMs: 5 })
  const forgets = (before: Uint8Array, row: Uint8Array) => {
    const liveKeys = new LiveKeys(1 << 20, { wallMs: () => 10 })
    const cache = liveKeys.cacheFor(10, true)!
    cache.expect({ from: 'ea', to: 'ez', reverse: false, maxRows: 10 })({ keys: [], done: true })
    const entries = { added: [], removed: [] }
    liveKeys.rowCommitted({ type: 'row', rowKey: rowKeyOf('k'), isNew: false, before, row, entries })
    return cache.isEmpty
  }
  t.true(forgets(plain, document))
  t.false(forgets(plain, plain))
  t.false(forgets(document, putRow(document, 'a', { value: '{}' })))
})
