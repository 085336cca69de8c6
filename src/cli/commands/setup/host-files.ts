/**
 * The files of a host that `init` or `join` sets up. config.json comes last. Until then a repeated command goes on with
 * the files that it finds. Only a host that joins its cluster again has any of them overwritten.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync, chownSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { hasData, prepareDataDirectory } from '../../../assembly/data-directory.js'
import {
  type FirstStart,
  firstStartPath,
  readFirstStart,
  writeFirstStart,
} from '../../../assembly/first-start.js'
import { rotationPath } from '../../../assembly/rotation-file.js'
import { UsageError } from '../../../config/errors.js'
import type { SettingKey } from '../../../config/settings.js'
import { checkAuditLog } from '../../../io/audit-log.js'
import { createDurablyNow, writeDurablyNow } from '../../../io/durable-file.js'
import { makeDirectory } from '../../../io/files.js'
import { jsonOrUndefined } from '../../../io/plain-json.js'
import { hashOf } from '../../../server/access.js'
import { newToken } from '../../new-token.js'
import { printError, printLine, shellWord } from '../../terminal.js'
import type { FileSettings, HostSettings } from './host-settings.js'
import { installUnit, serviceUser, usesSystemd } from './systemd.js'
import { refuseClosedPaths } from './unit-access.js'

/** With systemd, the files stay root's, and the node reads them through its group. */
const MODES = {
  secret: 0o640,
  'ca.key': 0o640,
  'ca.pem': 0o644,
  'status.token': 0o640,
  'admin.token': 0o600,
  'config.json': 0o640,
} as const

/** join.key marks a join that has not ended. */
export type FileName = keyof typeof MODES | 'join.key'

export class HostFiles {
  readonly #host: HostSettings
  #knownUser: ReturnType<typeof serviceUser> | undefined

  constructor(host: HostSettings) {
    this.#host = host
  }

  /** The unit's user, which the first use creates. Undefined without systemd. */
  get #user() {
    this.#knownUser ??= usesSystemd(this.#host) ? serviceUser(this.#host) : undefined
    return this.#knownUser
  }

  path(name: FileName): string {
    return join(this.#host.directory, name)
  }

  has(name: FileName): boolean {
    return existsSync(this.path(name))
  }

  read(name: FileName): string {
    return readFileSync(this.path(name), 'utf8')
  }

  get settings(): FileSettings {
    return Object(jsonOrUndefined(this.read('config.json')))
  }

  /** True if an earlier run with these settings wrote config.json. Throws UsageError for any other. */
  get isSetUp(): boolean {
    if (!this.has('config.json')) return false
    const found = this.settings
    const isSame = ([key, value]: [SettingKey, unknown]) =>
      key === 'join' || key === 'url' || JSON.stringify(found[key]) === JSON.stringify(value)
    if ((Object.entries(this.#host.file) as [SettingKey, unknown][]).every(isSame)) return true
    throw new UsageError(
      `${this.path('config.json')} exists, with other settings: edit that file, or choose another --dir; nothing was changed`,
    )
  }

  /** Throws UsageError if one of these exists. It belongs to another cluster then. */
  refuseForeign(...names: FileName[]): void {
    const found = names.find((name) => this.has(name))
    if (found !== undefined) throw this.#foreign(found)
  }

  /** Makes the user and the directories. It comes before an invitation is used up. Throws if the node could not use them. */
  async prepare(): Promise<void> {
    const { directory, node } = this.#host
    const mode = this.#user === undefined ? 0o700 : 0o755
    // The operator's umask must not lock the node's user out.
    process.umask(0o022)
    for (const path of [directory, dirname(node.dataDirectory)]) makeDirectory(path, mode)
    for (const warning of prepareDataDirectory(node.dataDirectory)) printError(`warning: ${warning}`)
    const user = this.#user
    if (node.auditLog !== undefined && !existsSync(dirname(node.auditLog))) {
      makeDirectory(dirname(node.auditLog), mode)
      if (user !== undefined) chownSync(dirname(node.auditLog), user.uid, user.gid)
    }
    if (user !== undefined) refuseClosedPaths(this.#host, user)
    else if (node.auditLog !== undefined) await checkAuditLog(node.auditLog)
  }

  /** The file's text. `make` gives it if the file does not exist. */
  keep(name: FileName, make: () => string): string {
    if (!this.has(name)) createDurablyNow(this.path(name), make())
    return this.read(name)
  }

  /** Throws UsageError if the file exists with another text. */
  create(name: FileName, text: string): void {
    if (this.keep(name, () => text) !== text) throw this.#foreign(name)
  }

  /** Gives a host that joins again the cluster's present files, and new tokens. Its earlier ones may have ended. */
  renew(texts: Partial<Record<FileName, string>>, first: Omit<FirstStart, 'tokens'>): void {
    // A rotation that the host has left halfway would take the place of these keys.
    rmSync(rotationPath(this.#host.node.dataDirectory), { force: true })
    const all = { ...texts, 'status.token': `${newToken()}\n`, 'admin.token': `${newToken()}\n` }
    for (const [name, text] of Object.entries(all)) writeDurablyNow(this.path(name as FileName), text)
    this.orderFirstStart(first)
  }

  /** Makes the host's tokens, the orders for its first start, and config.json. */
  commit(file: FileSettings, first: Omit<FirstStart, 'tokens'>): void {
    this.orderFirstStart(first)
    this.create('config.json', configText(file))
  }

  /** What `join` has ordered, until the node has joined. */
  get pendingJoin(): FirstStart | undefined {
    const first = readFirstStart(this.#host.node)
    return first?.founds ? undefined : first
  }

  orderFirstStart(first: Omit<FirstStart, 'tokens'>): void {
    const hash = (name: FileName) => hashOf(this.keep(name, () => `${newToken()}\n`).trim())
    const tokens = { status: hash('status.token'), admin: hash('admin.token') }
    const { dataDirectory } = this.#host.node
    writeFirstStart(this.#host.node, { ...first, tokens })
    if (this.#user === undefined) return
    const { uid, gid } = this.#user
    for (const path of [dataDirectory, firstStartPath(dataDirectory)]) chownSync(path, uid, gid)
  }

  /** Hands the files to the node's user, and prints the next steps. It may be repeated. */
  async finish(did: string, then: string): Promise<void> {
    const config = shellWord(this.path('config.json'))
    let steps = [`rotunda start --config ${config}`, `export ROTUNDA_CONFIG=${config}`]
    if (this.#user !== undefined) {
      const { gid } = this.#user
      for (const [name, mode] of Object.entries(MODES) as [FileName, number][]) {
        if (!this.has(name)) continue
        chownSync(this.path(name), -1, gid)
        chmodSync(this.path(name), mode)
      }
      steps = installUnit(
        this.#host,
        this.pendingJoin !== undefined && hasData(this.#host.node.dataDirectory),
      )
    }
    await printLine(
      `${did} Its files are in ${this.#host.directory}.\n\nStart the node:\n  ${steps[0]}\nPoint a shell's commands at it:\n  ${steps[1]}\n${then}`,
    )
  }

  #foreign(name: FileName): UsageError {
    const { dataDirectory } = this.#host.node
    const also = hasData(dataDirectory) ? ` and ${dataDirectory}` : ''
    return new UsageError(
      `${this.path(name)} exists, and may belong to another cluster: move that directory${also} aside, or choose another --dir`,
    )
  }
}

export function configText(file: FileSettings): string {
  return `${JSON.stringify(file, null, 2)}\n`
}

/** 256 random bits. */
export function randomText(): string {
  return randomBytes(32).toString('base64url')
}
