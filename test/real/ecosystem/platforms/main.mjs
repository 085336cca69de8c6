/**
 * Tries the package on platforms that a Linux x64 host can emulate. It builds their binaries, packs one tarball for
 * all of them as a release does, and lets each platform's own Node install it and take the tour. It also follows the
 * deployment page, on systemd, in containers and on Kubernetes.
 *
 *   npm run part -- platforms [windows musl arm systemd containers kubernetes]
 *
 * Exit code: 1 if a platform has failed, else 77 if one was not run, else 0.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, cpSync, openSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { npmScript } from '../../../../native/packaging/npm.mjs'
import { pack } from '../../../../native/packaging/pack.mjs'
import { prebuildPath } from '../../../../native/packaging/stage.mjs'
import { ROOT, say } from '../../../../native/prepare/run.mjs'
import { arm } from './arm.mjs'
import { containers } from './deployment/containers.mjs'
import { kubernetes } from './deployment/kubernetes/steps.mjs'
import { systemd } from './deployment/systemd.mjs'
import { musl } from './musl.mjs'
import { NotRun, WORK } from './tools.mjs'
import { windows } from './windows.mjs'

/**
 * Each function prepares its platform, and returns its `runtime`, the paths of its two `binaries`, and a script that
 * runs its `node`. `pathThere` translates a path of the host, where that is needed. A deployment returns only a `check` of
 * the tarball, which rejects if it fails.
 */
const PLATFORMS = { windows, musl, arm, systemd, containers, kubernetes }

/** Not native/, where `npm run pack` would find these unoptimised binaries and ship them. */
const PREBUILT = path.join(WORK, 'prebuilt')
const TOUR = path.join(ROOT, 'native', 'packaging', 'tour.mjs')
/** Ends a tour that hangs. */
const TOUR_LIMIT_MS = 60 * 60_000

async function prepare(name) {
  if (process.platform !== 'linux' || process.arch !== 'x64') throw new NotRun('it needs Linux on x64')
  const platform = await PLATFORMS[name]()
  for (const [binding, file] of Object.entries(platform.binaries ?? {}))
    cpSync(file, path.join(PREBUILT, binding, 'prebuilds', prebuildPath(binding, platform.runtime)))
  return platform
}

/** The tour writes to a file, because Node under Wine cannot use a pipe of the host. */
function passesTour(name, { node, pathThere = (file) => file }, tarball) {
  const log = path.join(WORK, `${name}.log`)
  say(`\nTaking the tour on ${name}; ${path.relative(ROOT, log)} shows how far it is …`)
  const file = openSync(log, 'w')
  const { status, error } = spawnSync(node, [pathThere(TOUR), pathThere(tarball)], {
    env: { ...process.env, npm_execpath: npmScript() },
    stdio: ['ignore', file, file],
    timeout: TOUR_LIMIT_MS,
  })
  closeSync(file)
  const text = readFileSync(log, 'utf8')
  say(text + (error?.message ?? ''))
  // An emulator may exit with 0 although it has run nothing.
  return status === 0 && text.includes('The tour has passed.')
}

async function verdictOf(name, platform, tarball) {
  if (platform.check === undefined)
    return `${passesTour(name, platform, tarball) ? 'passed' : 'FAILED'}: ${name}`
  try {
    await platform.check(tarball)
    return `passed: ${name}`
  } catch (error) {
    if (error instanceof NotRun) return `not run: ${name}, as ${error.message}`
    say(error.stack)
    return `FAILED: ${name}`
  }
}

const asked = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PLATFORMS)
const unknown = asked.find((name) => !Object.hasOwn(PLATFORMS, name))
if (unknown !== undefined) {
  process.stderr.write(`There is no platform ${unknown}. Choose from ${Object.keys(PLATFORMS).join(', ')}.\n`)
  process.exit(2)
}

const out = path.join(WORK, 'package')
for (const folder of [PREBUILT, out]) rmSync(folder, { recursive: true, force: true })

const prepared = new Map()
const verdicts = []
for (const name of asked) {
  try {
    prepared.set(name, await prepare(name))
  } catch (error) {
    if (!(error instanceof NotRun)) say(error.stack)
    verdicts.push(
      error instanceof NotRun ? `not run: ${name}, as ${error.message}` : `FAILED: ${name}, in its build`,
    )
  }
}

const tarball = prepared.size > 0 ? await pack(out, { prebuilt: PREBUILT }) : undefined
for (const [name, platform] of prepared) verdicts.push(await verdictOf(name, platform, tarball))

say(`\n${verdicts.join('\n')}`)
if (verdicts.some((verdict) => verdict.startsWith('FAILED'))) process.exitCode = 1
else if (verdicts.some((verdict) => verdict.startsWith('not run'))) process.exitCode = 77
