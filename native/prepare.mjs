/**
 * Makes what a checkout needs and does not have, and nothing else:
 *
 *   node native/prepare.mjs              the native core, and RocksDB's binding where its stock one does not run
 *   node native/prepare.mjs --compile    that, and dist/ where the TypeScript sources are newer
 *
 * `npm start` and `npm test` run the second. npm runs the first, as the `prepare` script, when it installs Rotunda from a git URL: then
 * the clone becomes a package. When all is there it takes a fraction of a second. No shell, so it runs on Windows too.
 */
import { compile } from './prepare/compile.mjs'
import { prepareKernel } from './prepare/kernel.mjs'
import { prepareRocksdb } from './prepare/rocksdb.mjs'
import { Impossible, ROOT, showProgressOnTerminal } from './prepare/run.mjs'

const flags = new Set(process.argv.slice(2))

/** True if npm is about to pack its own cached clone, which is safe to overwrite. */
const toPack =
  process.env.npm_package_resolved !== undefined &&
  /[\\/]_cacache[\\/]tmp[\\/]git-clone[^\\/]*[\\/]?$/.test(ROOT)

if (toPack) showProgressOnTerminal()

try {
  await prepareKernel()
  await prepareRocksdb({ toShip: false })
  if (flags.has('--compile') || toPack) await compile()
  if (toPack) (await import('./packaging/clone.mjs')).becomePackage()
} catch (error) {
  if (!(error instanceof Impossible)) throw error
  process.stderr.write(`\n${error.message}\n`)
  process.exitCode = 1
}
