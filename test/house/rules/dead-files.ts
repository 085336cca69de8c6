import { importsOf } from '../imports.js'
import type { Finding, Source } from '../repository.js'

/** Where the product begins: the command, and what the package exports. */
const ENTRIES = [
  'src/main.ts',
  'src/index.ts',
  'src/client/node.ts',
  'src/client/browser.ts',
  'src/testing/index.ts',
  'src/dashboard/main.ts',
  'src/adapters/caches/keyv.ts',
  'src/adapters/sessions/express-session.ts',
  'src/adapters/sessions/fastify-session.ts',
  'src/adapters/caches/unstorage.ts',
  'src/adapters/next/next.ts',
  'src/adapters/rate-limits/express-rate-limit.ts',
  'src/adapters/rate-limits/fastify-rate-limit.ts',
  'src/adapters/sessions/better-auth.ts',
  'src/adapters/react/react.ts',
]

/** Every file under src/ is reached from an entry; what only tests reach is dead. */
export function deadFiles(sources: readonly Source[], entries: readonly string[] = ENTRIES): Finding[] {
  const byPath = new Map(sources.map((source) => [source.path, source]))
  const reached = new Set<string>()
  const waiting = [...entries]
  for (let path = waiting.pop(); path !== undefined; path = waiting.pop()) {
    const source = byPath.get(path)
    if (source === undefined || reached.has(path)) continue
    reached.add(path)
    waiting.push(...importsOf(source))
  }
  return sources
    .filter(({ path }) => /^src\/.*(?<!\.d)\.ts$/.test(path) && !reached.has(path))
    .map(({ path }) => ({ path, line: 1, what: `nothing that ${entries.join(' or ')} reaches imports it` }))
}
