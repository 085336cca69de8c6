/** Fetches the tools that stand in for other platforms, and keeps them in target/platforms. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { npmScript } from '../../../../native/packaging/npm.mjs'
import { ROOT, readIfThere, run, say } from '../../../../native/prepare/run.mjs'

export const WORK = path.join(ROOT, 'target', 'platforms')

/** The major version of each platform's Node. */
export const NODE_VERSION = '26'

/** This host lacks the means for a platform. That says nothing about Rotunda. */
export class NotRun extends Error {}

/** Runs a program and returns its output. Throws with the end of the output if it fails. */
export async function output(program, args, options = {}) {
  let text = ''
  const onText = (more) => {
    text += more
  }
  const { code, missing } = await run(program, args, { ...options, onText })
  if (missing) throw new NotRun(`${program} is not installed`)
  if (code !== 0) throw new Error(`${program} ${args.join(' ')} failed:\n${text.slice(-3_000)}`)
  return text.trim()
}

export function succeeds(program, args, options) {
  return output(program, args, options).then(
    () => true,
    () => false,
  )
}

/** Like `output`, for a step that installs a tool: if it fails, the platform is not run. */
export function provide(what, program, args, options) {
  return output(program, args, options).catch((cause) => {
    if (!(cause instanceof NotRun)) say(cause.message)
    throw new NotRun(`${what} cannot be installed here with ${path.basename(program)}`)
  })
}

/** Returns the folder `name`. `fill` fills it first, unless it was filled for the same `version` before. */
export async function cached(name, version, fill) {
  const folder = path.join(WORK, name)
  const stamp = `${folder}.version`
  if (existsSync(folder) && readIfThere(stamp) === version) return folder
  say(`Preparing ${name} (${version}) …`)
  for (const old of [stamp, folder]) rmSync(old, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  await fill(folder)
  // Written last, so that an interrupted step is repeated.
  writeFileSync(stamp, version)
  return folder
}

/** Installs those of the Debian packages that are missing, which needs root. */
export async function debianPackages(...names) {
  const missing = []
  for (const name of names) {
    const status = await output('dpkg-query', ['--status', name]).catch(() => '')
    if (!status.includes('Status: install ok installed')) missing.push(name)
  }
  if (missing.length === 0) return
  if (process.getuid() !== 0) throw new NotRun(`it needs the Debian packages ${missing.join(' ')}`)
  say(`Installing ${missing.join(' ')} …`)
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }
  const install = ['install', '--yes', '--no-install-recommends', ...missing]
  for (const args of [['update'], install]) await provide(missing.join(' '), 'apt-get', args, { env })
}

/** The unpacked files of an npm package. `npm install` would refuse one that is for another platform. */
export function npmPackage(name, version) {
  return cached(name, version, async (cwd) => {
    await provide(name, process.execPath, [npmScript(), 'pack', '--silent', `${name}@${version}`], { cwd })
    const [tarball] = readdirSync(cwd)
    await output('tar', ['--extract', '--strip-components=1', '--file', tarball], { cwd })
    rmSync(path.join(cwd, tarball))
  })
}

/** Writes an executable shell script, and returns its path. */
export function shellScript(file, lines) {
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(file, ['#!/bin/sh', 'set -e', ...lines, ''].join('\n'), { mode: 0o755 })
  return file
}

/** One word for a shell. */
export function quoted(word) {
  return `'${word.replaceAll("'", `'\\''`)}'`
}
