/**
 * Runs single test files right after an edit. It compiles only what has changed, and checks no types.
 *
 *   npm run test:file -- test/unit/wire/frame.test.ts [--match 'TITLE']
 */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { compileUnchecked, updateBundles } from '../../../native/prepare/compile.mjs'
import { prepareKernel } from '../../../native/prepare/kernel.mjs'
import { Impossible, ROOT, readIfThere } from '../../../native/prepare/run.mjs'

const RELATIVE_IMPORT = /(?:from |import |import\()'(\.[^']+\.m?js)'/g
/** Marks a module that may load a bundle, itself or in another process. */
const USES_BUNDLE =
  /child_process|cross-spawn|worker_threads|'rotunda['/]|\/(bundle|commonjs|dashboard)\/|\/(start-node|nodes|ws)\.js'/

/** Bundling takes longer than most unit tests, so it is left out for those that cannot reach a bundle. */
function reachesBundle(files) {
  const reached = new Set(files.map((file) => path.resolve(ROOT, file)))
  // A set's iterator also visits what is added meanwhile.
  for (const file of reached) {
    const source = readIfThere(file)
    if (source === undefined || USES_BUNDLE.test(source)) return true
    for (const [, imported] of source.matchAll(RELATIVE_IMPORT)) reached.add(path.join(file, '..', imported))
  }
  return false
}

function compiled(argument) {
  return argument.endsWith('.test.ts')
    ? path.join('dist', path.relative(ROOT, argument).replace(/ts$/, 'js'))
    : argument
}

// With extra CAs, each child parses all root certificates as it starts.
delete process.env.NODE_EXTRA_CA_CERTS
process.argv = process.argv.map(compiled)
const files = process.argv.filter((argument) => argument.endsWith('.test.js'))
try {
  if (files.length === 0)
    throw new Impossible('Name a test file: npm run test:file -- test/unit/wire/frame.test.ts')
  if (!existsSync(path.join(ROOT, 'dist')))
    throw new Impossible('Nothing is built yet: run `npm run build` once.')
  await prepareKernel()
  await compileUnchecked()
  if (reachesBundle(files)) await updateBundles()
} catch (error) {
  if (!(error instanceof Impossible)) throw error
  console.error(error.message)
  process.exit(1)
}
await import('./run.mjs')
