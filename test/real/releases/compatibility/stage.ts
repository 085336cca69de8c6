/** Makes a folder with the tests, manual and examples of a release, and with this build in place of its product. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { extract } from '../build.js'
import { ROOT } from '../table.js'
import { MOCK_EDITS } from './differences.js'

const { npmScript } = await import(pathToFileURL(join(ROOT, 'native/packaging/npm.mjs')).href)

/** Copied, since Node follows links and tests compare paths. */
const PRODUCT = ['src', 'native', 'dist/src']

/** As esbuild prints an import of the product. */
const NAMED_IMPORT = /^import (\{[^}]*\}) from "((?:\.\.\/)+src\/[^"]+)";$/gm

/** Returns the version of the release. */
export async function stage(ref: string, folder: string): Promise<string> {
  await extract(ref, folder)
  for (const part of PRODUCT) {
    fs.rmSync(join(folder, part), { recursive: true, force: true })
    fs.cpSync(join(ROOT, part), join(folder, part), { recursive: true })
  }
  fs.symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'), 'junction')
  const manifestOf = (root: string) => JSON.parse(fs.readFileSync(join(root, 'package.json'), 'utf8'))
  const { version, ava, devDependencies } = manifestOf(folder)
  for (const { file, find, replace } of MOCK_EDITS[version] ?? [])
    fs.writeFileSync(join(folder, file), fs.readFileSync(join(folder, file), 'utf8').replace(find, replace))
  await compileTests(folder, movedModules(ref))
  installForTests(folder, `fast-check@${devDependencies['fast-check']}`)
  fs.writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifestOf(ROOT), ava }))
  return version
}

/** The release's tests get the version of a tool that they were written for. The product does not see it. */
function installForTests(folder: string, tool: string): void {
  const tests = join(folder, 'test')
  const flags = ['--no-save', '--no-audit', '--no-fund', '--ignore-scripts', '--loglevel=error']
  execFileSync(process.execPath, [npmScript(), 'install', '--prefix', tests, ...flags, tool])
  fs.symlinkSync(join(tests, 'node_modules'), join(folder, 'dist/test/node_modules'), 'junction')
}

/** Today's path of each module that git takes for renamed since the release. */
function movedModules(ref: string): Map<string, string> {
  const args = ['diff', '--find-renames=30%', '--name-status', ref, '--', 'src']
  const renames = execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).matchAll(
    /^R\d+\t(.*)\.ts\t(.*)\.ts$/gm,
  )
  return new Map(Array.from(renames, ([, from, to]) => [join(`${from}.js`), `${to}.js`]))
}

/** Imports follow moved modules. A name that is gone becomes undefined, so only the tests that use it fail. */
async function compileTests(folder: string, moved: ReadonlyMap<string, string>): Promise<void> {
  const outdir = join(folder, 'dist')
  const { outputFiles } = await build({
    absWorkingDir: folder,
    entryPoints: ['test/**/*.ts', 'bench/**/*.ts'],
    outbase: '.',
    outdir,
    target: 'node26',
    write: false,
    logLevel: 'error',
  })
  for (const { path, text } of outputFiles) {
    const code = text.replace(NAMED_IMPORT, (_, names: string, source: string, at: number) => {
      const module = relative(outdir, resolve(dirname(path), source))
      const today = join(outdir, moved.get(module) ?? module)
      const url = fs.existsSync(today) ? pathToFileURL(today) : 'data:text/javascript,'
      return `import * as product${at} from "${url}"; const ${names.replaceAll(' as ', ': ')} = product${at};`
    })
    fs.mkdirSync(dirname(path), { recursive: true })
    fs.writeFileSync(path, code)
  }
}
