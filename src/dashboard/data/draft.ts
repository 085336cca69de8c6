/** A stored text in the editor. What the user does not touch is written back byte for byte. */
import {
  endOfString,
  escapableIn,
  escaped,
  INVISIBLE,
  isJson,
  membersOf,
  objectOf,
  partsOf,
  unescaped,
  withoutSpaces,
} from '../../common/encoding/json-scan.js'
import { reindented } from './value-text.js'

interface Editable {
  readonly shown: string
  toStored(typed: string): string
}

/** JSON shows its invisible characters as escapes. */
export function editable(stored: string): Editable {
  const chars = isJson(stored) ? escapableIn(stored) : ''
  const visible = stored.replace(INVISIBLE, (char) => (chars.includes(char) ? escaped(char) : char))
  const { shown, toStored } = laidOut(visible)
  return { shown, toStored: (typed) => unescaped(toStored(typed), chars) }
}

/** A text area turns every line end into LF. So a text is shown in a form without CR that can be reversed exactly. */
function laidOut(stored: string): Editable {
  if (isCompact(stored)) {
    const end = stored.slice(stored.trimEnd().length)
    return {
      shown: reindented(stored)!,
      toStored: (typed) => (isJson(typed) ? withoutSpaces(typed) + end : typed),
    }
  }
  if (!stored.includes('\r')) return { shown: stored, toStored: (typed) => typed }
  // Among mixed line ends, each CR shows as a symbol.
  let symbol = '␍'
  while (stored.includes(symbol)) symbol = String.fromCodePoint(symbol.codePointAt(0)! + 1)
  const [end, mark] = /\r(?!\n)|(?<!\r)\n/.test(stored) ? ['\r', symbol] : ['\r\n', '\n']
  return { shown: stored.replaceAll(end, mark), toStored: (typed) => typed.replaceAll(mark, end) }
}

function isCompact(text: string): boolean {
  return /^[{[]/.test(text) && isJson(text) && withoutSpaces(text) === text.trimEnd()
}

/** Two JSON objects without the fields that are equal in both. */
export function changedFields(base: string, mine: string): [string, string] {
  const [from, to] = [new Map(membersOf(base)), new Map(membersOf(mine))]
  for (const [name, old] of from) {
    const now = to.get(name)
    if (now === undefined) continue
    const isNested = old.startsWith('{') && now.startsWith('{')
    const [before, after] = isNested ? changedFields(old, now) : [withoutSpaces(old), withoutSpaces(now)]
    if (before === after) for (const side of [from, to]) side.delete(name)
    else {
      from.set(name, before)
      to.set(name, after)
    }
  }
  return [objectOf([...from]), objectOf([...to])]
}

/**
 * A three-way merge: applies the edit from `base` to `mine` to `theirs`. Undefined if the two changes overlap,
 * unless they are of JSON and `mine` prevails.
 */
export function rebased(base: string, mine: string, theirs: string, prevails = false): string | undefined {
  if (mine === base || mine === theirs) return theirs
  if (theirs === base) return mine
  if (!(isCompact(theirs) && isJson(base) && isJson(mine))) return mergedLines(base, mine, theirs)
  const merged = mergedJson([base, mine, theirs].map(withoutSpaces), prevails)
  return merged && editable(theirs).toStored(merged)
}

/** Merges objects field by field. An absent field is ''. */
function mergedJson(sides: readonly string[], prevails: boolean): string | undefined {
  const [base, mine, theirs] = sides
  if (mine === base || mine === theirs) return theirs
  if (theirs === base) return mine
  if (!sides.every((json) => json.startsWith('{'))) return prevails ? mine : undefined
  const parts = sides.map(partsOf)
  const objects = parts.map((all) => new Map(all.map((part) => [part.slice(0, endOfString(part, 0)), part])))
  if (objects.some(({ size }, at) => size < parts[at]!.length)) return undefined
  const fields = [...new Set([...objects[2]!.keys(), ...objects[1]!.keys()])].map((name) => {
    const json = mergedJson(
      objects.map((object) => object.get(name)?.slice(name.length + 1) ?? ''),
      prevails,
    )
    return json && `${name}:${json}`
  })
  return fields.includes(undefined) ? undefined : `{${fields.filter(Boolean).join(',')}}`
}

/** Each side's change reaches from its first changed line to its last, so no line is matched by a guess. */
function mergedLines(base: string, ...sides: string[]): string | undefined {
  const old = base.split('\n')
  const changes = sides.map((side) => {
    const lines = side.split('\n')
    const most = Math.min(old.length, lines.length)
    let [start, rest] = [0, 0]
    while (start < most && old[start] === lines[start]) start++
    while (start + rest < most && old.at(-1 - rest) === lines.at(-1 - rest)) rest++
    return { start, end: old.length - rest, lines: lines.slice(start, lines.length - rest) }
  })
  changes.sort((one, other) => one.start - other.start)
  const [a, b] = [changes[0]!, changes[1]!]
  if (a.start === b.start || a.end > b.start) return undefined
  return [old.slice(0, a.start), a.lines, old.slice(a.end, b.start), b.lines, old.slice(b.end)]
    .flat()
    .join('\n')
}
