/**
 * Non-blocking line output to a standard stream. Lines wait in a bounded buffer. Those that cannot be written (full
 * disk, closed pipe) are dropped, and a later line says how many.
 */
import { write, writeSync } from 'node:fs'
import { limits } from '../common/limits.js'
import { clearTimeout, setImmediate, setTimeout } from '../common/real-timers.js'

/** The delay before a full pipe is tried again. */
const RETRY_MS = 100
const NEWLINE = 10

export interface OutputOptions {
  readonly fd: number
  /** Makes the line, with its newline, that reports lost lines. */
  readonly gap: (lines: number) => string
}

/** Lines on their way out in one piece. */
interface Batch {
  readonly bytes: Buffer
  /** Bytes written so far. */
  at: number
  /** Lines that are lost with it, those that its gaps stand for included. */
  readonly lines: number
}

export class Output {
  readonly #options: OutputOptions
  #waiting = ''
  #waitingLines = 0
  #lost = 0
  #isIdle = true
  #batch: Batch | undefined
  /** The batch is with the thread pool, not waiting to be tried again. */
  #isBeingWritten = false
  /** The output ends in half a line, because the disk became full. */
  #isTorn = false
  #emptied: (() => void)[] = []

  constructor(options: OutputOptions) {
    this.#options = options
  }

  /** Takes a line, with its newline. Returns at once and never throws. */
  write(line: string): void {
    if (this.#waiting.length + line.length > limits.outputChars) {
      this.#lost += 1
      return
    }
    if (this.#lost > 0) {
      this.#waiting += this.#options.gap(this.#lost)
      this.#waitingLines += this.#lost
      this.#lost = 0
    }
    this.#waiting += line
    this.#waitingLines += 1
    if (this.#isIdle) {
      this.#isIdle = false
      // All lines of this turn go together, and none is with the thread pool should the process end within it.
      setImmediate(() => this.#next())
    }
  }

  /** Resolves when the buffer is empty, or after `withinMs`. */
  emptied(withinMs: number): Promise<void> {
    if (this.#isIdle) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, withinMs)
      this.#emptied.push(() => {
        clearTimeout(timer)
        resolve()
      })
    })
  }

  /**
   * Writes the buffer and a last line synchronously, just before exit, even if the thread pool is stuck. Waits up to a
   * second for a stalled reader.
   */
  writeLast(line: string): void {
    const begun = this.#isBeingWritten ? undefined : this.#batch
    const begunBytes = begun?.bytes.subarray(begun.at) ?? Buffer.of()
    let rest = Buffer.concat([begunBytes, Buffer.from(this.#waiting + line)])
    this.#waiting = ''
    for (let tries = 10; tries > 0 && rest.length > 0;) {
      try {
        rest = rest.subarray(writeSync(this.#options.fd, rest))
      } catch (error) {
        if (!isTransient(error as NodeJS.ErrnoException)) return
        tries -= 1
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS)
      }
    }
  }

  #next(): void {
    if (this.#waiting === '') {
      this.#batch = undefined
      this.#isIdle = true
      for (const tell of this.#emptied.splice(0)) tell()
      return
    }
    const bytes = Buffer.from((this.#isTorn ? '\n' : '') + this.#waiting)
    this.#batch = { bytes, at: 0, lines: this.#waitingLines }
    this.#waiting = ''
    this.#waitingLines = 0
    this.#writeOut(this.#batch)
  }

  #writeOut(batch: Batch): void {
    this.#isBeingWritten = true
    write(this.#options.fd, batch.bytes, batch.at, null, null, (error, written) => {
      this.#isBeingWritten = false
      if (error === null) batch.at += written
      if (error !== null && isTransient(error)) setTimeout(() => this.#writeOut(batch), RETRY_MS).unref()
      else if (error === null && batch.at < batch.bytes.length) this.#writeOut(batch)
      else {
        if (error !== null) this.#lose(batch)
        if (batch.at > 0) this.#isTorn = batch.bytes[batch.at - 1] !== NEWLINE
        this.#next()
      }
    })
  }

  #lose({ bytes, at, lines }: Batch): void {
    this.#lost += at === 0 ? lines : bytes.subarray(at).filter((byte) => byte === NEWLINE).length
  }
}

/** The pipe is full until its reader continues. */
function isTransient({ code }: NodeJS.ErrnoException): boolean {
  return code === 'EAGAIN' || code === 'EBUSY'
}
