/** What commands write. Errors go to standard error as one line; results to standard output. */
import { fstatSync, writeFileSync } from 'node:fs'
import { plainJson } from '../io/plain-json.js'
import { systemErrorText, withPath } from './errors.js'

/** Whether a person, not a program, reads the results. */
export function isInteractive(): boolean {
  return process.stdout.isTTY === true
}

/** Resolves when the bytes have been handed on. A reader that wants no more (| head) ends the command, and is no fault. */
export async function print(content: string | Uint8Array): Promise<void> {
  try {
    // For a file, process.stdout reports success when the disk took only a part.
    if (fstatSync(1).isFile()) return writeFileSync(1, content)
    await new Promise<void>((resolve, reject) => {
      process.stdout.write(content, (error) => (error ? reject(error) : resolve()))
    })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'EPIPE') process.exit(0)
    printError(systemErrorText(withPath(error, 'standard output')) ?? `standard output failed: ${message}`)
    process.exit(1)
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

/** Empties a terminal and begins at its top. */
export const CLEAR = '\u001b[2J\u001b[3J\u001b[H'

/** One line for a person on standard error. */
export function printError(line: string): void {
  process.stderr.write(`rotunda: ${oneLine(line)}\n`)
}

/** A text as one line without control characters, nor those that turn a line around: what others sent may be in it. */
export function oneLine(text: string): string {
  return text.replace(/\s*\n\s*/g, ' ').replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')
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

/** What every terminal has: a wider line is cut in the midst of a word. */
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

/** One line on standard error that a person sees change while a command works; nothing where nobody looks. */
const EVERY_MS = 100
const BACK_AND_CLEAR = '\r\u001b[K'

export class LiveLine {
  readonly #text: () => string
  readonly #timer: NodeJS.Timeout | undefined

  /** `text` is asked ten times a second. */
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

  #show(): void {
    // A line that is wider than the terminal would not go away.
    const columns = process.stderr.columns || 80
    process.stderr.write(`${BACK_AND_CLEAR}${this.#text().slice(0, columns - 1)}`)
  }
}
