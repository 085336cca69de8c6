/**
 * Runs the tests.
 *
 *   npm test                                   the quick ones
 *   npm run test:slow                          all others, those in Rust first; `-- --only-rust` and `-- --no-rust` run a half
 *   npm run test:slow -- --no-rust --part=slow-storage   one part of folders.mjs; `--list` only prints the files
 *   npm test -- dist/test/unit/wire/frame.test.js   one file, quick or slow
 *   npm test -- --times                        ends with the time of each file, as the slow run always does
 *   npm test -- --linked FILE                  with the linked command (test/support/runner/linked/link.mjs), as in the slow run
 */
import { spawnSync } from 'node:child_process'
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { YOUNG } from '../../../dist/test/generated/sim/pool.js'
import { placeOf, TEST_PARTS } from './folders.mjs'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const FLAGS = ['--slow', '--times', '--only-rust', '--no-rust', '--linked', '--list']
const [isSlow, isTimed, isOnlyRust, isNoRust, wantsLinked, isListing] = FLAGS.map((flag) =>
  process.argv.includes(flag),
)
const isFull = process.env.FULL === '1'
const parts = process.argv.flatMap((argument) => /^--part=(.*)/.exec(argument)?.[1] ?? [])
const given = process.argv
  .slice(2)
  .filter((argument) => !FLAGS.includes(argument) && !argument.startsWith('--part='))

/** More starve each other on a slow host, until nodes suspect their peers and calls time out. */
const WAITING_AT_ONCE = 4
/** Clients of the full run never pause (test/support/full-run.ts), so fewer files fill two cores. */
const OTHERS_AT_ONCE = isFull ? 2 : 3

function testFiles() {
  return globSync('{test,bench}/**/*.test.js', { cwd: path.join(root, 'dist') })
    .map((file) => file.replaceAll(path.sep, '/'))
    .sort()
    .map((file) => ({ file: `dist/${file}`, ...placeOf(file) }))
    .filter((test) => (test.part === 'test-quick') !== isSlow && (isFull || !test.isFull))
    .filter(({ part }) => parts.length === 0 || parts.includes(part))
    .sort((a, b) => a.order - b.order)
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

/**
 * Each process optimises the same code again. With still more files in one, the other core would be idle at the end.
 * Slow files of the full run would together outlast the deadline of a file.
 */
const FILES_IN_A_PROCESS = isFull && isSlow ? 1 : 60

/**
 * Writes files that each import several test files of one topic, such as unit/node: a process for each costs more than
 * most of their tests. Titles must therefore be unique within a topic.
 */
function joined(files) {
  mkdirSync(path.join(root, 'dist/joined'), { recursive: true })
  const topics = Map.groupBy(files, (file) => file.split('/').slice(2, 4).join('-'))
  return [...topics].flatMap(([topic, some]) => {
    return Array.from({ length: Math.ceil(some.length / FILES_IN_A_PROCESS) }, (_, at) => {
      const file = `dist/joined/${topic}-${at + 1}.test.js`
      const code = `import { importSerially } from '../../test/support/runner/serial-tests.mjs'
await importSerially(${JSON.stringify(some.splice(0, FILES_IN_A_PROCESS))})`
      writeFileSync(path.join(root, file), code)
      return file
    })
  })
}

/** The arguments of each run of ava. */
function runs() {
  if (given.length > 0) return [given]
  const filesThat = (kind) => testFiles().flatMap(({ file, runs }) => (runs === kind ? file : []))
  // Given no files, ava would run all.
  const run = (files, ...flags) => (files.length === 0 ? [] : [[...flags, ...files]])
  const computing = [
    // Most of their time goes to scripted clusters, which gain from the simulator's flags.
    `--node-arguments=${YOUNG.join(' ')}`,
    // Synchronous tests report only when all of their process have ended, which ava would take for a hang.
    `--timeout=${process.env.TEST_DEADLINE_SECONDS}s`,
  ]
  return [
    ...run(joined(filesThat('shared')), ...computing),
    ...run(filesThat('waiting'), `--concurrency=${WAITING_AT_ONCE}`),
    ...run(filesThat('busy'), ...(isSlow ? [`--concurrency=${OTHERS_AT_ONCE}`] : computing)),
  ]
}

if (parts.some((name) => !TEST_PARTS.includes(name))) {
  console.error(`--part takes one of: ${TEST_PARTS.join(', ')}`)
  process.exit(2)
}
if (parts.length > 0 && testFiles().length === 0) {
  console.error(`There are no files in ${parts.join(', ')}. Further engines need FULL=1.`)
  process.exit(2)
}
if (isListing) {
  console.log(
    testFiles()
      .map(({ file }) => file)
      .join('\n'),
  )
  process.exit(0)
}

// Many times what the longest file takes, so that a loaded host does not reach it.
process.env.TEST_DEADLINE_SECONDS ??= String(60 * (isFull ? 60 : 20))
if (given.length === 0 && !isFull) process.env.TEST_WITHOUT_VARIANTS = '1'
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
// Hundreds of processes load the same modules.
if (given.length === 0) process.env.NODE_COMPILE_CACHE ??= path.join(scratch, 'code')
const results = runs().map((args) => ava(args, timesFile))
if (isSlow || isTimed) printTimes(timesFile)
rmSync(scratch, { recursive: true })
process.exitCode = rust && results.every(Boolean) ? 0 : 1
