/** Signs that code was split too far or passes too much around. They are advice and fail no build: only a reader can judge. */
import { blanked } from '../blank.js'
import { type Finding, lineAt, type Source } from '../repository.js'

const MAX_PARAMETERS = 5
/** Up to the parenthesis of a function, a method or an arrow function. */
const SIGNATURE =
  /(?:\bfunction\*? \w+|^ +(?:(?:static|async|private|protected|override) )*\*?#?\w+|= (?:async )?)(?:<[^(\n]*>)?\(/gm

function codeOf(sources: readonly Source[]): Source[] {
  return sources
    .filter(({ path }) => path.endsWith('.ts'))
    .map(({ path, text }) => ({ path, text: blanked(text) }))
}

/** Counts the parameters of the list that begins at `start`. Returns 0 if it turns out to be a call. */
function parameterCount(code: string, start: number): number {
  let [depth, commas, at] = [0, 0, start]
  for (; at < code.length && depth >= 0; at++) {
    const char = code[at]!
    if ('([{'.includes(char) || (char === '<' && /\w/.test(code[at - 1]!))) depth++
    else if (')]}'.includes(char) || (char === '>' && depth > 0 && code[at - 1] !== '=')) depth--
    else if (char === ',' && depth === 0) commas++
  }
  if (!/^(:| \{| =>)/.test(code.slice(at, at + 3))) return 0
  return /,\s*\)$/.test(code.slice(start, at)) ? commas : commas + 1
}

export function longParameterLists(sources: readonly Source[]): Finding[] {
  return codeOf(sources.filter(({ path }) => path.startsWith('src/'))).flatMap(({ path, text }) =>
    [...text.matchAll(SIGNATURE)].flatMap(({ 0: head, index }) => {
      const count = parameterCount(text, index + head.length)
      const what = `${count} parameters: do some belong together?`
      return count > MAX_PARAMETERS ? [{ path, line: lineAt(text, index), what }] : []
    }),
  )
}

/** Types in src/ whose name occurs in just one place beside the declaration. Imports do not count. */
export function typesUsedOnce(sources: readonly Source[]): Finding[] {
  const code = codeOf(sources)
  const counts = new Map<string, number>()
  for (const { text } of code)
    for (const [name] of text.replaceAll(/^import [^']+/gm, '').matchAll(/\b[A-Z]\w*/g))
      counts.set(name, (counts.get(name) ?? 0) + 1)
  return code
    .filter(({ path }) => path.startsWith('src/'))
    .flatMap(({ path, text }) =>
      [...text.matchAll(/^(?:export )?(?:interface|type) (\w+)/gm)]
        .filter(([, name]) => counts.get(name!) === 2)
        .map(({ 1: name, index }) => ({
          path,
          line: lineAt(text, index),
          what: `${name} is used once: does it need a name?`,
        })),
    )
}
