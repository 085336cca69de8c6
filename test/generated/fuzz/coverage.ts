/**
 * Code coverage from V8's profiler. Counting is nearly free, but reading takes some tenths of a millisecond, so it is
 * read once for many inputs.
 */
import { type Profiler, Session } from 'node:inspector'

export class Coverage {
  readonly #session = new Session()
  /** A byte for each character of a compiled file: 1 = it has run. */
  readonly #known = new Map<string, Uint8Array>()
  /** Characters of compiled files that have run. */
  size = 0

  /** Before the code is loaded: what is optimised by then is not counted. */
  constructor() {
    this.#session.connect()
    this.#ask('Profiler.enable')
    this.#ask('Profiler.startPreciseCoverage', { callCount: false, detailed: true })
  }

  /** Has anything run since the last look that never ran before? With `keep` it counts as known from now on. */
  look(keep: boolean): boolean {
    const { result } = this.#ask('Profiler.takePreciseCoverage') as Profiler.TakePreciseCoverageReturnType
    let gained = 0
    for (const script of result) if (script.url.includes('/dist/src/')) gained += this.#gained(script, keep)
    if (keep) this.size += gained
    return gained > 0
  }

  /** Functions come from the outermost to the innermost, and so do the ranges of each: a later one corrects those before it. */
  #gained({ url, functions }: Profiler.ScriptCoverage, keep: boolean): number {
    const ranges = functions.flatMap((one) => one.ranges)
    const end = Math.max(...ranges.map(({ endOffset }) => endOffset))
    const known = this.#of(url, end)
    const ran = new Uint8Array(end)
    for (const { startOffset, endOffset, count } of ranges)
      ran.fill(count > 0 ? 1 : 0, startOffset, endOffset)
    let gained = 0
    for (let at = 0; at < end; at++) if (ran[at]! > known[at]!) gained++
    if (keep && gained > 0) for (let at = 0; at < end; at++) known[at]! |= ran[at]!
    return gained
  }

  #of(url: string, length: number): Uint8Array {
    const known = this.#known.get(url) ?? new Uint8Array(length)
    if (known.length >= length && this.#known.has(url)) return known
    const grown = new Uint8Array(length)
    grown.set(known)
    this.#known.set(url, grown)
    return grown
  }

  #ask(method: string, parameters: object = {}): unknown {
    let answer: unknown
    // Within one process the answer comes before the call returns.
    this.#session.post(method, parameters, (error, result) => {
      if (error !== null) throw new Error(`V8 gives no coverage: ${error.message}`)
      answer = result
    })
    return answer
  }
}
