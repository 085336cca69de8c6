/**
 * Packs the package and installs it into an empty folder, with no compiler on the PATH. Checks the contents and the
 * types, and takes the tour of a user's first steps.
 *
 *   node native/packaging/check-tarball.mjs [TARBALL]
 */
import path from 'node:path'
import { filesUnder, readIfThere, say } from '../prepare/run.mjs'
import { typeChecks } from './check-types.mjs'
import { pack } from './pack.mjs'
import { TOUR } from './tour.mjs'
import { UserProject } from './user-project.mjs'

const project = new UserProject()
const { scratch, folder, installed } = project

/** The only files that the tarball may contain. */
const EXPECTED = [
  /^(package\.json|LICENSE|README\.md|CHANGELOG\.md|SECURITY\.md)$/,
  /^sbom\.cdx\.json$/,
  /^THIRD-PARTY-NOTICES\.txt$/,
  /^docs\/[\w./-]+\.(md|svg|png)$/,
  /^examples\/recipes\/[\w-]+\.(md|mjs)$/,
  /^examples\/deployment\/rotunda\.service$/,
  /^dist\/src\/.*\.(js|d\.ts)$/,
  /^dist\/src\/bundle\/[\w-]+\.js\.lines$/,
  /^dist\/src\/commonjs\/[\w-]+\.(cjs|d\.cts)$/,
  /^dist\/src\/dashboard\/[\w.]+\.(html|css|svg)$/,
  /^native\/(load\.cjs|load\.d\.cts|rotunda\.cjs|kernel\/index\.d\.ts)$/,
  /^native\/kernel\/prebuilds\/\w+-\w+\/kernel\.napi(\.glibc|\.musl)?\.node$/,
  /^native\/rocksdb\/prebuilds\/\w+-\w+\/rocksdb\.napi(\.glibc|\.musl)?\.node$/,
  /^node_modules\/[\w-]+\/([\w./-]+\.(js|d\.ts|json)|LICENSE(\.md)?)$/,
  /^node_modules\/rocksdb\/deps\/[\w./-]+\/(COPYING|LICENSE\.\w+)$/,
]

const CHECKS = [
  ['the tarball holds what a user needs and nothing else', contents],
  ['nothing in it runs at install', noScripts],
  ['it names all that others wrote', othersNamed],
]

async function contents() {
  const files = filesUnder('.', installed).map((file) => file.split(path.sep).join('/'))
  const strange = files.filter((file) => !EXPECTED.some((pattern) => pattern.test(file)))
  if (strange.length > 0) return `not expected: ${strange.slice(0, 20).join(', ')}`
  const missing = EXPECTED.filter((pattern) => !files.some((file) => pattern.test(file)))
  return missing.length > 0 ? `nothing matches ${missing.join(' and ')}` : undefined
}

async function noScripts() {
  for (const name of ['.', 'node_modules/rocksdb']) {
    const { scripts, gypfile } = JSON.parse(readIfThere(path.join(installed, name, 'package.json')))
    if (scripts !== undefined || gypfile !== undefined) return `${name} has scripts`
  }
}

/** Checks that the SBOM lists every installed package, and the notices every bundled one. */
async function othersNamed() {
  const { components } = JSON.parse(readIfThere(path.join(installed, 'sbom.cdx.json')))
  const notices = readIfThere(path.join(installed, 'THIRD-PARTY-NOTICES.txt'))
  const named = new Set(components.map(({ name }) => name))
  const packagesIn = (folder) =>
    filesUnder('node_modules', folder)
      .map(
        (file) =>
          /^node_modules\/((@[^/]+\/)?[^/]+)\/package\.json$/.exec(file.split(path.sep).join('/'))?.[1],
      )
      .filter((name) => name !== undefined && name !== 'rotunda')
  const unnamed = [...packagesIn(folder), ...packagesIn(installed)].filter((name) => !named.has(name))
  const unnoticed = [...packagesIn(installed), 'RocksDB', 'Snappy', 'blake3', 'napi', 'ws'].filter(
    (name) => !notices.includes(`\n${name} `),
  )
  if (unnamed.length > 0) return `not in sbom.cdx.json: ${unnamed}`
  if (unnoticed.length > 0) return `not in THIRD-PARTY-NOTICES.txt: ${unnoticed}`
}

try {
  const tarball = process.argv[2] ? path.resolve(process.argv[2]) : await pack(path.join(scratch, 'out'))
  // The types come last: their tools could stand in for a dependency that is missing.
  const passed = await project.check(tarball, [...CHECKS, ...TOUR, ...typeChecks(tarball, folder)])
  process.exitCode = passed ? 0 : 1
} catch (error) {
  say(`FAILED  ${error.message}`)
  process.exitCode = 1
} finally {
  project.remove()
}
