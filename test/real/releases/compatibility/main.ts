/**
 * `npm run part -- compatibility [--release REF] [FILE…]`: plays the previous release's own tests of the client, the routes
 * and the commands against this build. A FILE is its path in that release, such as `real/manual/values`. Exit code 77: the history lacks the release.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { isInHistory, notRun, PREVIOUS, ROOT } from '../table.js'
import { DIFFERENCES, UNSUPPORTED } from './differences.js'
import { publicFiles } from './public-files.js'
import { stage } from './stage.js'
import { verdictOf } from './verdict.js'

const FILES_AT_ONCE = 2
const FILE_DEADLINE_MS = 900_000
const FOLDER = join(ROOT, 'target', 'compatibility')

function tapOf(file: string, leftOut: readonly string[]): Promise<string> {
  const matches = leftOut.map((title) => `--match=!${title}`)
  const args = ['node_modules/ava/entrypoints/cli.js', '--tap', ...matches, `dist/test/${file}.test.js`]
  // The usual sizes and seeds, with which these tests passed at the release.
  const env = { ...process.env, FULL: undefined, PROPERTY_SEED: undefined, NODE_EXTRA_CA_CERTS: undefined }
  // At SIGINT ava ends its worker too.
  const options = {
    cwd: FOLDER,
    env,
    timeout: FILE_DEADLINE_MS,
    killSignal: 'SIGINT',
    maxBuffer: 2 ** 26,
  } as const
  return new Promise((resolve) => execFile(process.execPath, args, options, (_, tap) => resolve(tap)))
}

const { values, positionals } = parseArgs({
  options: { release: { type: 'string' } },
  allowPositionals: true,
})
if (values.release === undefined && !isInHistory(PREVIOUS)) {
  console.log(notRun(PREVIOUS))
  process.exit(77)
}
const version = await stage(values.release ?? PREVIOUS.ref, FOLDER)
const differences = DIFFERENCES[version] ?? []
const files = new Set(
  positionals.length > 0 ? positionals : [...publicFiles(FOLDER), ...differences.map(({ file }) => file)],
)
console.log(`${files.size} test files of ${version}, in ${FOLDER}`)

const waiting = files.values()
async function playFiles(): Promise<void> {
  for (const file of waiting) {
    const listed = differences.filter((difference) => difference.file === file).map(({ title }) => title)
    const { passed, skipped, problems } = verdictOf(
      await tapOf(file, UNSUPPORTED[version]?.[file] ?? []),
      listed,
    )
    for (const title of skipped) console.log(`not run: ${version} › ${file} › ${title}`)
    for (const problem of problems) console.log(`  ✘ ${file} › ${problem}`)
    if (problems.length > 0) process.exitCode = 1
    else console.log(`  ✔ ${file}: ${passed} passed, ${listed.length} listed`)
  }
}
await Promise.all(Array.from({ length: FILES_AT_ONCE }, playFiles))
if (process.exitCode === 1)
  console.log('Mend each difference, or list it in test/real/releases/compatibility/differences.ts.')
