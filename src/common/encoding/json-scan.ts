/**
 * Finds the parts of JSON in its text, so that numbers keep their digits and strings their spelling. Nothing here checks
 * the syntax: `JSON.parse` does that first.
 */

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/.source
/** Strings are matched too, so that digits within them are skipped. */
export const STRING_OR_NUMBER = new RegExp(`${STRING}|-?\\d[\\d.eE+-]*`, 'g')

/** Strings, punctuation and other literals. */
export function tokensOf(json: string): string[] {
  return json.match(new RegExp(`${STRING}|[{}[\\]:,]|[^\\s"{}[\\]:,]+`, 'g')) ?? []
}

/** The place after the closing quote. */
export function endOfString(json: string, start: number): number {
  let at = start + 1
  while (at < json.length && json[at] !== '"') at += json[at] === '\\' ? 2 : 1
  return at + 1
}

/** Where the comma or the closing bracket after a value is. −1 if the value has more than `maxDepth` levels. */
export function endOfValue(json: string, start: number, maxDepth = json.length): number {
  let open = 0
  for (let at = start; at < json.length; at++) {
    const char = json[at]
    if (char === '"') at = endOfString(json, at) - 1
    else if (char === '[' || char === '{') open++
    else if (char === ']' || char === '}') open--
    if (open < 0 || (open === 0 && char === ',')) return at
    if (open > maxDepth) return -1
  }
  return json.length
}

export function withoutSpaces(json: string): string {
  const pieces: string[] = []
  let from = 0
  for (let at = 0; at < json.length; at++) {
    if (json[at] === '"') at = endOfString(json, at) - 1
    else if (json[at]! <= ' ') {
      if (from < at) pieces.push(json.slice(from, at))
      from = at + 1
    }
  }
  return pieces.join('') + json.slice(from)
}

/** The text of each element of an array, or of each member of an object with its name. */
export function partsOf(json: string): string[] {
  const inner = json.trim().slice(1, -1).trim()
  const parts: string[] = []
  for (let at = 0, end = 0; at < inner.length; at = end + 1) {
    end = endOfValue(inner, at)
    parts.push(inner.slice(at, end).trim())
  }
  return parts
}

export type Member = readonly [name: string, json: string]

export function membersOf(object: string): Member[] {
  return partsOf(object).map((part) => {
    const end = endOfString(part, 0)
    return [JSON.parse(part.slice(0, end)), part.slice(part.indexOf(':', end) + 1).trim()]
  })
}

export function objectOf(members: readonly Member[]): string {
  return `{${members.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(',')}}`
}

/** The text of a member that exists. Of two with one name the last counts, as for `JSON.parse`. */
export function sourceOf(object: string, name: string): string {
  return membersOf(object).findLast(([one]) => one === name)![1]
}

/** Control and bidirectional characters that JSON does not escape. Editors hide them, and terminals act on them. */
export const INVISIBLE = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g

/** The `\u` escapes of a character. */
export function escaped(char: string): string {
  return char.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** The invisible characters of this JSON that `unescaped` can put back: those that it does not also have as escapes. */
export function escapableIn(json: string): string {
  return [...new Set(json.match(INVISIBLE))].filter((char) => unescaped(json, char) === json).join('')
}

/** Puts these invisible characters in the place of their escapes. */
export function unescaped(json: string, chars: string): string {
  const byEscape = new Map(chars.match(INVISIBLE)?.map((char) => [escaped(char), char]))
  return chars === '' ? json : json.replace(/\\(?:u[\da-f]{4}|.)/g, (one) => byEscape.get(one) ?? one)
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
