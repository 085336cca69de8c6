/**
 * Streams the lines of a text of any size: UTF-8 with or without a BOM, UTF-16 with one, LF or CRLF, with or without a
 * final line end, optionally gzipped. Other input throws a Fault that names its format.
 */
import { isUtf8 } from 'node:buffer'
import { Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { limits } from '../../../common/limits.js'
import { Fault } from '../../../config/errors.js'

interface Line {
  /** From 1, as editors count. */
  readonly number: number
  /** Undefined: it is not in UTF-8. */
  readonly text: string | undefined
}

/** Fits all siblings of a key even if JSON escapes each byte as six. */
const LONGEST_LINE_BYTES = 6 * limits.siblingBytes + limits.headBytes
/** Enough to detect the format. */
const FIRST_BYTES = 4

const PACKED: readonly (readonly [bytes: string, by: string, unpacked: string])[] = [
  ['28b52ffd', 'zstd', 'zstd -dc'],
  ['fd377a58', 'xz', 'xz -dc'],
  ['425a68', 'bzip2', 'bzip2 -dc'],
  ['504b0304', 'zip', 'unzip -p'],
]

export async function* linesOf(source: AsyncIterable<Buffer>, name: string): AsyncGenerator<Line> {
  let number = 0
  for await (const bytes of cut(await plain(source, name), name)) {
    number++
    const end = bytes.at(-1) === 0x0d ? -1 : undefined
    const text = isUtf8(bytes) ? bytes.toString('utf8', 0, bytes.length + (end ?? 0)) : undefined
    // Concatenated files have BOMs in the middle.
    yield { number, text: text?.startsWith('\ufeff') ? text.slice(1) : text }
  }
}

/** The pieces between line feeds. */
async function* cut(source: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer> {
  let begun: Buffer[] = []
  let begunBytes = 0
  for await (const part of source) {
    let start = 0
    for (let end = part.indexOf(0x0a); end >= 0; end = part.indexOf(0x0a, start)) {
      const last = part.subarray(start, end)
      yield begun.length === 0 ? last : Buffer.concat([...begun, last])
      begun = []
      begunBytes = 0
      start = end + 1
    }
    if (start === part.length) continue
    begun.push(part.subarray(start))
    begunBytes += part.length - start
    if (begunBytes > LONGEST_LINE_BYTES)
      throw new Fault(`${name} has a line longer than any entry can be: import takes one JSON object a line`)
  }
  if (begun.length > 0) yield Buffer.concat(begun)
}

/** Decompresses and converts to UTF-8. A byte-order mark goes before `encoding`. */
export async function plain(
  source: AsyncIterable<Buffer>,
  name: string,
  encoding?: string,
): Promise<AsyncIterable<Buffer>> {
  const { first, all } = await begun(source, encoding === 'utf-16' ? 1_024 : FIRST_BYTES)
  const begins = (hex: string) => first.toString('hex').startsWith(hex)
  if (begins('1f8b')) return plain(unpacked(all, name), name, encoding)
  if (/\.(xlsx?|ods|numbers)$/i.test(name) && (begins('504b') || begins('d0cf')))
    throw new Fault(`${name} is a workbook: save its sheet as CSV`)
  const packed = PACKED.find(([bytes]) => begins(bytes))
  if (packed !== undefined)
    throw new Fault(
      `${name} is compressed with ${packed[1]}: unpack it first, ${packed[2]} FILE | rotunda import BUCKET -`,
    )
  if (begins('fffe0000') || begins('0000feff')) throw new Fault(`${name} is in UTF-32: save it as UTF-8`)
  if (begins('fffe')) return recoded(all, 'utf-16le', name)
  if (begins('feff')) return recoded(all, 'utf-16be', name)
  if (encoding === 'utf-16' && first.includes(0))
    return recoded(all, begins('00') ? 'utf-16be' : 'utf-16le', name, 'is not valid UTF-16')
  if (encoding === 'utf-16' && !begins('efbbbf'))
    throw new Fault(`${name} has no byte-order mark: give --encoding utf-16le, utf-16be or utf-8`)
  if (encoding !== undefined && !begins('efbbbf'))
    return recoded(all, encoding, name, `is not valid ${encoding}`)
  if (/^(00..){2}|^(..00){2}/.test(first.toString('hex')))
    throw new Fault(`${name} is in UTF-16 without a byte-order mark: save it as UTF-8`)
  return all
}

/** The first bytes of a stream, and the whole stream. */
export async function begun(source: AsyncIterable<Buffer>, bytes = FIRST_BYTES) {
  const iterator = source[Symbol.asyncIterator]()
  let first = Buffer.alloc(0)
  while (first.length < bytes) {
    const next = await iterator.next()
    if (next.done === true) break
    first = Buffer.concat([first, next.value])
  }
  async function* all(): AsyncGenerator<Buffer> {
    yield first
    yield* { [Symbol.asyncIterator]: () => iterator }
  }
  return { first: first.subarray(0, bytes), all: all() }
}

async function* unpacked(source: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer> {
  const packed = Readable.from(source, { objectMode: false })
  const gunzip = createGunzip()
  packed.on('error', (error) => gunzip.destroy(error))
  try {
    yield* packed.pipe(gunzip) as AsyncIterable<Buffer>
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code?.startsWith('Z_') !== true) throw error
    throw new Fault(`${name} is compressed with gzip, and damaged or cut off: ${(error as Error).message}`)
  }
}

async function* recoded(
  source: AsyncIterable<Buffer>,
  encoding: string,
  name: string,
  fault = 'has a UTF-16 byte-order mark, but is not valid UTF-16',
): AsyncGenerator<Buffer> {
  const decoder = new TextDecoder(encoding, { fatal: true })
  try {
    for await (const part of source) yield Buffer.from(decoder.decode(part, { stream: true }))
    yield Buffer.from(decoder.decode())
  } catch (error) {
    if (!(error instanceof TypeError)) throw error
    throw new Fault(`${name} ${fault}: save it as UTF-8, or give another --encoding`)
  }
}
