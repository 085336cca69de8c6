/** Clocks, objects and rows, as TypeScript reads them beside the core: what the core takes, this side reads. */
import * as kernel from '../../../../src/kernel/index.js'
import { KernelError } from '../../../../src/kernel/index.js'
import { putRow } from '../../../support/model/objects.js'
import { decoded, roundTrip, type Target } from '../target.js'

const NOTHING = new Uint8Array(0)

export function rowsFor(): Uint8Array[] {
  const one = putRow(NOTHING, 'a', { value: 'one', operation: 'first' })
  const two = putRow(one, 'b', {
    value: 'two',
    operation: 'second',
    attributes: kernel.encodeAttributes(ATTRIBUTES),
  })
  const seen = putRow(two, 'c', {
    value: 'three',
    context: kernel.readContext(kernel.rowObject(two)),
    operation: 'third',
  })
  return [one, two, seen, putRow(seen, 'a', { tombstone: true })]
}

const ATTRIBUTES = {
  contentType: 'text/plain',
  contentEncoding: 'gzip',
  meta: [
    ['a', 'é'],
    ['b', ''],
  ],
} as const

const objects: Target = {
  name: 'objects',
  seeds: () =>
    rowsFor().flatMap((row) => [kernel.rowObject(row), row, kernel.readContext(kernel.rowObject(row))]),
  run(bytes) {
    for (const read of [
      kernel.decodeObject,
      kernel.decodeClock,
      kernel.objectClock,
      kernel.readContext,
      kernel.isExtended,
      kernel.siblingCount,
      kernel.liveCount,
      kernel.rowObject,
      kernel.rowActor,
      kernel.splitRowKey,
      kernel.isLiveRow,
      kernel.clockActors,
    ])
      decoded<unknown>(() => read(bytes), KernelError)
    if (kernel.checkContext(bytes) === 0 && bytes[0] !== kernel.WITH_FINGERPRINTS) kernel.decodeClock(bytes)
    if (kernel.checkObject(bytes) !== 0) return
    const { siblings } = kernel.decodeObject(bytes)
    if (siblings.length !== kernel.siblingCount(bytes)) throw new Error('siblings are counted in two ways')
    const live = siblings.filter(({ tombstone }) => !tombstone).length
    if (live !== kernel.liveCount(bytes)) throw new Error('live siblings are counted in two ways')
  },
}

const attributes: Target = {
  name: 'attributes',
  seeds: () => [kernel.encodeAttributes(ATTRIBUTES)],
  run(bytes) {
    const first = decoded(() => kernel.decodeAttributes(bytes), KernelError)
    if (first === undefined) return
    // Other orders of meta, and the default type spelt out, mean the same.
    const written = kernel.encodeAttributes(first)
    roundTrip(written, kernel.decodeAttributes, kernel.encodeAttributes)
    const again = kernel.encodeAttributes(kernel.decodeAttributes(written))
    if (Buffer.compare(again, written) !== 0) throw new Error('one meaning is encoded in two ways')
  },
}

export const OBJECTS: readonly Target[] = [objects, attributes]
