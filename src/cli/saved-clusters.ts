/**
 * The user's named clusters, in `clusters.json` in the configuration directory. The file holds paths of secrets, never
 * the secrets. What came in a connection string is kept in files of the folder `clusters` beside it.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { UsageError } from '../config/errors.js'
import { writeDurablyNow } from '../io/durable-file.js'
import { makeDirectory } from '../io/files.js'
import { configurationDirectory } from '../io/secret.js'
import { readTextFile, TextFileError } from '../io/text-file.js'

/** Stored as the flags of the same names take them. */
export const SAVED_SETTINGS = ['url', 'ca', 'cert', 'key', 'tokenFile'] as const

export type SavedCluster = { readonly url: string } & {
  readonly [Key in (typeof SAVED_SETTINGS)[number]]?: string
}

export interface Clusters {
  /** The default cluster. Null means the default of --url. */
  readonly inUse: string | null
  readonly clusters: Readonly<Record<string, SavedCluster>>
}

const MAX_FILE_BYTES = 1024 * 1024
const NONE: Clusters = { inUse: null, clusters: {} }

/** Undefined if the user has no configuration directory. */
export function clustersPath(env: NodeJS.ProcessEnv = process.env): string | undefined {
  const directory = configurationDirectory(env)
  return directory === undefined ? undefined : join(directory, 'clusters.json')
}

/** Throws UsageError for a damaged file. Ignoring it would send commands to the wrong cluster. */
export function load(path = clustersPath(), readBytes?: (path: string) => Uint8Array): Clusters {
  if (path === undefined) return NONE
  let text: string
  try {
    text = readTextFile(path, MAX_FILE_BYTES, readBytes)
  } catch (error) {
    if (!(error instanceof TextFileError)) throw error
    const { code } = (error.cause as NodeJS.ErrnoException) ?? {}
    if (code === 'ENOENT' || code === 'ENOTDIR') return NONE
    throw new UsageError(`the file of saved clusters, ${path}, ${error.message}`, { cause: error.cause })
  }
  const found = parsed(text)
  if (found !== undefined) return found
  throw new UsageError(
    `the file of saved clusters, ${path}, is damaged: remove it, and add them again with "rotunda cluster add"`,
  )
}

function parsed(text: string): Clusters | undefined {
  try {
    const { inUse, clusters } = JSON.parse(text) as Clusters
    const isWhole =
      (inUse === null || Object.hasOwn(clusters, inUse)) &&
      Object.values(clusters).every(
        (each) =>
          typeof each.url === 'string' &&
          SAVED_SETTINGS.every((key) => each[key] === undefined || typeof each[key] === 'string'),
      )
    return isWhole ? { inUse, clusters } : undefined
  } catch {
    return undefined
  }
}

/** Writes atomically, readable only by this user. */
export function save(clusters: Clusters, path = pathToWrite()): void {
  makeDirectory(dirname(path))
  writeDurablyNow(path, `${JSON.stringify(clusters, undefined, 2)}\n`)
}

function pathToWrite(): string {
  const path = clustersPath()
  if (path !== undefined) return path
  throw new UsageError('this user has no configuration directory: name one in XDG_CONFIG_HOME')
}

function keptFolder(): string {
  return join(dirname(pathToWrite()), 'clusters')
}

/** Returns its path. That is new, so a command that is killed leaves no old address with another cluster's token. */
export function keepFile(name: string, extension: string, content: string): string {
  const path = join(keptFolder(), `${name}-${randomBytes(4).toString('hex')}.${extension}`)
  makeDirectory(keptFolder())
  writeDurablyNow(path, content)
  return path
}

/** For a cluster that was replaced or removed. The user's own files stay, and so do those that are still named. */
export function removeKeptFiles(old: SavedCluster | undefined): void {
  const named = Object.values(load().clusters).flatMap((cluster) => Object.values(cluster))
  for (const path of [old?.ca, old?.tokenFile])
    if (path !== undefined && dirname(path) === keptFolder() && !named.includes(path))
      rmSync(path, { force: true })
}
