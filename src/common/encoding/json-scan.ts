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

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
