/**
 * Makes dist/src/bundle: the command and the package's exports in few files. Without it, a node or a client spends half
 * of its start on finding and reading modules. The single modules stay where they are, for tests and benchmarks.
 *
 * Each module is in the bundle once, so all exports share their classes. The *core* is what the client needs in any
 * runtime. Split by who imports what, it would be dozens of files. It is two, since commands need only its part of common/.
 * Packages stay outside, so that users get their fixes. So does the rest of common/, with the real timers.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import path from 'node:path'
import { build } from 'esbuild'
import { Impossible, ROOT } from './run.mjs'

const COMPILED = path.join(ROOT, 'dist', 'src')
const FOLDER = path.join(COMPILED, 'bundle')
const STUB = 'core'

/** The single modules that load a node, and the `import()` with which each does. The build points it at the bundle. */
const LOADERS = { 'index.js': './embedded/start-node.js', 'testing/index.js': './nodes.js' }

/** The entries beside the exports: the command, and what Jest loads outside of its sandbox (commonjs.mjs). */
const ENTRIES = {
  main: 'main.js',
  'start-node': 'embedded/start-node.js',
  nodes: 'testing/nodes.js',
  'node-platform': 'client/node-platform.js',
}

const OPTIONS = {
  outdir: FOLDER,
  absWorkingDir: ROOT,
  format: 'esm',
  platform: 'node',
  write: false,
  logLevel: 'warning',
}
const BUNDLING = {
  ...OPTIONS,
  bundle: true,
  packages: 'external',
  sourcemap: 'external',
  sourcesContent: false,
}

const relative = (from, to) => path.relative(from, to).split(path.sep).join('/')

const coreFileOf = (file) => `${relative(COMPILED, file).split('/')[0]}-core.js`

/** The single module that an export of package.json is made from. */
export const moduleOf = ({ types }) => types.default.replace(/\.d\.ts$/, '.js')

function entryPoints() {
  const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const exported = Object.values(exports)
    .flatMap((conditions) => [conditions, conditions.browser])
    .filter((conditions) => conditions?.default !== undefined)
  return Object.fromEntries([
    ...exported.map((conditions) => [path.basename(conditions.default, '.js'), moduleOf(conditions)]),
    ...Object.entries(ENTRIES).map(([name, file]) => [name, path.join(COMPILED, file)]),
  ])
}

/** The core begins with these folders of the client. Related code that stands together compresses better for browsers. */
const FIRST_FOLDERS = ['schemas', 'options', 'transport', 'watch', 'many-keys', 'queue', 'documents']

/** By module of the core: each of its exports, with the name that it has there. */
async function coreModules() {
  const entryPoints = [path.join(COMPILED, 'client', 'browser.js')]
  const graph = await build({ ...OPTIONS, entryPoints, bundle: true, metafile: true })
  const files = Object.keys(graph.metafile.inputs).filter((file) => !/\/browser[\w-]*\.js$/.test(file))
  const first = FIRST_FOLDERS.flatMap((folder) => files.filter((file) => file.includes(`/client/${folder}/`)))
  const { metafile } = await build({
    ...OPTIONS,
    entryPoints: [...new Set([...first, ...files])],
    metafile: true,
  })
  return new Map(
    Object.values(metafile.outputs).map(({ entryPoint, exports }, at) => [
      path.join(ROOT, entryPoint),
      exports.map((name) => [name, `${name}$${at}`]),
    ]),
  )
}

const reExport = (pairs, from) =>
  `export { ${pairs.map((pair) => pair.join(' as '))} } from ${JSON.stringify(from)}\n`

function linkTo(core) {
  const setup = (bundle) => {
    bundle.onResolve({ filter: /^#/ }, () => ({ external: true }))
    bundle.onResolve({ filter: /^\./ }, ({ path: name, resolveDir, namespace, importer }) => {
      if (namespace === STUB) return { path: name, external: true, sideEffects: false }
      const file = path.join(resolveDir, name)
      // Each importer gets a stub of its own. A shared one would become a file.
      const stub = { path: relative(ROOT, file), suffix: `?${relative(ROOT, importer)}`, sideEffects: false }
      if (core.has(file)) return { ...stub, namespace: STUB }
      const specifier = relative(FOLDER, file)
      if (specifier.startsWith('../common/')) return { path: specifier, external: true, sideEffects: false }
      // An earlier build has pointed this loader at the bundle.
      const entry = path.dirname(file) === FOLDER && ENTRIES[path.basename(file, '.js')]
      return entry ? { path: path.join(COMPILED, entry) } : undefined
    })
    bundle.onLoad({ filter: /./, namespace: STUB }, ({ path: file }) => {
      const pairs = core.get(path.join(ROOT, file)).map((pair) => pair.toReversed())
      return { contents: reExport(pairs, `./${coreFileOf(path.join(ROOT, file))}`) }
    })
  }
  return { name: 'link-to-core', setup }
}

/** esbuild calls a class that refers to itself `_Name` or `Name2`, which stack traces and logs would show. */
export function withClassNames(text) {
  const names = new Map(
    Array.from(text.matchAll(/\bvar (\w+) = class (_\1|\1\d+)\b/g), ([, name, given]) => [given, name]),
  )
  if (names.size === 0) return text
  return text.replace(new RegExp(`\\b(${[...names.keys()].join('|')})\\b`, 'g'), (given) => names.get(given))
}

function buildCore(modules, plugins) {
  const contents = Array.from(modules, ([file, pairs]) => reExport(pairs, `./${relative(ROOT, file)}`)).join(
    '',
  )
  const outfile = path.join(FOLDER, coreFileOf([...modules.keys()][0]))
  return build({ ...BUNDLING, stdin: { contents, resolveDir: ROOT }, outdir: undefined, outfile, plugins })
}

export async function bundlePackage() {
  const core = await coreModules()
  const [common, client] = ['common', 'client'].map(
    (folder) => new Map([...core].filter(([file]) => coreFileOf(file) === `${folder}-core.js`)),
  )
  const results = await Promise.all([
    buildCore(common, []),
    buildCore(client, [linkTo(common)]),
    build({ ...BUNDLING, entryPoints: entryPoints(), splitting: true, plugins: [linkTo(core)] }),
  ])
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER)
  for (const { path: file, text } of results.flatMap(({ outputFiles }) => outputFiles)) {
    const [moved] = /new URL\(.*import\.meta\.url\)/.exec(text) ?? []
    if (moved) throw new Impossible(`${moved} is wrong in the bundle: put it in src/common/package-files.ts.`)
    if (file.endsWith('.map')) writeFileSync(file.replace(/map$/, 'lines'), lineTable(JSON.parse(text)))
    else writeFileSync(file, withClassNames(text))
  }
  for (const [loader, specifier] of Object.entries(LOADERS)) {
    const file = path.join(COMPILED, loader)
    const bundled = `./${relative(path.dirname(file), path.join(FOLDER, path.basename(specifier)))}`
    writeFileSync(file, readFileSync(file, 'utf8').replace(`import('${specifier}')`, `import('${bundled}')`))
  }
}

/** The source of each line, for src/io/source-lines.ts. A source map would stall a node while it is decoded. */
function lineTable(payload) {
  const map = new SourceMap(payload)
  const runs = []
  for (const line of payload.mappings.split(';').keys()) {
    const { originalSource = '', originalLine = 0 } = map.findEntry(line, Number.MAX_SAFE_INTEGER)
    const file = originalSource.replace(/^(\.\.\/)+/, '')
    if (runs.at(-1)?.file !== file) runs.push({ file, from: line + 1, lines: [] })
    runs.at(-1).lines.push(originalLine + 1)
  }
  return JSON.stringify(runs)
}
