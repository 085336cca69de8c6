/**
 * The cluster's secret: what nodes prove to each other, and what context tokens are signed with. A file of one key a line;
 * the first signs, all verify, so that a key is rotated without a moment in which nodes disagree: add the new key as the
 * second line everywhere, then move it to the first, then remove the old one.
 *
 * Where it comes from: the file named by the operator, else DATA/secret, else, when every address of the node is loopback,
 * a secret of this user made on first use (and copied to DATA/secret, so that the directory can be moved).
 */
import { isUtf8 } from 'node:buffer'
import { randomBytes } from 'node:crypto'
import { accessSync, chmodSync, constants, lstatSync, readFileSync, statSync } from 'node:fs'
import { homedir, tmpdir, userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import { limits } from '../common/limits.js'
import { createDurablyNow, discard } from './durable-file.js'
import { makeDirectory, whyNotMade } from './files.js'
import { decodeText, TextFileError, whyUnreadable } from './text-file.js'

const SHORTEST_KEY_BYTES = 16
/** Below this a key can be guessed by someone who recorded one handshake. */
const SHORT_KEY_BYTES = 24
const LONGEST_FILE_BYTES = 16 * 1024

export class SecretError extends Error {
  override name = 'SecretError'
}

export interface Secret {
  /** The file it was read from. */
  readonly path: string
  /** The lines of the file, 1 … limits.secrets of them. The first signs, all verify; network and API derive their own keys from them. A rotation replaces them. */
  keys: readonly string[]
  /** Sentences for the log: what is dangerous about this file, though it works. */
  readonly warnings: readonly string[]
  /** This process has made its key, so no running cluster has it. A new file is not enough: it may be a copy. */
  readonly isNew?: boolean
}

/** Reads a secret file. Throws SecretError, with one clear sentence, where it cannot be used. */
export function readSecret(path: string): Secret {
  const warnings = permissionWarnings(path)
  const keys = linesOf(textOf(path))
    .map((line) => line.trim())
    .filter((line) => line !== '')
  if (keys.length === 0) throw new SecretError(`the secret file ${path} holds no key`)
  if (keys.length > limits.secrets) {
    throw new SecretError(`the secret file ${path} holds ${keys.length} keys; the limit is ${limits.secrets}`)
  }
  const shortest = Math.min(...keys.map((key) => Buffer.byteLength(key)))
  if (shortest < SHORTEST_KEY_BYTES) {
    throw new SecretError(`a key in the secret file ${path} is shorter than ${SHORTEST_KEY_BYTES} bytes`)
  }
  if (shortest < SHORT_KEY_BYTES) {
    warnings.push(
      `a key in ${path} is short enough to be guessed; use ${SHORT_KEY_BYTES} random bytes or more`,
    )
  }
  return { path, keys, warnings }
}

/** A lone CR ends a line, but to the first release it was part of a key. A converted file that needs this begins with an empty line. */
function linesOf(text: string): string[] {
  const isConverted = /^\r?\n/.test(text) && text.includes('\ufffd')
  return text.split(isConverted ? '\n' : /[\r\n]+/)
}

function textOf(path: string): string {
  let bytes: Buffer
  try {
    bytes = readFileSync(path)
  } catch (error) {
    throw new SecretError(`the secret file ${path} ${whyUnreadable(error as NodeJS.ErrnoException)}`)
  }
  try {
    const text = decodeText(bytes)
    if (isUtf8(bytes) || isWrittenText(text)) return text
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    if (isWideText(bytes)) throw new SecretError(`the secret file ${path} ${error.message}`)
  }
  // The first release read any bytes as UTF-8, with U+FFFD for what is none. An editor would convert them to another key.
  throw new SecretError(
    `the secret file ${path} is not in UTF-8, but random bytes or in a code page. An editor would change its key. To keep the key, convert it and name the new file with --secret-file: ${conversionOf(path, bytes)}`,
  )
}

/** Latin, Greek, Cyrillic, Arabic, kana and other small scripts: a fifteenth of UTF-16. */
const ALPHABETS = /[\s\u0020-\u0fff\u3000-\u30ff]/g

/** Random bytes can begin with the mark of UTF-16 by chance. Read as that, they are spread over all scripts. */
function isWrittenText(text: string): boolean {
  const isEastAsian = /^[\s -~\u3000-\u30ff\u4e00-\u9fff\uff00-\uff5e]*$|^[\s -~\uac00-\ud7a3]*$/.test(text)
  return isEastAsian || text.replace(ALPHABETS, '').length < text.length / 2
}

/** ASCII in UTF-16 or UTF-32: at least every second byte is 0. */
function isWideText(bytes: Buffer): boolean {
  return bytes.filter((byte) => byte === 0).length > bytes.length / 4
}

function conversionOf(path: string, bytes: Buffer): string {
  const emptyLine = bytes.includes('\r') ? 'os.EOL + ' : ''
  const convert = `node -p "${emptyLine}fs.readFileSync(process.argv[1], 'utf8')"`
  if (process.platform === 'win32') return `${convert} "${path}" > "${path}.txt"`
  const quoted = `'${path.replaceAll("'", "'\\''")}'`
  return `(umask 077; ${convert} ${quoted} > ${quoted}.txt)`
}

function permissionWarnings(path: string): string[] {
  const found = statOf(path)
  if (found === undefined) throw new SecretError(`the secret file ${path} does not exist`)
  if (!found.isFile()) throw new SecretError(`the secret file ${path} is not a file`)
  if (found.size > LONGEST_FILE_BYTES) throw new SecretError(`the secret file ${path} is too large`)
  if (process.platform === 'win32') return []
  if ((found.mode & 0o022) !== 0) {
    throw new SecretError(`others may write to the secret file ${path}; run: chmod 600 ${path}`)
  }
  // A group may: that is how Kubernetes and service managers share a secret with the user of a node.
  return (found.mode & 0o004) === 0 ? [] : [`others may read the secret file ${path}; run: chmod 600 ${path}`]
}

function statOf(path: string) {
  try {
    return statSync(path)
  } catch (error) {
    const fault = error as NodeJS.ErrnoException
    if (fault.code === 'ENOENT' || fault.code === 'ENOTDIR') return undefined
    throw new SecretError(`the secret file ${path} ${whyUnreadable(fault)}`)
  }
}

export interface SecretPlace {
  /** The file named by the operator. */
  readonly file: string | undefined
  readonly dataDirectory: string
  /** Every address that this node listens on is loopback. */
  readonly loopbackOnly: boolean
}

/** The secret of a node that starts, made where there is none and that is safe. Throws SecretError. */
export function findSecret(place: SecretPlace, env: NodeJS.ProcessEnv = process.env): Secret {
  if (place.file !== undefined) return readSecret(place.file)
  const own = join(place.dataDirectory, 'secret')
  if (statOf(own) !== undefined) return readSecret(own)
  if (!place.loopbackOnly) {
    throw new SecretError(
      'a node that others reach over a network needs a secret: put the same line of random text into a file on each node and name it with --secret-file',
    )
  }
  const shared = userSecretPath(env)
  if (shared === undefined) return secretOfOneNode(own)
  const isNew = statOf(shared) === undefined
  const keys = readSecret(ensureSecret(shared)).keys
  createSecret(own, `${keys.join('\n')}\n`)
  return { ...readSecret(own), ...(isNew && { isNew }) }
}

/** A container's user may have no home, and nothing that it may write but the data. */
function secretOfOneNode(path: string): Secret {
  const { keys, warnings } = readSecret(ensureSecret(path))
  const alone = `this user cannot store a shared secret for the nodes of this machine: start others with --secret-file ${path}`
  return { path, keys, warnings: [...warnings, alone], isNew: true }
}

/** Makes a secret file with one fresh key unless there is one, and gives its path. */
export function ensureSecret(path: string): string {
  if (statOf(path) === undefined) createSecret(path, `${randomBytes(32).toString('base64url')}\n`)
  return path
}

/** Creates the file atomically, with mode 0600. If two processes race, the first wins. */
function createSecret(path: string, content: string): void {
  try {
    makeDirectory(dirname(path))
    createDurablyNow(path, content)
  } catch (error) {
    const fault = error as NodeJS.ErrnoException
    if (fault.code !== 'EEXIST')
      throw new SecretError(`the secret file ${path} cannot be made: ${whyNotMade(fault)}`)
  }
}

/**
 * Where this user's own secret lives: the configuration directory, or a private one under the temporary directory where that cannot be written. Undefined where
 * neither can be.
 */
export function userSecretPath(env: NodeJS.ProcessEnv = process.env): string | undefined {
  const configured = configurationDirectory(env)
  if (configured !== undefined && isWritableDirectory(configured)) return join(configured, 'secret')
  const fallback = join(tmpdir(), `rotunda-${userMark()}`)
  if (!canBeMade(fallback)) return undefined
  assertPrivateDirectory(fallback)
  return isWritableDirectory(fallback) ? join(fallback, 'secret') : undefined
}

function canBeMade(directory: string): boolean {
  try {
    makeDirectory(directory)
    return true
  } catch {
    return false
  }
}

/** The user's configuration directory, which may not exist yet; undefined if the user has no home. */
export function configurationDirectory(env: NodeJS.ProcessEnv): string | undefined {
  const base = process.platform === 'win32' ? env.APPDATA : env.XDG_CONFIG_HOME
  if (base) return join(base, 'rotunda')
  const home = env.HOME || known(homedir)
  return home === undefined ? undefined : join(home, '.config', 'rotunda')
}

/** The user's name; the number where the system knows none, as for the user of a container that is only a number. */
function userMark(): string {
  return known(() => userInfo().username) ?? String(process.getuid?.())
}

/** Returns undefined if the look-up throws, as it does for a user without a passwd entry. */
function known(ask: () => string): string | undefined {
  try {
    return ask()
  } catch {
    return undefined
  }
}

/** Also true for a read-only directory that has a readable secret. */
function isWritableDirectory(path: string): boolean {
  const probe = join(path, `.probe-${process.pid}-${randomBytes(4).toString('hex')}`)
  try {
    makeDirectory(path)
    createDurablyNow(probe, '')
    return true
  } catch {
    return isReadable(join(path, 'secret'))
  } finally {
    discard(probe)
  }
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK)
    return true
  } catch {
    return false
  }
}

/** The temporary directory belongs to everybody: a directory or link planted there by someone else must not be trusted. */
function assertPrivateDirectory(path: string): void {
  const found = lstatSync(path)
  if (!found.isDirectory()) throw new SecretError(`${path} is not a directory; remove it`)
  if (process.platform === 'win32') return
  if (found.uid !== process.getuid?.())
    throw new SecretError(`${path} belongs to another user; use --secret-file`)
  if ((found.mode & 0o777) !== 0o700) chmodSync(path, 0o700)
}
