import { blanked } from '../blank.js'
import { type Finding, lineAt, type Source } from '../repository.js'

/** Code that never runs inside the tests of an application, and the replacements themselves. */
const EXEMPT = /^src\/(cli\/|dashboard\/|main\.ts|realms\.ts|real-timers\.ts|client\/browser-platform\.ts)/

const TIMER = /(?<![.\w])(?:set|clear)(?:Timeout|Interval|Immediate)(?=\()/g
const BYTES = /\binstanceof Uint8Array\b/g

/** Test runners replace the global timers, and jsdom replaces Uint8Array. */
export function foreignGlobals(sources: readonly Source[]): Finding[] {
  return sources.filter(({ path }) => /^src\/.*\.ts$/.test(path) && !EXEMPT.test(path)).flatMap(ofFile)
}

function ofFile({ path, text }: Source): Finding[] {
  const code = blanked(text)
  const imported = /import \{([^}]*)\} from '[./]*real-timers\.js'/.exec(text)?.[1] ?? ''
  const finding = (advice: string) => (match: RegExpExecArray) => ({
    path,
    line: lineAt(text, match.index),
    what: `${match[0]}: ${advice}`,
  })
  return [
    ...[...code.matchAll(TIMER)]
      .filter(([name]) => !imported.includes(name))
      .map(finding('import it from src/real-timers.ts')),
    ...[...code.matchAll(BYTES)].map(finding('use isBytes of src/realms.ts')),
  ]
}
