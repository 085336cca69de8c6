import { readFileSync } from 'node:fs'
import test from 'ava'
import { decodeBatch } from '../../src/wire/messages.js'

const PAGE = new URL('../../../docs/internals/protocol.md', import.meta.url)

function isKnown(type: number): boolean {
  try {
    decodeBatch(Uint8Array.of(type, 0, 0, 0, 0, 0, 0, 0, 0), () => {})
    return true
  } catch (error) {
    return (error as Error).message !== `message type ${type} is unknown`
  }
}

/** The first column holds numbers and ranges, such as `1 to 4, 17`. */
function listedTypes(): number[] {
  const table = readFileSync(PAGE, 'utf8').split('| types | for |')[1]!.split('\n\n')[0]!
  const ranges = [...table.matchAll(/^\| ([^|]+) \|/gm)].flatMap(([, cell]) => cell!.split(', '))
  return ranges.flatMap((range) => {
    const [first, last = first] = range.split(' to ').map(Number) as [number, number?]
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

test('the protocol page lists every message type once, and no other', (t) => {
  const known = Array.from({ length: 256 }, (_, type) => type).filter(isKnown)
  t.deepEqual(
    listedTypes().sort((a, b) => a - b),
    known,
  )
})
