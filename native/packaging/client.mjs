/**
 * Stages the client as a separate package for front ends: JavaScript, types and its manual page, without the database
 * or any dependency.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../prepare/run.mjs'
import { relinked } from './pages.mjs'

const ENTRY = 'client/browser'
const PAGES = new Map([
  ['native/packaging/client-readme.md', 'README.md'],
  ['docs/client.md', 'client.md'],
  ['LICENSE', 'LICENSE'],
])

export function stageClient(folder) {
  for (const file of reachedFrom([`${ENTRY}.js`, `${ENTRY}.d.ts`])) {
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
    cpSync(path.join(ROOT, 'dist', 'src', file), path.join(folder, file))
  }
  for (const [from, to] of PAGES)
    writeFileSync(path.join(folder, to), relinked(readFileSync(path.join(ROOT, from), 'utf8'), from, PAGES))
  const { version, license, repository } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const manifest = {
    name: 'rotunda-client',
    version,
    description: 'The client library of the key-value database Rotunda, for browsers',
    license,
    repository,
    type: 'module',
    sideEffects: false,
    exports: { '.': { types: `./${ENTRY}.d.ts`, default: `./${ENTRY}.js` } },
  }
  writeFileSync(path.join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`)
}

/** These files below dist/src and their transitive imports. Declarations lead to declarations, code to code. */
function reachedFrom(entries) {
  const reached = new Set(entries)
  for (const file of reached) {
    const text = readFileSync(path.join(ROOT, 'dist', 'src', file), 'utf8')
    for (const [, specifier] of text.matchAll(/\bfrom\s*["'](\.[^"']+)["']/g)) {
      const target = path.posix.join(path.posix.dirname(file), specifier)
      reached.add(file.endsWith('.d.ts') ? target.replace(/\.js$/, '.d.ts') : target)
    }
  }
  return reached
}
