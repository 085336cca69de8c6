/**
 * Decides which cluster a command asks.
 *
 * Flags, the environment, the configuration file and "rotunda cluster use" can each name a cluster. A flag decides.
 * Without one, all that name a cluster must name the same. Two sources name the same cluster if they share an address.
 * A connection string counts as an address, a token and a CA of its source.
 */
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

export interface Target {
  /** The source that names the cluster. It is empty if none does. */
  readonly decider: Layer
  /** The settings of the saved cluster, if the decider names one. */
  readonly remembered: Layer
  readonly addresses: readonly string[]
}

const NOTHING: Layer = new Map()

/** `sources` are `expanded`. Throws UsageError if they disagree, or name no saved cluster. */
export function targetOf(sources: ClusterSources, takesNames: boolean): Target {
  const { saved } = sources
  const decider = deciderOf(sources, takesNames)
  return {
    decider,
    remembered: savedSettings(decider.has('url') ? undefined : decider.get('cluster'), saved),
    addresses: namesCluster(decider) ? addressesOf(decider, saved) : [addressOf(DEFAULT_URL)],
  }
}

/** True if the source's credentials are meant for the target. */
export function isForTarget(source: Layer, target: Target, saved: () => Clusters): boolean {
  // Credentials without an address are for the one that the user gives. A saved cluster has its own.
  if (!namesCluster(source)) return target.remembered.size === 0
  return overlap(addressesOf(source, saved), target.addresses)
}

/** The sources, with each connection string taken apart into its settings. */
export function expanded(sources: ClusterSources): ClusterSources {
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

export function namesCluster(layer: Layer): boolean {
  return layer.has('url') || layer.has('cluster')
}

function originOf(layer: Layer): string {
  return (layer.get('url') ?? layer.get('cluster'))!.origin
}

function unknown(origin: string, name: string, known: readonly string[]): string {
  const hint =
    known.length === 0
      ? `"rotunda cluster add ${name} --url URL" saves one`
      : `the nearest saved name is ${nearest(name, known)}; see "rotunda cluster list"`
  return `${origin} names the cluster ${JSON.stringify(name)}, which is not known here: ${hint}`
}
