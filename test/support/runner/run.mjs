/**
 * Runs the tests.
 *
 *   npm test                                   the quick ones
 *   npm run test:slow                          all others, those in Rust first; `-- --only-rust` and `-- --no-rust` run a half
 *   npm run test:slow -- --no-rust --group=storage   one of the GROUPS below; `--list` only prints the files
 *   npm test -- dist/test/unit/wire/frame.test.js   one file, quick or slow
 *   npm test -- --times                        ends with the time of each file, as the slow run always does
 *   npm test -- --linked FILE                  with the linked command (test/support/runner/linked/link.mjs), as in the slow run
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { YOUNG } from '../../../dist/test/generated/sim/pool.js'
import { VARIANTS } from '../../../dist/test/support/runner/variants.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const FLAGS = ['--slow', '--times', '--only-rust', '--no-rust', '--linked', '--list']
const [isSlow, isTimed, isOnlyRust, isNoRust, wantsLinked, isListing] = FLAGS.map((flag) =>
  process.argv.includes(flag),
)
const isFull = process.env.FULL === '1'
const groups = process.argv.flatMap((argument) => /^--group=(.*)/.exec(argument)?.[1] ?? [])
const given = process.argv
  .slice(2)
  .filter((argument) => !FLAGS.includes(argument) && !argument.startsWith('--group='))

/** Beginnings of paths below test/. They are the README's tests, so together they may take only a few minutes. */
const QUICK = [
  'unit/',
  'generated/property/',
  'real/manual/',
  'house/tidy.',
  'real/conformance/http-values.',
  'real/conformance/client.',
  'real/cluster/replication/causality.',
]
/** These run with the slow tests, since the README asks for neither openssl nor git. */
const NEED_TOOLS = ['unit/io/certificate.', 'unit/check/']
/** Only the full run has these further engines, the doctor's advice on real processes, and the stolen host. */
const ONLY_FULL = /\/storage-accidents-(?!rocksdb)|\/advice\/files|\/stolen-host/

/** The full run has a job for each group of slow tests. A file belongs to the first that matches. */
const GROUPS = {
  rocksdb: /\/storage-accidents-rocksdb/,
  log: /\/storage-accidents-log/,
  lmdb: /\/storage-accidents-lmdb/,
  mysql: /\/storage-accidents-mysql/,
  storage: /^real\/cluster\/storage\//,
  operations: /^real\/cluster\/operations\//,
  membership: /^real\/cluster\/(membership|replication)\//,
  clients: /^real\/cluster\//,
  generated: /^generated\//,
  rest: /./,
}

function isInGroups(file) {
  return groups.length === 0 || groups.includes(Object.keys(GROUPS).find((name) => GROUPS[name].test(file)))
}

/**
 * Files in real/cluster/ wait for about half of their time, so more of them run side by side than of the others. These do
 * not: they assert on speed or memory, keep a core busy, or start many clusters at once, a browser or a database server.
 */
const BUSY =
  /^(browser|buffered|cores|engines|hung-disk|kubernetes|many-clients|memory|mysql-servers|page|paused|real-files|slices|storage-.*|tls|transfer-rate|web-pages)\./
/** More starve each other on a slow host, until nodes suspect their peers and calls time out. */
const WAITING_AT_ONCE = 4
/** Clients of the full run never pause (test/support/full-run.ts), so fewer files fill two cores. */
const OTHERS_AT_ONCE = isFull ? 2 : 3

/** These are long, and late in the alphabet. Begun last, they would run alone while a core is idle. */
const BEGUN_FIRST = /\/(upgrade|watch-protocol|simulation|stored)\.test\.js$/

function mostlyWaits(file) {
  return file.startsWith('dist/test/real/cluster/') && !BUSY.test(path.basename(file))
}

function isQuick(file) {
  const isIn = (starts) => starts.some((start) => file.startsWith(start))
  return isIn(QUICK) && !isIn(NEED_TOOLS)
}

function testFiles() {
  return readdirSync(path.join(root, 'dist', 'test'), { recursive: true })
    .map((file) => file.replaceAll(path.sep, '/'))
    .filter((file) => file.endsWith('.test.js') && !file.startsWith('units/'))
    .filter((file) => isQuick(file) !== isSlow && (isFull || !ONLY_FULL.test(file)))
    .filter(isInGroups)
    .map((file) => `dist/test/${file}`)
}

function passes(program, args, env = process.env) {
  const { status, error } = spawnSync(program, args, { cwd: root, stdio: 'inherit', env })
  if (error?.code === 'ENOENT')
    process.stderr.write(`${program} is not installed: its tests could not run.\n`)
  return status === 0
}

function ava(args, timesFile) {
  const cli = path.join(root, 'node_modules', 'ava', 'entrypoints', 'cli.js')
  // With extra CAs, each process parses all root certificates as it starts. No test calls another machine.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined, TEST_TIMES: timesFile }
  return passes(process.execPath, [cli, ...args], env)
}

/** Makes the tests of this run start linked commands. */
async function useLinkedCommands() {
  mkdirSync(path.join(root, 'target'), { recursive: true })
  const folder = mkdtempSync(path.join(root, 'target', 'linked-'))
  process.on('exit', () => rmSync(folder, { recursive: true }))
  const { linkCommands } = await import('./linked/link.mjs')
  process.env.TEST_LINKED = JSON.stringify(await linkCommands(folder))
}

/** Prints what test/support/runner/file-time.mjs has recorded, the longest first. */
function printTimes(timesFile) {
  const lines = existsSync(timesFile) ? readFileSync(timesFile, 'utf8').trim().split('\n') : []
  const times = lines.map((line) => JSON.parse(line)).sort((a, b) => b.seconds - a.seconds)
  const sum = (field) => times.reduce((all, time) => all + time[field], 0)
  const total = { file: `all ${times.length} files`, seconds: sum('seconds'), cpu: sum('cpu') }
  console.log('\n  seconds      CPU  file')
  for (const { file, seconds, cpu } of [...times, total])
    console.log(`${seconds.toFixed(1).padStart(9)}${cpu.toFixed(1).padStart(9)}  ${file}`)
}

/** Each process optimises the same code again. With still more files in one, the other core would be idle at the end. */
const FILES_IN_A_PROCESS = 60

/** Synchronous unit tests run one after the other, so none meets what another has changed for its duration. */
function mayShareProcess(file) {
  const source = readFileSync(path.join(root, file), 'utf8')
  return file.startsWith('dist/test/unit/') && !/\b(async|await|teardown)\b/.test(source)
}

/**
 * Writes files that each import several test files of one folder of unit/: a process for each costs more than most of
 * their tests. Titles must therefore be unique within such a folder.
 */
function joined(files) {
  const folderOf = (file) => file.split('/')[3]
  mkdirSync(path.join(root, 'dist/test/units'), { recursive: true })
  return [...new Set(files.map(folderOf))].flatMap((folder) => {
    const imports = files
      .filter((file) => folderOf(file) === folder)
      .map((file) => `import '../../../${file}'\n`)
    return Array.from({ length: Math.ceil(imports.length / FILES_IN_A_PROCESS) }, (_, at) => {
      const file = `dist/test/units/${folder}-${at + 1}.test.js`
      writeFileSync(path.join(root, file), imports.splice(0, FILES_IN_A_PROCESS).join(''))
      return file
    })
  })
}

/** The arguments of each run of ava. */
function runs() {
  if (given.length > 0) return [given]
  const files = testFiles()
  if (!isSlow) {
    const single = files.filter((file) => !mayShareProcess(file))
    // Most of their time goes to scripted clusters, which gain from the simulator's flags.
    const flags = [`--node-arguments=${YOUNG.join(' ')}`]
    // Synchronous tests report only when all of their process have ended, which ava would take for a hang.
    flags.push(`--timeout=${process.env.TEST_DEADLINE_SECONDS}s`)
    return [[...flags, ...joined(files.filter(mayShareProcess)), ...single]]
  }
  files.sort((a, b) => BEGUN_FIRST.test(b) - BEGUN_FIRST.test(a))
  const leftOut = isFull
    ? []
    : Object.values(VARIANTS)
        .flat()
        .map((title) => `--match=!${title}*`)
  // Given no files, ava would run all.
  const run = (atOnce, some) => (some.length === 0 ? [] : [[`--concurrency=${atOnce}`, ...leftOut, ...some]])
  const others = files.filter((file) => !mostlyWaits(file))
  return [...run(WAITING_AT_ONCE, files.filter(mostlyWaits)), ...run(OTHERS_AT_ONCE, others)]
}

if (groups.some((name) => !Object.hasOwn(GROUPS, name))) {
  console.error(`--group takes one of: ${Object.keys(GROUPS).join(', ')}`)
  process.exit(2)
}
if (groups.length > 0 && testFiles().length === 0) {
  console.error(`There are no files in ${groups.join(', ')}. Further engines need FULL=1.`)
  process.exit(2)
}
if (isListing) {
  console.log(testFiles().join('\n'))
  process.exit(0)
}

// Many times what the longest file takes, so that a loaded host does not reach it.
process.env.TEST_DEADLINE_SECONDS ??= String(60 * (isFull ? 60 : 20))
// Link-time optimisation of each test program takes minutes, and saves seconds.
process.env.CARGO_PROFILE_RELEASE_LTO ??= 'false'
// As in native/prepare/kernel.mjs.
if (process.platform === 'darwin') process.env.CARGO_PROFILE_RELEASE_STRIP = 'none'

const rust =
  !isSlow ||
  isNoRust ||
  given.length > 0 ||
  passes('cargo', ['test', '--release', '--locked', '-p', 'rotunda-kernel', '-p', 'rotunda-log'])
if (isOnlyRust) process.exit(rust ? 0 : 1)

if (wantsLinked || (isSlow && given.length === 0 && !isFull && process.platform === 'linux'))
  await useLinkedCommands()

const scratch = mkdtempSync(path.join(tmpdir(), 'rotunda-times-'))
const timesFile = path.join(scratch, 'times')
const results = runs().map((args) => ava(args, timesFile))
if (isSlow || isTimed) printTimes(timesFile)
rmSync(scratch, { recursive: true })
process.exitCode = rust && results.every(Boolean) ? 0 : 1
