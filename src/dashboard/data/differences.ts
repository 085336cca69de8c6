/**
 * Finds where two long texts differ. Lines that occur once in each text are taken as anchors, as in a patience diff,
 * so the time is linear. It may mark more than the shortest edit would, and never less.
 */

/** Letters around a difference, and of the difference itself. */
const CONTEXT_LETTERS = 30
const MARKED_LETTERS = 160

export interface Difference {
  /** In the first text, from 1. */
  readonly line: number
  readonly before: string
  /** What the first text has, and what the second has in its place. */
  readonly own: string
  readonly other: string
  readonly after: string
}

export function* differences(first: string, second: string): Generator<Difference> {
  const [own, other] = [first, second].map((text) => text.split(/(?<=\n)/)) as [string[], string[]]
  const [ownAt, otherAt] = [uniqueLines(own), uniqueLines(other)]
  let [from, otherFrom] = [0, 0]
  for (let to = 0; to <= own.length; to++) {
    const otherTo = to === own.length ? other.length : ownAt.get(own[to]!) === to ? otherAt.get(own[to]!) : -1
    if (otherTo === undefined || otherTo < otherFrom) continue
    const [mine, theirs] = [own.slice(from, to), other.slice(otherFrom, otherTo)]
    if (mine.length !== theirs.length) yield narrowed(from, mine.join(''), theirs.join(''))
    else
      for (const [at, line] of mine.entries())
        if (line !== theirs[at]) yield narrowed(from + at, line, theirs[at]!)
    ;[from, otherFrom] = [to + 1, otherTo + 1]
  }
}

/** The index of each line, or -1 if it is repeated. */
function uniqueLines(lines: readonly string[]): Map<string, number> {
  const indices = new Map<string, number>()
  for (const [at, line] of lines.entries()) indices.set(line, indices.has(line) ? -1 : at)
  return indices
}

/** Leaves out what both begin and end with, but for some context from the same lines. */
function narrowed(index: number, first: string, second: string): Difference {
  const [own, other] = [[...first], [...second]]
  const most = Math.min(own.length, other.length)
  let [start, rest] = [0, 0]
  while (start < most && own[start] === other[start]) start++
  while (start + rest < most && own.at(-1 - rest) === other.at(-1 - rest)) rest++
  // `12` against `2` is another number, not a missing digit.
  start -= wordLength(own.slice(Math.max(0, start - CONTEXT_LETTERS), start).reverse())
  rest -= wordLength(own.slice(own.length - rest, own.length - rest + CONTEXT_LETTERS))
  const head = own.slice(0, start)
  const before = head.slice(head.lastIndexOf('\n') + 1)
  const after = own.slice(own.length - rest)
  return {
    line: index + 1 + head.filter((letter) => letter === '\n').length,
    before:
      (before.length > CONTEXT_LETTERS ? '…' : '') + before.slice(-CONTEXT_LETTERS).join('').trimStart(),
    own: clipped(own.slice(start, own.length - rest), MARKED_LETTERS),
    other: clipped(other.slice(start, other.length - rest), MARKED_LETTERS),
    after: clipped(after.includes('\n') ? after.slice(0, after.indexOf('\n')) : after, CONTEXT_LETTERS),
  }
}

/** The length of the word that they begin with. 0 if it does not end among them. */
function wordLength(letters: readonly string[]): number {
  const end = letters.findIndex((letter) => !/[\p{L}\p{N}]/u.test(letter))
  return end >= 0 ? end : letters.length < CONTEXT_LETTERS ? letters.length : 0
}

function clipped(letters: readonly string[], most: number): string {
  return letters.slice(0, most).join('') + (letters.length > most ? '…' : '')
}
