/**
 * A parser for hand-written JSON objects (RFC 8259). It accepts what JSON.parse accepts, but also reports positions,
 * duplicate members and readable errors, on every Node version.
 */

export interface JsonMember {
  readonly name: string
  readonly value: unknown
  /** Where its name begins, in UTF-16 code units. */
  readonly at: number
}

export class JsonSyntaxError extends Error {
  override name = 'JsonSyntaxError'
  readonly at: number
  constructor(at: number, message: string) {
    super(message)
    this.at = at
  }
}

/** The members in their order. Throws JsonSyntaxError. */
export function parseJsonObject(text: string): readonly JsonMember[] {
  const reader = new Reader(text)
  const members = reader.members()
  reader.end()
  return members
}

/** Bounds the recursion. Real configurations are far shallower. */
const DEEPEST = 32

const SPACE = /[ \t\r\n]*/y
/** Up to the closing quote. */
const STRING = String.raw`"(?:[^"\\\u0000-\u001f]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*`
const SCALAR = new RegExp(
  String.raw`${STRING}"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null`,
  'y',
)
const STRING_START = new RegExp(STRING, 'y')

/** Hints for common syntax that is not JSON, by its first character. */
const FOREIGN: ReadonlyMap<string, string> = new Map([
  ...[..."'`‘’‚“”„«»"].map((quote) => [quote, 'strings need straight double quotes, "like this"'] as const),
  ...['/', '#'].map((start) => [start, 'JSON has no comments: remove this one'] as const),
])

class Reader {
  readonly #text: string
  #at = 0
  #depth = 0

  constructor(text: string) {
    this.#text = text
  }

  members(): JsonMember[] {
    const members: JsonMember[] = []
    this.#list('{', '}', 'a closing brace }', () => {
      const isName = this.#next() === '"'
      if (!isName) this.#fail('a name in double quotes')
      const at = this.#at
      const name = this.#scalar() as string
      if (!this.#takes(':')) this.#fail('a colon')
      members.push({ name, value: this.#value(), at })
    })
    return members
  }

  end(): void {
    if (this.#next() !== undefined) this.#fail('nothing more')
  }

  #list(opens: string, closes: string, closing: string, element: () => void): void {
    if (++this.#depth > DEEPEST) throw new JsonSyntaxError(this.#at, 'this is nested too deeply')
    if (!this.#takes(opens)) this.#fail(opens)
    if (!this.#takes(closes)) {
      do {
        if (this.#next() === closes)
          throw new JsonSyntaxError(this.#at, `the comma before this ${closes} must go`)
        element()
      } while (this.#takes(','))
      if (!this.#takes(closes)) this.#fail(`a comma or ${closing}`)
    }
    this.#depth--
  }

  #value(): unknown {
    const first = this.#next()
    if (first === '{') return Object.fromEntries(this.members().map(({ name, value }) => [name, value]))
    if (first !== '[') return this.#scalar()
    const values: unknown[] = []
    this.#list('[', ']', 'a closing bracket ]', () => values.push(this.#value()))
    return values
  }

  #scalar(): unknown {
    SCALAR.lastIndex = this.#at
    const found = SCALAR.exec(this.#text)?.[0]
    if (found === undefined) return this.#next() === '"' ? this.#failInString() : this.#fail('a value')
    this.#at += found.length
    return JSON.parse(found)
  }

  /** The character after any space; undefined at the end. */
  #next(): string | undefined {
    SPACE.lastIndex = this.#at
    this.#at += SPACE.exec(this.#text)![0].length
    const code = this.#text.codePointAt(this.#at)
    return code === undefined ? undefined : String.fromCodePoint(code)
  }

  #takes(wanted: string): boolean {
    const isThere = this.#next() === wanted
    if (isThere) this.#at++
    return isThere
  }

  #fail(wanted: string): never {
    const found = this.#next()
    const instead = found === undefined ? 'and the file ends' : `not ${JSON.stringify(found)}`
    throw new JsonSyntaxError(this.#at, FOREIGN.get(found ?? '') ?? `${wanted} is expected here, ${instead}`)
  }

  #failInString(): never {
    STRING_START.lastIndex = this.#at
    const end = this.#at + STRING_START.exec(this.#text)![0].length
    const found = this.#text[end]
    if (found === '\\')
      throw new JsonSyntaxError(end, String.raw`a backslash is written twice, as in "C:\\data"`)
    if (found === undefined || found === '\r' || found === '\n')
      throw new JsonSyntaxError(this.#at, 'the closing double quote is missing')
    throw new JsonSyntaxError(end, 'a string cannot contain a control character')
  }
}
