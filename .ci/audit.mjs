/**
 * Audits the dependencies that we ship, one check a run:
 *
 *   node .ci/audit.mjs packages     npm packages, against the registry's advisories
 *   node .ci/audit.mjs crates       licences and sources of Rust crates (deny.toml); duplicate versions are a warning
 *   node .ci/audit.mjs advisories   vulnerable or unmaintained Rust crates
 *
 * Exit code 77 means that the check could not run here.
 */
import path from 'node:path'
import { npmScript } from '../native/packaging/npm.mjs'
import { ROOT, run, say } from '../native/prepare/run.mjs'

const NOT_RUN = 77

const QUESTIONS = { packages, crates, advisories }

/** npm exits with 1 both for a vulnerability and for a registry without advisories. Only its report tells which. */
const REPORT = /^(found 0|\d+( \w+ severity)?) vulnerabilit(y|ies)/m

async function packages() {
  const { code, out } = await heard(process.execPath, [
    npmScript(),
    'audit',
    '--omit=dev',
    '--package-lock-only',
    '--fetch-retry-mintimeout=1000',
    '--fetch-retry-maxtimeout=5000',
  ])
  if (!REPORT.test(out)) return notRun('the registry of this machine does not answer npm audit', out)
  say(out.trim())
  return code
}

async function crates() {
  const program = await cargoDeny()
  if (program === undefined) return withoutCargoDeny()
  const { code } = await run(program, ['--locked', 'check', 'licenses', 'sources', 'bans'])
  return code
}

async function advisories() {
  const program = await cargoDeny()
  if (program === undefined) return withoutCargoDeny()
  const { code: unreachable, out } = await heard(program, ['--locked', 'fetch', 'db'])
  if (unreachable !== 0)
    return notRun('the database of flaws in Rust crates cannot be reached from here', out)
  const { code } = await run(program, ['--locked', 'check', '--disable-fetch', 'advisories'])
  return code
}

/** Uses an installed cargo-deny, or else conda-forge's, because compiling it takes minutes. */
async function cargoDeny() {
  const folder = path.join(ROOT, 'target', 'cargo-deny')
  const fetched = path.join(folder, 'bin', 'cargo-deny')
  for (const program of ['cargo-deny', fetched])
    if ((await heard(program, ['--version'])).code === 0) return program
  const { code } = await heard('micromamba', [
    'create',
    '-y',
    '-p',
    folder,
    '-c',
    'conda-forge',
    'cargo-deny',
  ])
  return code === 0 ? fetched : undefined
}

function withoutCargoDeny() {
  return notRun('cargo-deny is not installed (cargo install cargo-deny --locked)')
}

function notRun(why, details = '') {
  if (details !== '') say(details.trim())
  say(`not run: ${why}`)
  return NOT_RUN
}

async function heard(program, args) {
  let out = ''
  const onText = (text) => {
    out += text
  }
  const { code } = await run(program, args, { onText })
  return { code, out }
}

const question = QUESTIONS[process.argv[2]]
if (question === undefined) {
  say(`Say which: node .ci/audit.mjs ${Object.keys(QUESTIONS).join('|')}`)
  process.exitCode = 2
} else process.exitCode = await question()
