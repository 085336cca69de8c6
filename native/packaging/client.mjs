/**
 * Stages `rotunda-client`: the client for Node and browsers and all stores, without the database or any dependency.
 * Its files and entry points are where `rotunda` has them.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { transformSync } from 'esbuild'
import { withClassNames } from '../prepare/bundle.mjs'
import { ROOT } from '../prepare/run.mjs'
import { stagePages } from './pages.mjs'

/** Entry points and peers of `rotunda` that belong to the database. */
const OF_DATABASE = ['.', './testing', 'testing', 'lmdb', 'mysql2']
const FOR_JEST = ['dist/src/commonjs/sandbox.cjs', 'dist/src/bundle/node-platform.js']

export function stageClient(folder) {
  const manifest = manifestOf(JSON.parse(read('package.json')))
  const write = (file, text) => {
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true })
    writeFileSync(path.join(folder, file), text)
  }
  const entries = filesIn(manifest.exports).filter((file) => file.startsWith('dist/'))
  for (const file of reachedFrom([...entries, ...FOR_JEST])) write(file, forUsers(file))
  stagePages(folder, 'native/packaging/client-readme.md', (file) => !file.startsWith('docs/internals/'))
  write('package.json', `${JSON.stringify(manifest, null, 2)}\n`)
}

/** Editors show the documentation from the declarations, so the code goes without. The copy of `ws` keeps its notice. */
function forUsers(file) {
  const text = read(file).replace(/^\/\/# sourceMappingURL=.*$/m, '')
  if (!file.endsWith('.js')) return text
  return withClassNames(transformSync(text, { charset: 'utf8' }).code)
}

function manifestOf({ version, license, repository, exports, ...rest }) {
  const ofClient = (all) =>
    Object.fromEntries(Object.entries(all).filter(([name]) => !OF_DATABASE.includes(name)))
  const { browser, ...node } = exports['./client']
  return {
    name: 'rotunda-client',
    version,
    description:
      'The client of the key-value database Rotunda, with stores for sessions, caches and rate limits',
    license,
    repository,
    type: 'module',
    engines: rest.engines,
    sideEffects: false,
    // A runtime that is neither a browser nor Node gets the build that needs only a `WebSocket`. It gets Node's
    // types, because `moduleResolution: bundler` sets neither condition, even for a server.
    exports: { '.': { browser, node, default: { ...browser, types: node.types } }, ...ofClient(exports) },
    peerDependencies: ofClient(rest.peerDependencies),
    peerDependenciesMeta: ofClient(rest.peerDependenciesMeta),
  }
}

function read(file) {
  return readFileSync(path.join(ROOT, file), 'utf8')
}

function filesIn(conditions) {
  if (typeof conditions === 'string') return [path.posix.normalize(conditions)]
  return Object.values(conditions).flatMap(filesIn)
}

/** These files and their transitive imports. Declarations lead to declarations, code to code. */
function reachedFrom(entries) {
  const reached = new Set(entries)
  for (const file of reached)
    for (const [, specifier] of read(file).matchAll(/\b(?:from\s*|import[ (])["'](\.[^"']+)["']/g)) {
      const target = path.posix.join(path.posix.dirname(file), specifier)
      reached.add(/\.d\.c?ts$/.test(file) ? target.replace(/\.js$/, '.d.ts') : target)
    }
  return reached
}
