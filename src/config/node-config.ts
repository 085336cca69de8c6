/** Validates settings and derives a node's configuration, its secret and its security warnings. */

import { networkInterfaces } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { limits } from '../common/limits.js'
import { EXPOSURES } from '../common/status/access.js'
import { type CertificateFiles, EVERY_ADDRESS } from '../io/certificate.js'
import { findSecret, type Secret, SecretError } from '../io/secret.js'
import type { ReplacedMember } from '../node/1-base/options.js'
import type { EngineName } from '../ports/engine.js'
import { HELLO_TEXT_BYTES } from '../wire/handshake.js'
import { UsageError } from './errors.js'
import { type HostPort, isLoopback, isWildcard } from './parsers.js'
import type { Invocation } from './settings.js'

export interface MysqlSettings {
  readonly url: string
  readonly passwordFile: string | undefined
  readonly ca: string | undefined
}

export interface NodeConfig {
  readonly name: string
  /** Absolute. */
  readonly dataDirectory: string
  readonly listen: HostPort
  readonly peerListen: HostPort
  readonly peerLinks: 'encrypted' | 'clear'
  /** The addresses given to clients and peers. Port 0 means the port listened on. */
  readonly advertise: HostPort
  readonly peerAdvertise: HostPort
  /** The advertised peer port was picked at this start, so no other node knows it. */
  readonly hasNewPeerPort?: boolean
  /** Further names by which clients may call it, without ports. */
  readonly allowHosts: readonly string[]
  /** Origins whose web pages may connect; `*` for all. */
  readonly allowOrigins: readonly string[]
  /** Clients speak TLS. Absolute paths. */
  readonly tls: CertificateFiles | undefined
  /** Clients are served only with a good certificate; `tls` names the authorities. */
  readonly requireClientCertificate: boolean
  /** Clients are served only with a valid API token. Undefined: once the cluster has had one. */
  readonly requireAuth: boolean | undefined
  /** False if `requireAuth` is the default for `listen`. */
  readonly isRequireAuthGiven: boolean
  readonly anonymousNarrowTokens: boolean
  /** Absolute. */
  readonly auditLog: string | undefined
  readonly keepAliveMs: number
  /** How long it goes on serving when it is told to stop. */
  readonly drainMs: number
  readonly join: readonly HostPort[]
  readonly newCluster: boolean
  /** It founds no cluster, except with `newCluster`. */
  readonly joinOnly: boolean
  /** This is the first start with a secret that `rotunda init` has made, so no cluster knows the node. */
  readonly isFounder?: boolean
  /** The dead member that this node replaces. */
  readonly place: ReplacedMember | undefined
  /** True in the command. A program that embeds a node may change its working directory. */
  readonly keepsWorkingDirectory?: boolean
  readonly zone: string
  readonly awaitMembers: number
  readonly weight: number
  /** Those of the two that are no defaults. */
  readonly given: { readonly zone?: string; readonly weight?: number }
  /** The process number, in a worker. */
  readonly core?: number
  /** The wanted number of processes. Undefined keeps the current one. */
  readonly cores: number | undefined
  readonly secretFile: string | undefined
  readonly engine: EngineName
  /** With the engine `mysql`, and only then. */
  readonly mysql: MysqlSettings | undefined
  readonly durability: 'fsync' | 'os' | 'buffered' | 'memory'
  readonly n: number | undefined
  readonly partitions: number | undefined
  readonly valueBytes: number
  readonly cacheBytes: number | undefined
  readonly hintBytes: number
  readonly scrubPeriodMs: number
  readonly transferRate: number | undefined
  readonly transfers: number
  readonly minFreeBytes: number
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error'
  readonly stopWithParent: boolean
  /** Other hosts cannot reach this node. */
  readonly loopbackOnly: boolean
}

/** Throws UsageError. */
export function nodeConfig({ settings, given }: Pick<Invocation, 'settings' | 'given'>): NodeConfig {
  const { name, data, listen, peerListen } = settings
  if (name === undefined) throw new UsageError('start needs --name NAME, unique in its cluster')
  if (data === undefined) throw new UsageError('start needs --data DIR, where the node keeps its data')
  if (listen.port !== 0 && listen.host === peerListen.host && listen.port === peerListen.port) {
    throw new UsageError('--listen and --peer-listen name the same address; each needs a port of its own')
  }
  const advertise = advertised(settings.advertise, 'advertise') ?? reachable(listen, 'advertise')
  return Object.freeze({
    name,
    dataDirectory: resolve(data),
    listen,
    peerListen,
    peerLinks: settings.peerLinks,
    advertise,
    peerAdvertise: fittingHandshake(
      advertised(settings.peerAdvertise, 'peer-advertise') ?? reachable(peerListen, 'peer-advertise'),
    ),
    allowHosts: settings.allowHost,
    allowOrigins: settings.allowOrigin,
    tls: tlsOf(settings, given, advertise),
    requireClientCertificate: settings.tlsClientCa !== undefined && settings.tlsClientAuth === 'required',
    requireAuth: settings.requireAuth ?? (isLoopback(listen.host) ? undefined : true),
    isRequireAuthGiven: settings.requireAuth !== undefined,
    anonymousNarrowTokens: settings.anonymousNarrowTokens,
    auditLog: absolute(settings.auditLog),
    keepAliveMs: settings.keepAlive * 1000,
    drainMs: settings.drain * 1000,
    join: settings.join,
    newCluster: settings.newCluster,
    joinOnly: settings.joinOnly,
    place: placeOf(settings, given),
    awaitMembers: settings.awaitMembers,
    zone: settings.zone,
    weight: settings.weight,
    given: {
      ...(given.has('zone') && { zone: settings.zone }),
      ...(given.has('weight') && { weight: settings.weight }),
    },
    cores: settings.cores,
    secretFile: absolute(settings.secretFile),
    engine: settings.engine,
    mysql: mysqlOf(settings),
    durability: settings.durability,
    n: settings.n,
    partitions: settings.partitions,
    valueBytes: settings.valueBytes,
    cacheBytes: settings.cacheBytes,
    hintBytes: settings.hintBytes,
    scrubPeriodMs: settings.scrubPeriod * 1000,
    transferRate: settings.transferRate,
    transfers: settings.transfers,
    minFreeBytes: settings.freeSpaceFloor,
    logLevel: settings.logLevel ?? 'info',
    stopWithParent: settings.stopWithParent,
    loopbackOnly: isLoopback(listen.host) && isLoopback(peerListen.host),
  })
}

export function secretOf(config: NodeConfig): Secret {
  const { secretFile: file, dataDirectory, loopbackOnly } = config
  try {
    return findSecret({ file, dataDirectory, loopbackOnly })
  } catch (error) {
    throw error instanceof SecretError ? new UsageError(error.message) : error
  }
}

function tlsOf(
  settings: Invocation['settings'],
  given: Invocation['given'],
  advertise: HostPort,
): CertificateFiles | undefined {
  const { tls, tlsCa, tlsCaKey, tlsCert, tlsKey, tlsClientCa, listen } = settings
  if (given.has('tlsClientAuth') && tlsClientCa === undefined)
    throw new UsageError('--tls-client-auth needs --tls-client-ca FILE, the CAs of the clients')
  if (tls === 'auto') {
    if (tlsCert !== undefined || tlsKey !== undefined)
      throw new UsageError('--tls auto issues the certificate: give either it, or --tls-cert and --tls-key')
    const certificate = resolve(
      tlsCa ?? join(dirname(settings.secretFile ?? join(settings.data!, 'secret')), 'ca.pem'),
    )
    return {
      certificate,
      key: resolve(tlsCaKey ?? join(dirname(certificate), 'ca.key')),
      clientAuthorities: absolute(tlsClientCa),
      issuesFor: [
        advertise.host,
        isWildcard(listen.host) ? EVERY_ADDRESS : listen.host,
        ...settings.allowHost,
      ],
    }
  }
  if (tlsCa !== undefined || tlsCaKey !== undefined)
    throw new UsageError(
      '--tls-ca and --tls-ca-key are for --tls auto; the CAs of clients go into --tls-client-ca',
    )
  if (tlsClientCa !== undefined && tlsCert === undefined)
    throw new UsageError('--tls-client-ca needs TLS: give --tls-cert and --tls-key as well')
  if (tlsCert === undefined && tlsKey === undefined) return undefined
  if (tlsCert === undefined)
    throw new UsageError('--tls-key needs --tls-cert FILE, the certificate to which the key belongs')
  if (tlsKey === undefined)
    throw new UsageError('--tls-cert needs --tls-key FILE, the key of the certificate')
  return { certificate: resolve(tlsCert), key: resolve(tlsKey), clientAuthorities: absolute(tlsClientCa) }
}

function mysqlOf({ engine, mysqlUrl, mysqlPasswordFile, mysqlCa }: Invocation['settings']) {
  if (engine === 'mysql' && mysqlUrl === undefined)
    throw new UsageError('--engine mysql needs --mysql-url mysql://USER@HOST:3306/DATABASE')
  if (engine !== 'mysql' && mysqlUrl !== undefined)
    throw new UsageError(`--mysql-url is for --engine mysql, and this is ${engine}`)
  if (mysqlUrl === undefined) return undefined
  return { url: mysqlUrl, passwordFile: absolute(mysqlPasswordFile), ca: absolute(mysqlCa) }
}

/** A replacement inherits the dead member's weight and zone unless they are given. */
function placeOf(settings: Invocation['settings'], given: Invocation['given']): ReplacedMember | undefined {
  const { replace, join, newCluster } = settings
  if (replace === undefined) return undefined
  if (newCluster)
    throw new UsageError(
      '--replace joins an existing cluster, and --new-cluster starts a new one: give only one of them',
    )
  if (join.length === 0)
    throw new UsageError('--replace needs --join HOST:PORT: the peer address of a member of the cluster')
  return { of: replace, weight: !given.has('weight'), zone: !given.has('zone') }
}

function absolute(file: string | undefined): string | undefined {
  return file === undefined ? undefined : resolve(file)
}

/** Refuses a wildcard address, which on another host would mean that host. */
function advertised(address: HostPort | undefined, flag: string): HostPort | undefined {
  if (address !== undefined && isWildcard(address.host))
    throw new UsageError(
      `--${flag} is the address that others connect to: it needs an address of this machine, not ${address.host}`,
    )
  return address
}

/** The handshake carries the address with its port and the number of a process. */
function fittingHandshake(address: HostPort): HostPort {
  const most = HELLO_TEXT_BYTES - ':65535/999'.length
  if (address.host.length <= most) return address
  throw new UsageError(`--peer-advertise needs a host name of at most ${most} characters`)
}

/** Replaces a wildcard with the host's only external address. If there are several, the operator must choose. */
function reachable(listen: HostPort, flag: string): HostPort {
  if (!isWildcard(listen.host)) return listen
  const host = onlyAddress()
  if (host !== undefined) return { host, port: listen.port }
  throw new UsageError(
    `with ${listen.host} others need to be told an address: give it with --${flag} HOST:PORT`,
  )
}

/** The machine's external IPv4 address, if it has exactly one. */
export function onlyAddress(): string | undefined {
  const addresses = Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
  return addresses.length === 1 ? addresses[0]!.address : undefined
}

/** Warnings about missing authentication or TLS, for the log, `rotunda status` and `doctor`. */
export function exposure({
  listen,
  tls,
  requireAuth,
  requireClientCertificate,
}: Pick<NodeConfig, 'listen' | 'tls' | 'requireAuth' | 'requireClientCertificate'>): string[] {
  if (isLoopback(listen.host)) return []
  return [
    ...(requireAuth || requireClientCertificate ? [] : [EXPOSURES.open]),
    ...(tls === undefined ? [EXPOSURES.clear] : []),
  ]
}

/** What a new host takes over from the member that invites it, by the names in a configuration file. Defaults are undefined. */
export function sharedSettings({ peerLinks, valueBytes, allowHosts, allowOrigins }: NodeConfig) {
  return {
    peerLinks: peerLinks === 'encrypted' ? undefined : peerLinks,
    valueBytes: valueBytes === limits.valueBytes ? undefined : valueBytes,
    allowHost: allowHosts.length > 0 ? allowHosts : undefined,
    allowOrigin: allowOrigins.length > 0 ? allowOrigins : undefined,
  }
}
