/**
 * Makes the `rotunda` command cheap to start, for runs that start it a thousand times.
 *
 * Most of a start goes to finding, reading and compiling 300 files, and Node caches none of that by default. So the files that
 * are shipped (launcher, bundle and packages) are linked into one script, whose modules are evaluated in the same order.
 * A short rehearsal leaves V8's code cache for it. Users do not get this, because their packages must stay replaceable.
 */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { checkoutOf, launcherOf } from '../../../../dist/test/real/releases/build.js'
import { MIXED } from '../../../../dist/test/real/releases/table.js'
import { freePorts } from '../../../../dist/test/support/processes/free-ports.js'
import { cleanEnvironment, LAUNCHER } from '../../../../dist/test/support/processes/run.js'
import { TestNode } from '../../../../dist/test/support/processes/test-node.js'

/**
 * Links this build and the releases that are built. Returns the file to run in place of each launcher. The folder must
 * be below the checkout, where the optional engines are found.
 */
export async function linkCommands(folder) {
  const built = MIXED.filter((release) => existsSync(path.join(checkoutOf(release), 'dist', 'compiled-from')))
  const linked = {}
  for (const [at, launcher] of [LAUNCHER, ...built.map(launcherOf)].entries())
    linked[launcher] = await link(launcher, path.join(folder, `${at}`))
  return linked
}

async function link(launcher, folder) {
  mkdirSync(folder)
  const linked = path.join(folder, 'rotunda.cjs')
  const { outputFiles } = await build({
    stdin: { contents: `import ${JSON.stringify(launcher)}`, resolveDir: folder },
    bundle: true,
    platform: 'node',
    // Only this format allows top-level await. No import is left in it, so it is also a valid script.
    format: 'esm',
    // Leaves out esbuild's own condition `module`, so that each package is the build that Node would load.
    conditions: [],
    write: false,
    plugins: [asScript(launcher, linked)],
    logLevel: 'error',
  })
  const code = outputFiles[0].text
  // As ASCII it is read without decoding. esbuild leaves other characters only in comments and regular expressions.
  const ascii = code.replace(
    /[\u0080-\uffff]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  writeFileSync(
    path.join(folder, 'script.js'),
    `(function (require, requireOutside, importOutside) {'use strict';${ascii}\n})`,
  )
  copyFileSync(fileURLToPath(new URL('./launcher.cjs', import.meta.url)), linked)
  await rehearse(linked, folder)
  return linked
}

/** Rewrites what a script lacks: the place of each file, and imports of what stays outside. Its children are linked too. */
function asScript(launcher, linked) {
  const setup = (bundle) => {
    bundle.onResolve({ filter: /^[^.]/ }, ({ path: name, kind }) => {
      if (name === '#native') return { path: path.join(launcher, '..', 'load.cjs'), namespace: 'outside' }
      return isBuiltin(name) && kind !== 'require-call' ? { path: name, namespace: 'outside' } : undefined
    })
    bundle.onLoad({ filter: /./, namespace: 'outside' }, ({ path: name }) => ({
      contents: `module.exports = requireOutside(${JSON.stringify(name)})`,
    }))
    bundle.onLoad({ filter: /\.c?js$/ }, ({ path: file }) => ({
      contents: readFileSync(file, 'utf8')
        .replace("'../../../native/rotunda.cjs'", () => JSON.stringify(pathToFileURL(linked)))
        .replaceAll('import.meta.url', () => JSON.stringify(pathToFileURL(file)))
        .replace(/\b__dirname\b/g, () => JSON.stringify(path.dirname(file)))
        .replace(/\bimport(?=\(['"](lmdb|mysql2)['"]\))/g, 'importOutside'),
    }))
  }
  return { name: 'as-script', setup }
}

/** A cache holds only the functions that have run, so a node joins another one and serves some requests. */
async function rehearse(launcher, folder) {
  const env = { WRITE_CODE_CACHE: '1' }
  const secret = path.join(folder, 'secret')
  writeFileSync(secret, randomBytes(32).toString('hex'), { mode: 0o600 })
  const ports = await freePorts(4)
  const nodes = [[], ['--join', `127.0.0.1:${ports[2]}`]].map(
    (join, at) =>
      new TestNode({
        name: `n${at}`,
        port: ports[at],
        peerPort: ports[2 + at],
        directory: path.join(folder, `n${at}`),
        flags: ['--secret-file', secret, ...join],
        launcher,
        env: at === 1 ? env : {},
      }),
  )
  try {
    for (const node of nodes) node.launch()
    for (const node of nodes) await node.untilReady(120_000)
    for (const node of nodes) {
      await node.request('PUT', '/v1/kv/b/k', { body: 'v' })
      for (const route of ['/v1/kv/b/k', '/health/settled', '/metrics']) await node.request('GET', route)
    }
    const options = { env: cleanEnvironment(env), stdio: 'ignore' }
    await once(spawn(process.execPath, [launcher, 'status', '--url', nodes[1].url], options), 'close')
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
  }
}
