/** Turns the flags of `init` and `join` into a host's configuration file, and checks that a node could start with it. */
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { cannotListen, listenError } from '../../../assembly/listen.js'
import { LABEL_PATTERN, limits } from '../../../common/limits.js'
import { UsageError } from '../../../config/errors.js'
import { type Given, givenValue, parseSettings } from '../../../config/given.js'
import { type NodeConfig, nodeConfig, onlyAddress } from '../../../config/node-config.js'
import { START_SETTINGS } from '../../../config/node-settings.js'
import { type HostPort, hostPortText, isWildcard, path } from '../../../config/parsers.js'
import { type Invocation, type SettingKey, setting } from '../../../config/settings.js'
import { whyNoSigner } from '../../../io/certificate.js'
import { configurationDirectory } from '../../../io/secret.js'
import { hostTokenName } from '../../../protocol/tokens/host-token-names.js'
import { whyUnmatched } from '../../remote/ipv6.js'

export const SYSTEM_DIRECTORY = '/etc/rotunda'
export const SYSTEM_DATA = '/var/lib/rotunda'

/** The keys of config.json. */
export type FileSettings = Readonly<Partial<Record<SettingKey, unknown>>>

export interface HostSettings {
  /** Absolute. */
  readonly directory: string
  readonly file: FileSettings
  /** What a node makes of the file. It also has the `place` of --replace, which counts for the first start only. */
  readonly node: NodeConfig
}

/** Writes nothing. Throws UsageError or Fault. */
export async function hostSettings(invocation: Invocation): Promise<HostSettings> {
  const { settings } = invocation
  const directory = resolve(settings.dir ?? defaultDirectory())
  const own = (name: string) => join(directory, name)
  const { listen, peerListen, advertise, peerAdvertise } = addressesOf(invocation)
  const flags = flagsOf(invocation)
  const file: FileSettings = {
    name: nameOf(settings.name),
    data: directory === SYSTEM_DIRECTORY ? SYSTEM_DATA : own('data'),
    listen: hostPortText(listen),
    peerListen: hostPortText(peerListen),
    ...(advertise.host !== listen.host && { advertise: hostPortText(advertise) }),
    ...(peerAdvertise.host !== peerListen.host && { peerAdvertise: hostPortText(peerAdvertise) }),
    requireAuth: true,
    ...flags,
    // With its own address in the list, a node that has lost its disk also follows members that call it.
    join: [peerAdvertise, ...settings.join].map(hostPortText),
    joinOnly: true,
    secretFile: own('secret'),
    tls: 'auto',
    url: `https://${hostPortText(ownAddress(listen))}`,
    ca: own('ca.pem'),
    tokenFile: own('admin.token'),
  }
  const node = configOf({ ...file, ...(settings.replace !== undefined && { replace: settings.replace }) })
  for (const [key, address] of [
    ['listen', listen],
    ['peerListen', peerListen],
  ] as const) {
    const flag = invocation.given.has(key) ? setting(key).flag : 'address'
    if (address.port === 0) throw new UsageError(`--${flag} needs a fixed port, which others can be told`)
    // The host's own node may run already.
    const why = await listenError(address.host, address.port)
    if (why !== undefined && why.code !== 'EADDRINUSE') throw cannotListen(flag, address, why)
  }
  const unmatched = whyUnmatched(advertise.host)
  if (unmatched !== undefined) throw new UsageError(unmatched)
  return { directory, file, node }
}

/** Where the host's commands reach its node. Behind NAT, they may not reach the address that it advertises. */
function ownAddress(listen: HostPort): HostPort {
  return isWildcard(listen.host) ? { ...listen, host: '127.0.0.1' } : listen
}

/** Throws UsageError if clients or the host's commands would refuse the certificate that the node issues. */
export function refuseConstrainedCa(pem: string, { advertise, listen }: NodeConfig): void {
  const why = whyNoSigner(pem, [advertise.host, ownAddress(listen).host])
  if (why !== undefined) throw new UsageError(`the cluster's CA ${why}`)
}

/** Throws UsageError. */
export function configOf(file: FileSettings): NodeConfig {
  const given = new Map<SettingKey, Given>()
  for (const [key, value] of Object.entries(file) as [SettingKey, unknown][])
    given.set(key, { origin: key, texts: givenValue(key, key, value) })
  return nodeConfig(parseSettings(START_SETTINGS, given))
}

function defaultDirectory(): string {
  if (process.geteuid?.() === 0) return SYSTEM_DIRECTORY
  const own = configurationDirectory(process.env)
  if (own === undefined) throw new UsageError('this user has no home: name a directory with --dir DIR')
  // The directory above has the secret of the user's throwaway nodes.
  return join(own, 'node')
}

function nameOf(given: string | undefined): string {
  const name = given ?? hostname()
  const most = limits.tokenNameBytes - hostTokenName('status', '').length
  if (new RegExp(LABEL_PATTERN).test(name) && name.length <= most) return name
  throw new UsageError(
    `${JSON.stringify(name)} cannot name a node: give a --name of at most ${most} letters, digits, dots and hyphens`,
  )
}

function addressesOf({ settings, given }: Invocation) {
  const named = given.has('listen') && !isWildcard(settings.listen.host) ? settings.listen.host : undefined
  const host = settings.address ?? settings.advertise?.host ?? named ?? onlyAddress()
  if (host === undefined || isWildcard(host))
    throw new UsageError(
      'give the address at which clients and other nodes reach this host: --address 10.0.0.1',
    )
  const at = (key: 'listen' | 'peerListen'): HostPort =>
    given.has(key) ? settings[key] : { ...settings[key], host }
  const [listen, peerListen] = [at('listen'), at('peerListen')]
  const toPeers = isWildcard(peerListen.host) ? { ...peerListen, host } : peerListen
  return {
    listen,
    peerListen,
    advertise: settings.advertise ?? { ...listen, host },
    peerAdvertise: settings.peerAdvertise ?? toPeers,
  }
}

/** The node's settings as they were typed, but with absolute paths. */
function flagsOf({ given, settings, texts }: Invocation): FileSettings {
  const keys = START_SETTINGS.filter((key) => given.has(key) && key !== 'replace')
  return Object.fromEntries(
    keys.map((key) => {
      const { shape, repeats, parse } = setting(key)
      if (shape === undefined) return [key, settings[key]]
      if (parse === path) return [key, resolve(settings[key] as string)]
      return [key, repeats ? texts(key) : texts(key)[0]]
    }),
  )
}
