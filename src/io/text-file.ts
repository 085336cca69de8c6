/**
 * Decodes hand-written files: UTF-8 with or without a byte-order mark, and UTF-16 with one, as Windows editors and
 * shells save it. Code pages have no mark and are not guessed.
 */

import { readFileSync, statSync } from 'node:fs'
import { asBuffer } from '../common/encoding/bytes.js'

/** Why a file is of no use, to follow its name in a sentence: "does not exist". */
export class TextFileError extends Error {
  override name = 'TextFileError'
}

/** The whole text of a file, without its mark. Throws TextFileError. */
export function readTextFile(
  path: string,
  mostBytes: number,
  readBytes: (path: string) => Uint8Array = readFileOrPipe,
): string {
  let bytes: Uint8Array
  try {
    bytes = readBytes(path)
  } catch (error) {
    throw new TextFileError(whyUnreadable(error as NodeJS.ErrnoException), { cause: error })
  }
  if (bytes.length > mostBytes) throw new TextFileError(`is too large: it may have ${mostBytes} bytes`)
  return decodeText(asBuffer(bytes))
}

/** `readFileSync` makes a plain `stat`, and that of a pipe must not be the last one: see `statOf` in src/cli/closed-pipe.ts. */
export function readFileOrPipe(path: string): Buffer {
  const bytes = readFileSync(path)
  statSync('/')
  return bytes
}

/** What the system says of a file that cannot be read, to follow its name in a sentence. */
export function whyUnreadable({ code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
      return 'does not exist'
    case 'EISDIR':
      return 'is a directory, not a file'
    case 'EACCES':
    case 'EPERM':
      return 'may not be read by this user'
    default:
      return `cannot be read (${code ?? message})`
  }
}

const SAVE = 'save it as UTF-8'

/** Throws TextFileError for invalid Unicode. */
export function decodeText(bytes: Buffer): string {
  const begins = (...mark: number[]) => mark.every((byte, index) => bytes[index] === byte)
  if (begins(0xff, 0xfe, 0, 0) || begins(0, 0, 0xfe, 0xff)) throw new TextFileError(`is in UTF-32: ${SAVE}`)
  const utf16 = begins(0xff, 0xfe) ? 'utf-16le' : begins(0xfe, 0xff) ? 'utf-16be' : undefined
  if (utf16 === undefined && looksLikeUtf16(begins(0xef, 0xbb, 0xbf) ? bytes.subarray(3) : bytes))
    throw new TextFileError(`is in UTF-16 without a byte-order mark: ${SAVE}`)
  try {
    return new TextDecoder(utf16 ?? 'utf-8', { fatal: true }).decode(bytes)
  } catch {
    if (utf16) throw new TextFileError(`has a UTF-16 byte-order mark, but is not valid UTF-16: ${SAVE}`)
    const place = placeText(validStart(bytes))
    throw new TextFileError(`is not in UTF-8 (${place}), but in a code page or no text at all: ${SAVE}`)
  }
}

/** Most text is ASCII, where every other byte of UTF-16 is 0. */
function looksLikeUtf16(bytes: Buffer): boolean {
  let zeros = 0
  for (const byte of bytes) if (byte === 0) zeros++
  return zeros > bytes.length / 4
}

/** The text before the first invalid UTF-8: there, decoding and encoding again gives other bytes. */
function validStart(bytes: Buffer): string {
  const end = Buffer.from(bytes.toString()).findIndex((byte, at) => byte !== bytes[at])
  // `stream` leaves out a character that is cut off.
  return new TextDecoder().decode(bytes.subarray(0, end), { stream: true })
}

/** The position after `before`, as editors count: from 1, in characters. */
export function placeText(before: string): string {
  const lines = before.split(/\r\n|\r|\n/)
  return `line ${lines.length}, column ${[...lines.at(-1)!].length + 1}`
}
