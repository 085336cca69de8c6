/** `rotunda cluster add`, `list`, `use` and `remove`: saves cluster addresses by name. */
import { resolve } from 'node:path'
import { UsageError } from '../../config/errors.js'
import { nearest } from '../../config/nearest.js'
import type { Invocation } from '../../config/settings.js'
import { type Clusters, keepFile, load, removeKeptFiles, type SavedCluster, save } from '../saved-clusters.js'
import { printError, printJson, printLine, table } from '../terminal.js'

export async function addCluster({ operands, settings, given, ofString }: Invocation): Promise<number> {
  const [name] = operands as [string]
  const { urls, ca, cert, key, tokenFile } = settings
  if (!given.has('url'))
    throw new UsageError('cluster add needs --url, the address of any node of the cluster')
  if (urls.some(({ username, password }) => username !== '' || password !== ''))
    throw new UsageError('--url has a password in it, which would be kept in a file: leave it out')
  const { inUse, clusters } = load()
  const kept = (kind: string, content?: string) => content && keepFile(name, kind, content)
  const paths = {
    ...{ ca: ca ?? kept('pem', ofString?.ca), cert, key },
    tokenFile: tokenFile ?? kept('token', ofString?.token),
  }
  const own: SavedCluster = {
    url: urls.map(({ href }) => href.replace(/\/$/, '')).join(),
    // Save absolute paths, since later commands run in other directories.
    ...Object.fromEntries(
      Object.entries(paths).flatMap(([each, path]) => (path === undefined ? [] : [[each, resolve(path)]])),
    ),
  }
  save({ inUse, clusters: { ...clusters, [name]: own } })
  removeKeptFiles(clusters[name])
  if (settings.json) await printJson({ name, ...own })
  else
    await printLine(
      `${name} is ${own.url} from now on.\nUse it with --cluster ${name}, or always after "rotunda cluster use ${name}".`,
    )
  return 0
}

export async function listClusters({ settings }: Invocation): Promise<number> {
  const { inUse, clusters } = load()
  const names = Object.keys(clusters).sort()
  const rows = names.map((name) => {
    const { url, tokenFile = '' } = clusters[name]!
    return [name, url, tokenFile, name === inUse ? 'in use' : '']
  })
  if (settings.json)
    await printJson(names.map((name) => ({ name, ...clusters[name], inUse: name === inUse })))
  else if (rows.length > 0) await printLine(table(['NAME', 'URL', 'TOKEN FILE', ''], rows))
  else printError('no cluster is saved: "rotunda cluster add NAME --url URL" adds one')
  return 0
}

export async function useCluster({ operands, settings }: Invocation): Promise<number> {
  const [name = null] = operands as [string?]
  const { clusters } = load()
  if (name !== null) demand(clusters, name)
  save({ inUse: name, clusters })
  const url = name === null ? null : clusters[name]!.url
  if (settings.json) await printJson({ name, url })
  else if (name === null) await printLine('Commands use the default address again, http://127.0.0.1:7400.')
  else
    await printLine(
      `Commands use ${name} from now on, ${url}; "rotunda cluster use" without a name undoes that.`,
    )
  return 0
}

export async function removeCluster({ operands, settings }: Invocation): Promise<number> {
  const [name] = operands as [string]
  const { inUse, clusters } = load()
  demand(clusters, name)
  const { [name]: removed, ...others } = clusters
  save({ inUse: inUse === name ? null : inUse, clusters: others })
  removeKeptFiles(removed)
  if (settings.json) await printJson({ name, ...removed })
  else await printLine(`${name} is no longer saved here. The cluster itself keeps running.`)
  return 0
}

function demand(clusters: Clusters['clusters'], name: string): void {
  if (Object.hasOwn(clusters, name)) return
  const known = Object.keys(clusters)
  const hint = known.length === 0 ? 'none is remembered' : `the nearest saved name is ${nearest(name, known)}`
  throw new UsageError(`no cluster is called ${JSON.stringify(name)} here: ${hint}`)
}
