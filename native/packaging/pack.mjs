/**
 * Makes the npm tarball, and the client's own tarball below client/.
 *
 *   node native/packaging/pack.mjs [--out DIR]
 *
 * Other files in DIR stay. The default, dist/package, is emptied first.
 *
 * The main tarball has binaries for this platform and for those in native/kernel/prebuilds and
 * native/rocksdb/prebuilds, where CI collects them. Installing it needs no compiler and runs no script.
 */
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { compile } from '../prepare/compile.mjs'
import { prepareKernel } from '../prepare/kernel.mjs'
import { prepareRocksdb } from '../prepare/rocksdb.mjs'
import { Impossible, ROOT, run, say } from '../prepare/run.mjs'
import { stageClient } from './client.mjs'
import { npmScript } from './npm.mjs'
import { stage } from './stage.mjs'

const OWN_FOLDER = path.join(ROOT, 'dist', 'package')

/** Packs into `out` and returns the tarball's path. The options are those of `stage`. */
export async function pack(out, options) {
  await prepareKernel()
  await prepareRocksdb({ toShip: true })
  await compile()
  return tarballOf((folder) => stage(folder, options), out)
}

/** The same for the client library alone. */
export async function packClient(out) {
  await compile()
  return tarballOf(stageClient, out)
}

/** `fill` lays the package out in the folder that it is given. */
async function tarballOf(fill, out) {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'rotunda-package-'))
  try {
    fill(folder)
    mkdirSync(out, { recursive: true })
    const { code } = await run(process.execPath, [npmScript(), 'pack', '--loglevel=error'], {
      cwd: folder,
      onText: () => {},
    })
    if (code !== 0) throw new Impossible('npm pack failed.')
    const name = readdirSync(folder).find((file) => file.endsWith('.tgz'))
    copyFileSync(path.join(folder, name), path.join(out, name))
    return path.join(out, name)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

if (process.argv[1] === import.meta.filename) {
  const { values } = parseArgs({
    options: { out: { type: 'string' } },
  })
  try {
    const out = values.out === undefined ? OWN_FOLDER : path.resolve(values.out)
    // The manual installs `*.tgz` from there, which must not match an older version.
    if (values.out === undefined) rmSync(out, { recursive: true, force: true })
    for (const tarball of [await pack(out), await packClient(path.join(out, 'client'))])
      say(`${tarball} (${(statSync(tarball).size / 1e6).toFixed(2)} MB)`)
  } catch (error) {
    if (!(error instanceof Impossible)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exitCode = 1
  }
}
