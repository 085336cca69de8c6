/**
 * Chooses the settings for the cluster that a command asks (target-cluster.ts), and keeps the credentials of every other
 * cluster from it. Credentials belong to the cluster that their source names:
 *
 *     ROTUNDA_CONFIG=prod.json ROTUNDA_TOKEN_FILE=admin.token rotunda status --cluster staging
 *
 * sends staging neither that token nor the one in the file.
 */
import { X509Certificate } from 'node:crypto'
import type { Given } from '../config/given.js'
import type { SettingKey } from '../config/settings.js'
import {
  type ClusterSources,
  expanded,
  isForTarget,
  type Layer,
  namesCluster,
  type Target,
  targetOf,
} from './target-cluster.js'

interface Choice {
  /** In order of precedence, without what belongs to other clusters. */
  readonly layers: readonly Layer[]
  readonly token: Given | undefined
  readonly warnings: readonly string[]
}

const CREDENTIALS: readonly SettingKey[] = ['tokenFile', 'secretFile', 'ca', 'cert', 'key']

/** `known`: the command's settings. Throws UsageError if the sources disagree, or name no saved cluster. */
export function chooseCluster(typed: ClusterSources, known: readonly SettingKey[]): Choice {
  const sources = expanded(typed)
  const target = targetOf(sources, known.includes('cluster'))
  const uses = { environment: usesEnvironment(sources, target), file: usesFile(sources, target) }
  const layers = layersOf(sources, target, uses)
  const token = uses.environment ? sources.token : undefined
  const withheld = withheldCredential(sources, target, { layers, token })
  const warnings = withheld
    ? [
        `${withheld.origin} was not given for this cluster, and is not used: name a token with --token-file, and a CA with --ca`,
      ]
    : []
  return { layers, token, warnings }
}

function hasCredentials(layer: Layer): boolean {
  return CREDENTIALS.some((key) => layer.has(key))
}

/** The environment's credentials go only to a cluster that both it and its configuration file name, if they name one. */
function usesEnvironment(sources: ClusterSources, target: Target): boolean {
  const { environment, token, saved } = sources
  if (!hasCredentials(environment) && token === undefined) return false
  const naming = [environment, sources.fileOfEnvironment()].filter(namesCluster)
  return (naming.length === 0 ? [environment] : naming).every((one) => isForTarget(one, target, saved))
}

function usesFile(sources: ClusterSources, target: Target): boolean {
  const { file, saved } = sources
  return hasCredentials(file) && (isForTarget(file, target, saved) || isToldByCa(sources, target))
}

/** The cluster's own CA tells its members from other servers, also those that joined after the file was written. */
function isToldByCa({ flags, environment, file, token, readBytes }: ClusterSources, target: Target): boolean {
  return (
    file.has('tls') &&
    flags.has('url') &&
    target.addresses.every((address) => address.startsWith('https:')) &&
    token === undefined &&
    ![flags, environment].some(hasCredentials) &&
    hasOnlyOwnCas(file, readBytes)
  )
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

/** A saved cluster's settings rank just below the source that names it. `uses`: whose credentials are kept. */
function layersOf(
  { flags, environment, file }: ClusterSources,
  { decider, remembered }: Target,
  uses: { readonly environment: boolean; readonly file: boolean },
): Layer[] {
  const own = (layer: Layer, usesCredentials: boolean): Layer =>
    without(layer, [
      ...(layer === decider ? [] : (['url', 'cluster'] as const)),
      ...(usesCredentials ? [] : CREDENTIALS),
    ])
  const given = [flags, own(environment, uses.environment), own(file, uses.file)]
  const place = [flags, environment, file].indexOf(decider)
  const above = place < 0 ? given : given.slice(0, place + 1)
  // A key belongs to its certificate.
  const ofSaved = without(remembered, above.some((layer) => layer.has('cert')) ? ['key'] : [])
  // Only a flag overrides what came in one string with the address.
  const ofString = new Map([...decider].filter(([, { content }]) => content !== undefined))
  return [flags, ofString, ...above, ofSaved, ...given.slice(above.length)]
}

/** A token or a CA that the command now lacks, because it was given for another cluster. */
function withheldCredential(
  sources: ClusterSources,
  target: Target,
  { layers, token }: Pick<Choice, 'layers' | 'token'>,
): Given | undefined {
  const { flags, environment, file } = sources
  const unused = (key: SettingKey) =>
    layers.some((layer) => layer.has(key)) ? undefined : (environment.get(key) ?? file.get(key))
  const lacksToken =
    token === undefined && !flags.has('secretFile') && !layers.some((one) => one.has('tokenFile'))
  const needsCa = flags.has('url') && target.addresses.some((address) => address.startsWith('https:'))
  const withheldToken = lacksToken ? (unused('tokenFile') ?? sources.token) : undefined
  return withheldToken ?? (needsCa ? unused('ca') : undefined)
}

function without(layer: Layer, keys: readonly SettingKey[]): Layer {
  return new Map([...layer].filter(([key]) => !keys.includes(key)))
}
