/**
 * An empty project in a temporary folder, into which a tarball is installed with no compiler on the PATH. Like the
 * tour, it imports no package, so that any Node can run it from a bare checkout.
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { run, say } from '../prepare/run.mjs'
import { npmScript } from './npm.mjs'

/** npm's warning about the local npm configuration. */
const OWN_CONFIGURATION = /Unknown (user|env|project|builtin|global) config/

export class UserProject {
  scratch = mkdtempSync(path.join(os.tmpdir(), 'rotunda-tarball-'))
  folder = path.join(this.scratch, 'a user')
  installed = path.join(this.folder, 'node_modules', 'rotunda')
  command = path.join(this.installed, 'native', 'rotunda.cjs')
  env = userEnvironment(this.scratch)

  /** Runs Node in the project, and returns its exit code and output. */
  async node(args) {
    let out = ''
    const onText = (text) => {
      out += text
    }
    const { code } = await run(process.execPath, args, { cwd: this.folder, env: this.env, onText })
    return { code, out }
  }

  /**
   * Installs the tarball, then runs the checks, and returns true if all pass. A check is a name and a function, which
   * fails by throwing or by returning a complaint.
   */
  async check(tarball, checks) {
    if (!(await passes('it installs with no compiler and without a warning', () => this.#install(tarball))))
      return false
    const results = []
    for (const [name, body] of checks) results.push(await passes(name, () => body(this)))
    return results.every(Boolean)
  }

  remove() {
    // Windows keeps a file locked for a moment after its process has exited.
    rmSync(this.scratch, { recursive: true, force: true, maxRetries: 10 })
  }

  async #install(tarball) {
    mkdirSync(this.folder)
    const manifest = '{ "name": "a-user", "version": "1.0.0", "private": true }\n'
    writeFileSync(path.join(this.folder, 'package.json'), manifest)
    const { code, out } = await this.node([
      npmScript(),
      'install',
      '--no-audit',
      '--no-update-notifier',
      tarball,
    ])
    if (code !== 0) return `exit code ${code}: ${out}`
    const warnings = out.split('\n').filter((line) => /\bwarn\b/i.test(line) && !OWN_CONFIGURATION.test(line))
    return warnings.length > 0 ? `npm warned:\n${warnings.join('\n')}` : undefined
  }
}

async function passes(name, body) {
  const complaint = await body().catch((error) => error.stack)
  say(complaint === undefined ? `ok      ${name}` : `FAILED  ${name}\n${complaint}`)
  return complaint === undefined
}

/** This environment (proxies, certificates, registry) with the bare PATH, and without what `npm run` has added. */
function userEnvironment(scratch) {
  const added =
    /^(npm_(?!config_(registry|cafile|proxy|https_proxy|cache)$)|path$|rocksdb_prebuild$|rotunda_)/i
  const kept = Object.entries(process.env).filter(([name]) => !added.test(name))
  return { ...Object.fromEntries(kept), PATH: barePath(scratch) }
}

/** A PATH with Node and a shell and nothing that compiles. */
function barePath(scratch) {
  if (process.platform === 'win32')
    return `${path.dirname(process.execPath)};${process.env.SystemRoot}\\System32`
  const bin = path.join(scratch, 'bin')
  mkdirSync(bin)
  symlinkSync(process.execPath, path.join(bin, 'node'))
  symlinkSync('/bin/sh', path.join(bin, 'sh'))
  return bin
}
