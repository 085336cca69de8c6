/**
 * Makes dist/src/bundle: the code of the command and of embedded nodes in few files. Without it, a node spends half of
 * its start on finding and reading 400 modules. The single modules stay where they are, for tests and benchmarks.
 *
 * Packages stay outside, so that users get their fixes. So do client/ and common/: an application and its embedded node
 * must share their classes and the real timers.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import path from 'node:path'
import { build } from 'esbuild'
import { Impossible, ROOT } from './run.mjs'

const COMPILED = path.join(ROOT, 'dist', 'src')
const FOLDER = path.join(COMPILED, 'bundle')
const OUTSIDE = /^\.\.\/(client|common)\//

/** The exports that load a node, and the `import()` with which each does. The build points it at the bundle. */
const LOADERS = { 'index.js': './embedded/start-node.js', 'testing/index.js': './nodes.js' }

const relative = (from, to) => path.relative(from, to).split(path.sep).join('/')

const keepOutside = {
  name: 'keep-outside',
  setup(bundle) {
    bundle.onResolve({ filter: /^#/ }, () => ({ external: true }))
    bundle.onResolve({ filter: /^\..*\/(client|common)\// }, ({ path: name, resolveDir }) => {
      const specifier = relative(FOLDER, path.join(resolveDir, name))
      return OUTSIDE.test(specifier) ? { path: specifier, external: true, sideEffects: false } : undefined
    })
  },
}

export async function bundleCommand() {
  const loaders = Object.entries(LOADERS).map(([file, specifier]) => [path.join(COMPILED, file), specifier])
  const loaded = loaders.map(([file, specifier]) => path.join(file, '..', specifier))
  const { outputFiles } = await build({
    entryPoints: [path.join(COMPILED, 'main.js'), ...loaded],
    entryNames: '[name]',
    outdir: FOLDER,
    absWorkingDir: ROOT,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    sourcemap: 'external',
    sourcesContent: false,
    write: false,
    plugins: [keepOutside],
    logLevel: 'warning',
  })
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER)
  for (const { path: file, text } of outputFiles) {
    const [moved] = /new URL\(.*import\.meta\.url\)/.exec(text) ?? []
    if (moved) throw new Impossible(`${moved} is wrong in the bundle: put it in src/common/package-files.ts.`)
    if (file.endsWith('.map')) writeFileSync(file.replace(/map$/, 'lines'), lineTable(JSON.parse(text)))
    else writeFileSync(file, text)
  }
  for (const [file, specifier] of loaders) {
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
