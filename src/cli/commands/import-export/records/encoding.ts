/** Checks that a file of records is in UTF-8. No other encoding can be told from its bytes. */
import { isUtf8 } from 'node:buffer'
import { limits } from '../../../../common/limits.js'
import { Fault } from '../../../../config/errors.js'
import type { RecordOptions } from './options.js'
import { lineBreaksIn } from './record.js'

const ADVICE =
  'save it as UTF-8, or name its encoding, such as --encoding windows-1252 for Western Europe or windows-1250 for Central Europe'

/** Throws Fault at the first line that is not UTF-8. */
export async function* inUtf8(
  source: AsyncIterable<Buffer>,
  { name, dialect }: RecordOptions,
): AsyncGenerator<Buffer> {
  let line = 1
  for await (const block of wholeCharacters(source)) {
    const bytes = block.toString('latin1')
    if (!isUtf8(block)) {
      line += bytes.split(/\r\n?|\n/).findIndex((text) => !isUtf8(Buffer.from(text, 'latin1')))
      const binary = dialect === 'mysql' ? '; dump a binary column in hexadecimal, as HEX(COLUMN)' : ''
      throw new Fault(`line ${line} of ${name} is not in UTF-8: ${ADVICE}${binary}`)
    }
    yield block
    line += lineBreaksIn(bytes)
  }
}

/** Blocks that end neither within a character of UTF-8 nor between CR and LF. */
async function* wholeCharacters(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0)
  for await (const part of source) {
    const bytes = Buffer.concat([rest, part])
    const whole = bytes.findLastIndex((byte) => byte < 0x80 && byte !== 0x0d) + 1
    const end = bytes.length - whole > limits.valueBytesCeiling ? bytes.length : whole
    rest = bytes.subarray(end)
    yield bytes.subarray(0, end)
  }
  yield rest
}
