/**
 * Runs one check or tool, with its own arguments. Without a name it lists them.
 *
 *   npm run part -- chaos --seconds 60
 *
 * Those that .ci/run has go by the same names there, where it also installs their tools and chooses their sizes.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const GENERATED = 'dist/test/generated'
const REAL = 'dist/test/real'
const ECOSYSTEM = `${REAL}/ecosystem`
const SPEC = '--test-reporter=spec'
const EXAMPLES = ['python', 'cart', 'board', 'app'].map((name) => `${ECOSYSTEM}/examples/${name}.js`)

/** Builds what is out of date, and then runs Node with these arguments. */
const built = (does, ...args) => ({ does, args, isBuilt: true })
/** For a script that builds by itself, or takes a tarball. */
const plain = (does, ...args) => ({ does, args, isBuilt: false })

const PARTS = {
  accidents: built("plays pairs of accidents of one node's directory", `${GENERATED}/accidents/main.js`),
  liveness: built('makes calls beside sick members', `${GENERATED}/liveness/main.js`),
  verdicts: built(
    'compares the doctor, ok-to-stop and probes with the calls that work',
    `${GENERATED}/verdicts/main.js`,
  ),
  sequences: built('sends random sequences of valid requests', `${GENERATED}/sequences/main.js`),
  'client-model': built(
    'compares random calls of the client with a model',
    `${GENERATED}/client-model/main.js`,
  ),
  fuzz: built('feeds malformed input to the decoders', `${GENERATED}/fuzz/main.js`),
  mutants: built('plants random bugs, and lists those that no test catches', `${GENERATED}/mutants/main.js`),
  chaos: built('kills, pauses and cuts off real nodes under load', `${REAL}/chaos/main.js`),
  linearizability: built(
    'checks histories of atomic keys under such faults',
    `${REAL}/linearizability/main.js`,
  ),
  backup: built('backs up and restores a million keys, and compares the copies', `${REAL}/backup/main.js`),
  life: built(
    'sets up, upgrades and restores production clusters by the manual',
    `${REAL}/production/main.js`,
  ),
  releases: built('builds the releases that upgrade tests run', `${REAL}/releases/main.js`),
  compatibility: built(
    "runs the previous release's tests on this build",
    `${REAL}/releases/compatibility/main.js`,
  ),
  archive: built(
    'records what this release stores, for later builds to open',
    `${REAL}/releases/stored/make.js`,
  ),
  samples: built("runs the manual's samples", SPEC, `${ECOSYSTEM}/samples/main.js`),
  examples: built('starts each example, and uses it', '--test', SPEC, '--test-concurrency=1', ...EXAMPLES),
  stores: built(
    'uses the stores through Keyv, sessions, rate limits and unstorage, and the hook in React',
    'test/real/ecosystem/adapters/main.mjs',
  ),
  runtimes: built("runs the client's tests on Bun and Deno", 'test/real/ecosystem/runtimes/main.mjs'),
  openapi: built(
    'generates clients from the OpenAPI document, and uses them',
    SPEC,
    `${ECOSYSTEM}/examples/generated-client.js`,
  ),
  hosts: built(
    'uses the tarball with test runners, bundlers and package managers',
    '--test',
    SPEC,
    `${ECOSYSTEM}/hosts/tools.js`,
  ),
  frameworks: plain(
    'uses the tarballs in Next.js, better-auth, Nitro and Nest',
    'test/real/ecosystem/frameworks/main.mjs',
  ),
  platforms: plain(
    'uses the tarball on Windows, musl, ARM, systemd and Kubernetes',
    'test/real/ecosystem/platforms/main.mjs',
  ),
  start: plain('runs npm start, and takes the steps of the tutorial', 'native/packaging/try-commands.mjs'),
  tarball: plain('installs the tarball of rotunda, and uses it', 'native/packaging/check-tarball.mjs'),
  'client-package': plain(
    'installs the tarball of rotunda-client, and uses it',
    'native/packaging/check-client.mjs',
  ),
  publish: plain('publishes both tarballs to a mock registry', 'native/packaging/check-publish.mjs'),
  prebuild: plain("makes this platform's binaries for a release", 'native/packaging/prebuild.mjs'),
}

const [name = '--help', ...given] = process.argv.slice(2)
if (!Object.hasOwn(PARTS, name)) {
  const rows = Object.entries(PARTS).map(([part, { does }]) => `  ${part.padEnd(17)}${does}`)
  const usage = `Usage: npm run part -- NAME [ARGUMENT…]\n\n${rows.join('\n')}`
  if (name === '--help') console.log(usage)
  else console.error(`There is no part ${name}.\n${usage}`)
  process.exit(name === '--help' ? 0 : 2)
}

function node(...args) {
  return spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1
}

process.chdir(fileURLToPath(new URL('../../..', import.meta.url)))
const { args, isBuilt } = PARTS[name]
if (isBuilt && node('native/prepare.mjs', '--compile') !== 0) process.exit(1)
if (process.platform === 'win32') process.exit(node(...args, ...given))
// The part takes this process's place, so that signals reach it.
process.execve(process.execPath, [process.execPath, ...args, ...given], process.env)
