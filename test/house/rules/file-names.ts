import type { Finding, Source } from '../repository.js'

const CODE = /\.([cm]?ts|[cm]?js|rs)$/

const KEBAB = /^[a-z0-9]+(-[a-z0-9]+)*(\.(test|bench|d|config))?\.([cm]?ts|[cm]?js)$/
const SNAKE = /^[a-z0-9]+(_[a-z0-9]+)*\.rs$/
/** Last words that say nothing about what a file holds. */
const EMPTY_WORDS = /(^|[-_])(helpers?|utils?|data|info|misc|common)\./

export function names(sources: readonly Source[]): Finding[] {
  return sources
    .filter(({ path }) => CODE.test(path))
    .flatMap(({ path }) => {
      const name = path.split('/').at(-1)!
      const wanted = name.endsWith('.rs') ? SNAKE : KEBAB
      if (!wanted.test(name))
        return [{ path, line: 1, what: 'file names are kebab-case (.ts) and snake_case (.rs)' }]
      if (EMPTY_WORDS.test(name)) return [{ path, line: 1, what: 'name it for what it holds' }]
      return []
    })
}
