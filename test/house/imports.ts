import path from 'node:path'
import { type Source, withoutComments } from './repository.js'

/** `from 'x'`, `import 'x'` and `import('x')`, as the formatter writes them. */
const IMPORT = /(?:\bfrom |\bimport |\bimport\(\s*)'([\w.@#][^'\s]*)'/g

/** All that a TypeScript file imports. Files of the repository are source paths, such as 'src/common/limits.ts'. */
export function allImportsOf(source: Source): { imported: string; isFile: boolean; offset: number }[] {
  return [...withoutComments(source.text).matchAll(IMPORT)].map(({ 1: specifier = '', index: offset }) => {
    const isFile = specifier.startsWith('.')
    const file = path.posix.join(path.posix.dirname(source.path), specifier).replace(/\.js$/, '.ts')
    return { imported: isFile ? file : specifier, isFile, offset }
  })
}

/** The files of the repository that a TypeScript file imports. */
export function importsOf(source: Source): string[] {
  return allImportsOf(source).flatMap(({ imported, isFile }) => (isFile ? imported : []))
}
