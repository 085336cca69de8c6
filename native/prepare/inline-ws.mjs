/**
 * Replaces dist/src/client/ws.js by the client half of the package `ws`, as an ES module without any `require`.
 *
 * The package itself breaks in the bundles of applications. It requires Node's modules, which esbuild's ESM output cannot do. And it looks for the optional
 * addon `bufferutil`, for which Next.js gives it an empty module: the first masked frame then fails.
 */
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import path from 'node:path'
import { build } from 'esbuild'
import { ROOT } from './run.mjs'

const WS = path.join(ROOT, 'node_modules', 'ws')

/** Loading these takes a tenth of a client's start, and a connection without TLS or compression uses none. */
const ON_FIRST_USE = ['https', 'tls', 'zlib']

const builtinsAtRunTime = {
  name: 'builtins-at-run-time',
  setup(bundle) {
    bundle.onResolve({ filter: /^\w/ }, ({ path: name }) =>
      isBuiltin(name) ? { path: name, namespace: 'builtin' } : undefined,
    )
    bundle.onLoad({ filter: /./, namespace: 'builtin' }, ({ path: name }) => ({
      contents: ON_FIRST_USE.includes(name)
        ? `module.exports = new Proxy({}, { get: (_, key) => process.getBuiltinModule('${name}')[key] })`
        : `module.exports = process.getBuiltinModule('${name}')`,
    }))
  },
}

export async function inlineWs() {
  const { version } = JSON.parse(readFileSync(path.join(WS, 'package.json'), 'utf8'))
  const licence = `/*! ws ${version}\n\n${readFileSync(path.join(WS, 'LICENSE'), 'utf8')}*/`
  await build({
    stdin: { contents: "export { default as WebSocket } from './lib/websocket.js'", resolveDir: WS },
    outfile: path.join(ROOT, 'dist', 'src', 'client', 'ws.js'),
    absWorkingDir: ROOT,
    bundle: true,
    format: 'esm',
    platform: 'node',
    define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
    banner: {
      js: `${licence}\nimport { clearTimeout, setImmediate, setTimeout } from '../common/real-timers.js'`,
    },
    plugins: [builtinsAtRunTime],
    logLevel: 'warning',
  })
}
