import path from 'node:path'
import { type Source, withoutComments } from './repository.js'

/** `from './x.js'`, `import './x.js'` and `import('./x.js')`, as the formatter writes them. */
const IMPORT = /(?:\bfrom |\bimport |\bimport\(\s*)'(\.[^']+)'/g

/** The files of the repository that a TypeScript file imports, as source paths such as 'src/common/limits.ts'. */
export function importsOf(source: Source): string[] {
  return [...withoutComments(source.text).matchAll(IMPORT)].map(([, specifier]) =>
    path.posix.join(path.posix.dirname(source.path), specifier!).replace(/\.js$/, '.ts'),
  )
}
