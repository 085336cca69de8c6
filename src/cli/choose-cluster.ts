/**
 * Decides which cluster a command asks, and keeps the credentials of every other cluster from it.
 *
 * Flags, the environment, the configuration file and "rotunda cluster use" can each name a cluster. A flag decides.
 * Without one, all that name a cluster must name the same. Credentials belong to the cluster that their source names:
 *
 *     ROTUNDA_CONFIG=prod.json ROTUNDA_TOKEN_FILE=admin.token rotunda status --cluster staging
 *
 * sends staging neither that token nor the one in the file. Two sources name the same cluster if they share an address.
 * A connection string counts as an address, a token and a CA of its source.
 */
import { X509Certificate } from 'node:crypto'
import { UsageError } from '../config/errors.js'
import { type Given, parsed } from '../config/given.js'
import { nearest } from '../config/nearest.js'
import { type HostPort, hostPortText } from '../config/parsers.js'
import { type SettingKey, setting } from '../config/settings.js'
import { type Clusters, SAVED_SETTINGS } from './saved-clusters.js'
import { withStringExpanded } from './string-settings.js'

export type Layer = ReadonlyMap<SettingKey, Given>

/** Each layer has all its settings, also those of other commands. */
export interface ClusterSources {
  readonly flags: Layer
  readonly environment: Layer
  readonly file: Layer
  /** The file that ROTUNDA_CONFIG names, even if --config overrides it. Throws UsageError. */
  fileOfEnvironment(): Layer
  /** ROTUNDA_TOKEN, which is no setting. */
  readonly token: Given | undefined
  saved(): Clusters
  readBytes(path: string): Uint8Array
}

interface Choice {
  /** In order of precedence, without what belongs to other clusters. */
  readonly layers: readonly Layer[]
  readonly token: Given | undefined
  readonly warnings: readonly string[]
}

const CREDENTIALS: readonly SettingKey[] = ['tokenFile', 'secretFile', 'ca', 'cert', 'key']
const NOTHING: Layer = new Map()

/** `known`: the command's settings. Throws UsageError if the sources disagree, or name no saved cluster. */
export function chooseCluster(typed: ClusterSources, known: readonly SettingKey[]): Choice {
  const sources = expanded(typed)
  const { flags, environment, file, saved } = sources
  const decider = deciderOf(sources, known.includes('cluster'))
  const remembered = savedSettings(decider.has('url') ? undefined : decider.get('cluster'), saved)
  const target = namesCluster(decider) ? addressesOf(decider, saved) : [addressOf(DEFAULT_URL)]
  // Credentials without an address are for the one that the user gives. A saved cluster has its own.
  const isForTarget = (source: Layer) =>
    namesCluster(source) ? overlap(addressesOf(source, saved), target) : remembered.size === 0
  const hasCredentials = (layer: Layer) => CREDENTIALS.some((key) => layer.has(key))
  // The environment's credentials go only to a cluster that both it and its configuration file name, if they name one.
  const isEnvironmentForTarget = () => {
    const naming = [environment, sources.fileOfEnvironment()].filter(namesCluster)
    return naming.length === 0 ? isForTarget(environment) : naming.every(isForTarget)
  }
  const usesEnvironment =
    (hasCredentials(environment) || sources.token !== undefined) && isEnvironmentForTarget()
  // The cluster's own CA tells its members from other servers, also those that joined after the file was written.
  const isToldByCa = () =>
    file.has('tls') &&
    flags.has('url') &&
    target.every((address) => address.startsWith('https:')) &&
    sources.token === undefined &&
    ![flags, environment].some(hasCredentials) &&
    hasOnlyOwnCas(file, sources.readBytes)
  const usesFile = hasCredentials(file) && (isForTarget(file) || isToldByCa())

  const own = (layer: Layer, usesCredentials: boolean): Layer =>
    without(layer, [
      ...(layer === decider ? [] : (['url', 'cluster'] as const)),
      ...(usesCredentials ? [] : CREDENTIALS),
    ])
  const given = [flags, own(environment, usesEnvironment), own(file, usesFile)]
  const place = [flags, environment, file].indexOf(decider)
  const above = place < 0 ? given : given.slice(0, place + 1)
  // A key belongs to its certificate.
  const ofSaved = without(remembered, above.some((layer) => layer.has('cert')) ? ['key'] : [])
  // Only a flag overrides what came in one string with the address.
  const ofString = new Map([...decider].filter(([, { content }]) => content !== undefined))
  const layers = [flags, ofString, ...above, ofSaved, ...given.slice(above.length)]
  const token = usesEnvironment ? sources.token : undefined

  const unused = (key: SettingKey) =>
    layers.some((layer) => layer.has(key)) ? undefined : (environment.get(key) ?? file.get(key))
  const lacksToken =
    token === undefined && !flags.has('secretFile') && !layers.some((one) => one.has('tokenFile'))
  const needsCa = flags.has('url') && target.some((address) => address.startsWith('https:'))
  const withheld = (lacksToken && (unused('tokenFile') ?? sources.token)) || (needsCa && unused('ca'))
  const warnings = withheld
    ? [
        `${withheld.origin} was not given for this cluster, and is not used: name a token with --token-file, and a CA with --ca`,
      ]
    : []
  return { layers, token, warnings }
}

/** `rotunda init` makes a CA for one cluster. Any other may also sign for other clusters. */
function hasOnlyOwnCas(file: Layer, readBytes: ClusterSources['readBytes']): boolean {
  try {
    const pems = String(Buffer.from(readBytes(file.get('ca')!.texts[0]!))).split(/(?=-----BEGIN)/)
    return pems.every((pem) => new X509Certificate(pem).subject.startsWith('CN=Rotunda CA '))
  } catch {
    return false
  }
}

function expanded(sources: ClusterSources): ClusterSources {
  return {
    ...sources,
    flags: withStringExpanded(sources.flags),
    environment: withStringExpanded(sources.environment, sources.token),
    file: withStringExpanded(sources.file),
    fileOfEnvironment: () => withStringExpanded(sources.fileOfEnvironment()),
  }
}

/** Why this shell would refuse commands once the saved cluster `name` is in use. */
export function conflictWithChoice(sources: ClusterSources, name: string): string[] {
  if (!namesCluster(sources.environment) && !namesCluster(sources.file)) return []
  const { clusters } = sources.saved()
  try {
    if (Object.hasOwn(clusters, name))
      deciderOf({ ...expanded(sources), saved: () => ({ clusters, inUse: name }) }, true)
    return []
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    return [`commands in this shell will be refused, since ${error.message}`]
  }
}

/** The layer that says which cluster to ask. It is empty if none does. */
function deciderOf({ flags, environment, file, saved }: ClusterSources, takesNames: boolean): Layer {
  const naming = (layers: readonly Layer[]) =>
    layers.filter((layer) => layer.has('url') || (takesNames && layer.has('cluster')))
  const named = naming([flags]).length > 0 ? [flags] : naming([environment, file])
  for (const layer of named)
    if (takesNames && layer.has('url') && layer.has('cluster'))
      throw new UsageError(
        `${layer.get('url')!.origin} and ${layer.get('cluster')!.origin} each say which cluster to ask: give one of them`,
      )
  const isByFlag = named.includes(flags) || (flags.has('config') && named.includes(file))
  if (takesNames && !isByFlag) named.push(...naming([inUse(saved, named.length > 0)]))
  const [first = NOTHING, ...others] = named
  for (const other of others) {
    for (const layer of [first, other]) savedSettings(layer.get('cluster'), saved)
    if (!overlap(addressesOf(first, saved), addressesOf(other, saved)))
      throw new UsageError(
        `${originOf(first)} and ${originOf(other)} name different clusters: choose one with --cluster or --url, or remove one of the two`,
      )
  }
  return first
}

function inUse(saved: () => Clusters, hasOtherSource: boolean): Layer {
  try {
    const name = saved().inUse
    if (name === null) return NOTHING
    return new Map([['cluster', { origin: `"rotunda cluster use ${name}"`, texts: [name] }]])
  } catch (error) {
    // A service's user may have kept the HOME of another user, whose choice is not its own.
    const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
    if (hasOtherSource && code === 'EACCES') return NOTHING
    throw error
  }
}

function savedSettings(named: Given | undefined, saved: () => Clusters): Layer {
  if (named === undefined) return NOTHING
  const [{ clusters }, name] = [saved(), named.texts[0]!]
  if (!Object.hasOwn(clusters, name)) throw new UsageError(unknown(named.origin, name, Object.keys(clusters)))
  const settings = new Map<SettingKey, Given>([['cluster', named]])
  for (const key of SAVED_SETTINGS) {
    const text = clusters[name]![key]
    if (text !== undefined)
      settings.set(key, { origin: `--${setting(key).flag} of the cluster ${name}`, texts: [text] })
  }
  return settings
}

const DEFAULT_URL = new URL(setting('url').fallback!)

/** A node's file also names the other hosts of its cluster, in `join`. */
function addressesOf(layer: Layer, saved: () => Clusters): string[] {
  const name = layer.get('cluster')?.texts[0]
  const savedUrl = name === undefined ? undefined : saved().clusters[name]?.url
  const url = layer.get('url') ?? {
    origin: `--url of the cluster ${name}`,
    texts: savedUrl ? [savedUrl] : [],
  }
  const join = layer.get('join')
  const seeds = join === undefined ? [] : (parsed('join', join).flat() as HostPort[])
  const hosts = seeds.map((seed) => hostPortText(seed).replace(/:\d+$/, ''))
  return (parsed('url', url).flat() as URL[])
    .flatMap((one) => [one, ...hosts.map((hostname) => Object.assign(new URL(one), { hostname }))])
    .map(addressOf)
}

/** Behind a proxy, the path may choose the cluster. A number only chooses a process. */
function addressOf({ protocol, hostname, port, pathname }: URL): string {
  const host = hostname === 'localhost' ? '127.0.0.1' : hostname
  return `${protocol}//${host}:${port}${pathname.replace(/^\/\d+\/?$|\/$/, '')}`
}

function overlap(one: readonly string[], other: readonly string[]): boolean {
  return one.some((address) => other.includes(address))
}

function namesCluster(layer: Layer): boolean {
  return layer.has('url') || layer.has('cluster')
}

function originOf(layer: Layer): string {
  return (layer.get('url') ?? layer.get('cluster'))!.origin
}

function without(layer: Layer, keys: readonly SettingKey[]): Layer {
  return new Map([...layer].filter(([key]) => !keys.includes(key)))
}

function unknown(origin: string, name: string, known: readonly string[]): string {
  const hint =
    known.length === 0
      ? `"rotunda cluster add ${name} --url URL" saves one`
      : `the nearest saved name is ${nearest(name, known)}; see "rotunda cluster list"`
  return `${origin} names the cluster ${JSON.stringify(name)}, which is not known here: ${hint}`
}
