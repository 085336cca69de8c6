/**
 * Finds out whether a running node could start again. It keeps what it read at its start, so a broken file would
 * otherwise show only when the node is already down. The files are checked when somebody asks for the node's status:
 * an operator edits one and runs `ok-to-stop` in the next second.
 */
import { constants } from 'node:fs'
import { access, readFile, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { clearTimeout, setTimeout } from '../common/real-timers.js'
import type { NodeConfig } from '../config/node-config.js'
import { checkCertificate } from '../io/certificate.js'
import { readSecret, type Secret } from '../io/secret.js'
import type { NextStart } from '../node/1-base/options.js'
import { mysqlServer } from './storage.js'

/** Where a node's settings came from, if they can change. */
export interface SettingsFile {
  readonly path: string
  /** The configuration that a start with the same flags and environment would have now. Throws if it has none. */
  read(): NodeConfig
}

/** A status waits this long for the files. On a hung disk it then tells the last result, and that the check is late. */
const WAIT_MS = 1_000
/** Unchanged files are checked again after this long, since a certificate also expires. */
const VALID_MS = 30_000
/** Larger files are refused by their readers. */
const MAX_FILE_BYTES = 4 * 1024 * 1024

export class NextStartCheck implements NextStart {
  isLate = false
  readonly #running: NodeConfig
  readonly #secret: Secret
  readonly #file: SettingsFile | undefined
  /** As the file gave it last. */
  #next: NodeConfig
  #fault: string | undefined
  #checked = { versions: '', atMs: Number.NEGATIVE_INFINITY }
  /** Set while a check runs. Resolves when it ends, or is late. */
  #checking: Promise<void> | undefined

  constructor(running: NodeConfig, secret: Secret, file?: SettingsFile) {
    this.#running = running
    this.#next = running
    this.#secret = secret
    this.#file = file
  }

  /** Begins a check if the result is old, for callers that cannot wait. */
  get fault(): string | undefined {
    if (this.#isOld) this.check(() => {})
    return this.#fault
  }

  check(done: () => void): void {
    this.#checking ??= new Promise((resolve) => {
      const late = setTimeout(() => {
        this.isLate = true
        resolve()
      }, WAIT_MS).unref()
      void this.#checkIfChanged().finally(() => {
        clearTimeout(late)
        this.isLate = false
        this.#checking = undefined
        resolve()
      })
    })
    void this.#checking.then(done)
  }

  get #isOld(): boolean {
    return performance.now() - this.#checked.atMs > VALID_MS
  }

  async #checkIfChanged(): Promise<void> {
    const { tls, mysql, auditLog } = this.#next
    const paths = [this.#file?.path, secretPath(this.#next), mysql?.passwordFile, mysql?.ca, auditLog]
    const all = [...paths, tls?.certificate, tls?.key, tls?.clientAuthorities].filter(
      (path) => path !== undefined,
    )
    const versions = [...(await Promise.all(all.map(versionOf))), ...this.#secret.keys].join()
    if (versions === this.#checked.versions && !this.#isOld) return
    this.#fault = await this.#rehearse().then(
      () => undefined,
      (error: Error) => error.message,
    )
    this.#checked = { versions, atMs: performance.now() }
  }

  /** Reads what a start reads, and changes nothing. Throws where a start would. */
  async #rehearse(): Promise<void> {
    if (this.#file !== undefined && (await canReadAgain(this.#file.path))) this.#next = this.#file.read()
    const { tls, mysql, auditLog, dataDirectory } = this.#next
    for (const key of ['name', 'engine'] as const) {
      const [now, next] = [this.#running[key], this.#next[key]]
      if (dataDirectory === this.#running.dataDirectory && this.#running.engine !== 'memory' && now !== next)
        throw new Error(`its settings give the ${key} ${next}, but its data directory belongs to ${now}`)
    }
    if (tls !== undefined) await checkCertificate(tls)
    await this.#checkSecret()
    if (mysql !== undefined && (await canReadAgain(mysql.passwordFile)) && (await canReadAgain(mysql.ca)))
      mysqlServer(mysql)
    if (auditLog !== undefined && !(await canWrite(auditLog)))
      throw new Error(`the audit log ${auditLog} cannot be written`)
  }

  async #checkSecret(): Promise<void> {
    const { secretFile, loopbackOnly } = this.#next
    const path = secretPath(this.#next)
    // A start would copy the user's secret there.
    if (secretFile === undefined && loopbackOnly && (await versionOf(path)) === 'ENOENT') return
    // Each step of a rotation keeps a key.
    if ((await canReadAgain(path)) && !readSecret(path).keys.some((key) => this.#secret.keys.includes(key)))
      throw new Error(`the secret file ${path} has none of the keys that the cluster uses`)
  }
}

function secretPath({ secretFile, dataDirectory }: NodeConfig): string {
  return secretFile ?? join(dataDirectory, 'secret')
}

/** Changes with the file's contents, owner or mode. */
function versionOf(path: string): Promise<string | undefined> {
  return stat(path).then(
    ({ ino, size, ctimeMs }) => `${ino} ${size} ${ctimeMs}`,
    ({ code }: NodeJS.ErrnoException) => code,
  )
}

/**
 * False for a pipe or a descriptor, which the next start gets anew. The readers of a start block the process, so a
 * file is first read in the background: a hung disk then holds up only the check.
 */
async function canReadAgain(path: string | undefined): Promise<boolean> {
  if (path === undefined) return true
  if (/^\/(dev\/(fd\/|stdin$)|proc\/)/.test(path)) return false
  const found = await stat(path).catch(() => undefined)
  if (found?.isFile() && found.size <= MAX_FILE_BYTES) await readFile(path).catch(() => {})
  return found === undefined || found.isFile() || found.isDirectory()
}

async function canWrite(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => undefined)
  if (found?.isDirectory()) return false
  return access(found === undefined ? dirname(path) : path, constants.W_OK).then(
    () => true,
    () => false,
  )
}
