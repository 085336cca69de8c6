/**
 * Makes dist/src/commonjs: what `require('rotunda/…')` loads, and its types.
 *
 * Node and bundlers can require an ES module, and get the same one as by `import`. Jest cannot: it runs tests in a `vm` context, with a `require` of its own.
 * It gets sandbox.cjs, a CommonJS bundle of the client's side, so that values and errors belong to the test's realm. Sockets, timers and embedded nodes are loaded
 * outside of the sandbox: once for each process, and untouched by fake timers and jsdom.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { build } from 'esbuild'
import { moduleOf } from './bundle.mjs'
import { ROOT } from './run.mjs'

const FOLDER = path.join(ROOT, 'dist', 'src', 'commonjs')

/** Modules that are loaded outside of the sandbox, as is everything behind an `import()`. */
const OUTSIDE = /\/(node-platform|real-timers|version)\.js$/

/** jsdom lacks some of these globals, and Node's `fetch` refuses its versions of the others. */
const PRELUDE = `'use strict'
const outside = require('node:vm').runInThisContext('globalThis')
const requireOutside = outside.process.getBuiltinModule('node:module').createRequire(__filename)
const { AbortController, Headers, TextDecoder, TextEncoder } = outside`

const DEFAULT_ANNOTATION = `// Never runs. It shows the default export to tools that only read this file.
0 && ((exports.__esModule = true), (exports.default = undefined))
`

const specifierOf = (file) => path.relative(FOLDER, path.resolve(ROOT, file)).split(path.sep).join('/')

const loadOutside = {
  name: 'load-outside',
  setup(bundle) {
    bundle.onResolve({ filter: /^\./ }, ({ path: name, kind, resolveDir }) => {
      if (kind !== 'dynamic-import' && !OUTSIDE.test(name)) return undefined
      const specifier = specifierOf(path.join(resolveDir, name)).replace('../client/', '../bundle/')
      return { path: specifier, namespace: 'outside' }
    })
    bundle.onLoad({ filter: /./, namespace: 'outside' }, ({ path: specifier }) => ({
      contents: `module.exports = requireOutside('${specifier}')`,
    }))
  },
}

/** Writes the file that the condition `require` of an export names, and its types. */
function writeEntry(subpath, conditions) {
  const file = path.join(ROOT, conditions.require)
  const esModule = specifierOf(conditions.default)
  const single = moduleOf(conditions)
  const hasDefault = /^export default /m.test(readFileSync(path.join(ROOT, single), 'utf8'))
  writeFileSync(
    file,
    `'use strict'
// In Jest's sandbox, Node's modules are of another realm. Bundlers do not follow \`load\`.
const vm = globalThis.process?.getBuiltinModule?.('node:vm')
const load = vm && !(vm instanceof Object) && Reflect.get(module, 'require')
module.exports = load ? load.call(module, './sandbox.cjs')['${subpath}']() : require('${esModule}')
${hasDefault ? DEFAULT_ANNOTATION : ''}`,
  )
  const types = ['*', ...(hasDefault ? ['{ default }'] : [])].map(
    (names) =>
      `// @ts-ignore With "module": "node16", TypeScript does not know that Node can require an ES module.\nexport ${names} from '${specifierOf(single)}'\n`,
  )
  writeFileSync(file.replace(/\.cjs$/, '.d.cts'), types.join(''))
}

export async function makeCommonJs() {
  const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const entries = Object.entries(exports).filter(([, conditions]) => conditions.require !== undefined)
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER)
  for (const [subpath, conditions] of entries) {
    writeEntry(subpath, conditions)
    // Jest with jsdom asks for the browser's build, but lacks what that needs. It gets the one for Node.
    if (conditions.browser !== undefined) writeEntry(subpath, conditions.browser)
  }
  const loaders = entries.map(
    ([subpath, conditions]) => `exports['${subpath}'] = () => require('${moduleOf(conditions)}')`,
  )
  await build({
    stdin: { contents: loaders.join('\n'), resolveDir: ROOT },
    outfile: path.join(FOLDER, 'sandbox.cjs'),
    absWorkingDir: ROOT,
    bundle: true,
    format: 'cjs',
    platform: 'node',
    packages: 'external',
    // This second copy of the client is a third of its package. Functions and classes keep their names, for stack traces.
    minify: true,
    keepNames: true,
    lineLimit: 120,
    banner: { js: `${PRELUDE};` },
    plugins: [loadOutside],
    logLevel: 'warning',
  })
}
