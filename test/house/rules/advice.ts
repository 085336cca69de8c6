/** A sign that code was split too far. It is advice and fails no build: only a reader can judge. */
import { type Finding, lineAt, type Source, withoutComments } from '../repository.js'

/** Types in src/ whose name occurs in just one place beside the declaration. Imports do not count. */
export function typesUsedOnce(sources: readonly Source[]): Finding[] {
  const code = sources
    .filter(({ path }) => path.endsWith('.ts'))
    .map(({ path, text }) => ({ path, text: withoutComments(text) }))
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
