/** Command output. Results go to standard output, and one-line errors to standard error. */
import { fsyncSync, writeFileSync } from 'node:fs'
import { hideTokens } from '../common/network/connection-string.js'
import { systemErrorText, withPath } from '../config/errors.js'
import { plainJson } from '../io/plain-json.js'
import { statOf } from './closed-pipe.js'

export function isInteractive(): boolean {
  return process.stdout.isTTY === true
}

let hasPrintedToFile = false
let isOutputLost = false
let isVerdict = false

/** For a command whose result is its exit code. Not even a full disk under its output then changes that. */
export function markAsVerdict(): void {
  isVerdict = true
}

/** Resolves once written. After a closed pipe (| head) it prints nothing, and the command goes on to its own exit code. */
export async function print(content: string | Uint8Array): Promise<void> {
  if (isOutputLost) return
  try {
    // For a file, process.stdout reports success when the disk took only a part.
    if (statOf(1).isFile()) {
      hasPrintedToFile = true
      return writeFileSync(1, content)
    }
    await new Promise<void>((resolve, reject) => {
      process.stdout.write(content, (error) => (error ? reject(error) : resolve()))
    })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    isOutputLost = true
    // A parent that runs on Node gives a socket for a pipe.
    if (code === 'EPIPE' || code === 'ECONNRESET') return
    printError(systemErrorText(withPath(error, 'standard output')) ?? `standard output failed: ${message}`)
    if (!isVerdict) process.exit(1)
  }
}

/** For long output that is the command's only job. A closed pipe ends the command with exit code 0. */
export async function printOrExit(content: string | Uint8Array): Promise<void> {
  await print(content)
  if (isOutputLost) process.exit(0)
}

/** Syncs the file that standard output is redirected to. It may hold an export, or the only copy of a token. */
export function syncOutput(): void {
  try {
    if (hasPrintedToFile && !isVerdict) fsyncSync(1)
  } catch (error) {
    // Some file systems cannot sync.
    if ((error as NodeJS.ErrnoException).code !== 'EINVAL') throw withPath(error, 'standard output')
  }
}

export function printLine(line: string): Promise<void> {
  return print(`${line}\n`)
}

export function printJson(content: unknown): Promise<void> {
  return printLine(jsonText(content))
}

export function jsonText(content: unknown): string {
  return plainJson(JSON.stringify(content, undefined, 2))
}

/** Clears the terminal and moves the cursor to the top. */
export const CLEAR = '\u001b[2J\u001b[3J\u001b[H'

export function printError(line: string): void {
  process.stderr.write(`rotunda: ${oneLine(hideTokens(line))}\n`)
}

/** An invitation, a private key, or a word of 256 bits as a secret has them. */
const SECRETS =
  /(?<=rotunda-(?:invitation|rotation)-)[\w-]+|(?<=PRIVATE KEY)-----.*END [A-Z ]*PRIVATE KEY|(?<=^|[\s"'=])(?:[\w+/]{43}=|[\w-]{43})(?=[\s"',:;]|$)/gs

/** For an error that quotes what the user has typed, which may be a secret in the place of a path or an operand. */
export function hideSecrets(text: string): string {
  return text.replace(SECRETS, '…')
}

/** Makes untrusted text safe to print: one line, without control or bidi characters. */
export function oneLine(text: string): string {
  return text.replace(/\s*\n\s*/g, ' ').replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')
}

/** A word of a suggested command, in quotes if a shell needs them. */
export function shellWord(text: string): string {
  return /^[\p{L}\w@%+=:,./-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** Columns as wide as their longest cell, two spaces apart; numbers to the right. */
export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const texts = [head, ...rows].map((row) => row.map((cell) => oneLine(String(cell))))
  const widths = head.map((_, column) => Math.max(...texts.map((row) => row[column]!.length)))
  const toTheRight = head.map((_, column) => rows.length > 0 && typeof rows[0]![column] === 'number')
  const lines = texts.map((row) =>
    row
      .map((text, column) =>
        toTheRight[column] ? text.padStart(widths[column]!) : text.padEnd(widths[column]!),
      )
      .join('  ')
      .trimEnd(),
  )
  return lines.join('\n')
}

/** Fits every terminal. A wider line would wrap in the middle of a word. */
const WIDTH = 80

/** Words in lines of at most WIDTH characters (longer words excepted), each line indented. */
export function wrapped(text: string, indent: string): string {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && indent.length + line.length + 1 + word.length > WIDTH) {
      lines.push(line)
      line = word
    } else line = line === '' ? word : `${line} ${word}`
  }
  return [...lines, line].map((each) => indent + each).join('\n')
}

/** `LiveLine` redraws a status line on standard error at this interval, if that is a terminal. */
const EVERY_MS = 100
const BACK_AND_CLEAR = '\r\u001b[K'

export class LiveLine {
  readonly #text: () => string
  readonly #timer: NodeJS.Timeout | undefined

  /** `text` is called for each redraw. */
  constructor(text: () => string) {
    this.#text = text
    if (process.stderr.isTTY !== true) return
    this.#timer = setInterval(() => this.#show(), EVERY_MS)
  }

  /** Leaves the terminal as it was. */
  end(): void {
    if (this.#timer === undefined) return
    clearInterval(this.#timer)
    process.stderr.write(BACK_AND_CLEAR)
  }

  [Symbol.dispose](): void {
    this.end()
  }

  #show(): void {
    // A wrapped line could not be erased.
    const columns = process.stderr.columns || 80
    process.stderr.write(`${BACK_AND_CLEAR}${this.#text().slice(0, columns - 1)}`)
  }
}
