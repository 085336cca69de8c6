/** The composition root: wires a node to the real ports and to the client server. No other file knows all of them. */
import { statSync } from 'node:fs'
import type { Socket } from 'node:net'
import { limits } from '../common/limits.js'
import { coreAddress } from '../common/network/core-address.js'
import { VERSION } from '../common/version.js'
import { exposure, type NodeConfig } from '../config/node-config.js'
import { hostPortText } from '../config/parsers.js'
import { type FileBudget, fileBudget } from '../diagnostics/load/file-budget.js'
import { clientAddressText } from '../formats/client-address.js'
import { AuditLog } from '../io/audit-log.js'
import { eventLoopScheduler, systemClock } from '../io/clock.js'
import { systemHost } from '../io/host.js'
import { whyUnreachable } from '../io/network/loopback.js'
import { WsNetwork } from '../io/network/ws-network.js'
import { systemRandom } from '../io/random.js'
import { fitLimits, memoryShares, memoryShortage, processMemory } from '../io/resources.js'
import type { Secret } from '../io/secret.js'
import type { HandoffMessage } from '../io/socket-handoff.js'
import { crc32c, openFilesLimit } from '../kernel/index.js'
import type { NodeOptions, NodePorts, StartFailure } from '../node/1-base/options.js'
import { RotundaNode } from '../node/7-assembly/node.js'
import type { Log } from '../ports/log.js'
import type { SocketHandoff } from '../ports/network.js'
import { type Api, createApi } from '../server/api.js'
import type { CoreProcesses } from './core-processes.js'
import { HostKeys } from './host-keys.js'
import { invitationPorts } from './invitation-file.js'
import { NextStartCheck, type SettingsFile } from './next-start.js'
import { directoriesSetAside, storagePorts, unmergedDirectories } from './storage.js'
import { checkUpgrade } from './token-upgrade.js'

export interface ComposedNode {
  readonly node: RotundaNode
  readonly api: Api
  readonly audit: AuditLog
  /** Accepts a socket handed off by the primary process. */
  take(socket: Socket, door: HandoffMessage['door']): void
}

/** The processes of the node's member. */
interface Sharing {
  /** The host's resources and the configured limits are divided by this. */
  readonly processes: number
  /** The workers, if this is the primary process. */
  readonly cores?: Pick<CoreProcesses, 'areThere' | 'socketHandoff' | 'metrics'> | undefined
  /** The configuration file of all of them. */
  readonly settingsFile?: SettingsFile | undefined
}

/** A hook where test clusters wrap the ports to inject faults. */
export type MakeNode = (ports: NodePorts, options: NodeOptions, config: NodeConfig) => RotundaNode

const ALONE: Sharing = { processes: 1 }

/** Bounds the final flush, since the disk may be stalled. */
const AUDIT_FLUSH_MS = 1_000

/** Fits this process's limits to its memory, and warns if that is too little. */
function budgetMemory(config: NodeConfig, processes: number, log: Log) {
  const memory = processMemory(processes)
  fitLimits(memory, config.tls !== undefined)
  const shares = memoryShares(memory)
  const cacheBytes =
    config.cacheBytes === undefined
      ? shares.cacheBytes(config.engine)
      : Math.ceil(config.cacheBytes / processes)
  const shortage = memoryShortage(memory, cacheBytes)
  if (shortage !== undefined)
    log.warn('little-memory', { reason: shortage, advice: 'give it more, or lower --cores or --cache-bytes' })
  return { memory, shares, cacheBytes, shortage }
}

export async function composeNode(
  config: NodeConfig,
  secret: Secret,
  log: Log,
  { processes, cores, settingsFile }: Sharing = ALONE,
  makeNode: MakeNode = (ports, options) => new RotundaNode(ports, options),
): Promise<ComposedNode> {
  const files = filesFor(log)
  const share = (whole: number) => Math.ceil(whole / processes)
  const { memory, shares, cacheBytes, shortage } = budgetMemory(config, processes, log)
  const { minFreeBytes, ...storage } = await storagePorts(config, files.tables, cacheBytes, memory)
  const isUpgrade = await checkUpgrade(config, storage)
  const keys = new HostKeys(config, secret, log)
  const certificate = await keys.loadCertificate()
  const invitations = await invitationPorts(config, certificate)
  const nextStart = config.core === undefined ? new NextStartCheck(config, secret, settingsFile) : undefined
  const audit = auditOf(config, secret, log)
  const network = networkOf(config, keys.secrets, log, cores?.socketHandoff('peers'))
  const ports: NodePorts = {
    audit,
    clock: systemClock,
    random: systemRandom,
    scheduler: eventLoopScheduler,
    log,
    host: systemHost,
    certificate,
    keyIds: () => ({ ...keys.ids, cas: certificate?.authorityIds ?? [] }),
    nextStart,
    network,
    ...storage,
  }
  const options: NodeOptions = {
    ...membershipOptions(config),
    isUnknown: secret.isNew === true || config.hasNewPeerPort === true || config.isFounder === true,
    whyUnreachable: config.core === undefined ? await whyUnreachable(config) : undefined,
    durability: config.durability,
    minFreeBytes,
    cacheBytes,
    hintBytes: share(config.hintBytes),
    memory: { limitBytes: memory.totalBytes, shortage },
    tombstoneBytes: shares.tombstoneBytes,
    scrubPeriodMs: config.scrubPeriodMs,
    transfers: config.transfers,
    ...(config.transferRate !== undefined && { transferRate: share(config.transferRate) }),
    exposure: exposure(config),
    requiresAuth: config.requireAuth || config.requireClientCertificate,
    tokenRule: { isOpenByDefault: config.requireAuth === undefined, isUpgrade },
    setAside: () => (config.core === undefined ? directoriesSetAside(config.dataDirectory) : []),
    unmerged: unmergedDirectories(config.dataDirectory),
    build: VERSION,
  }
  const node = makeNode(ports, options, config)
  const api = createApi({
    database: node,
    clock: node.clock,
    random: systemRandom,
    log,
    audit,
    secrets: keys.secrets,
    ...accessOptions(config),
    certificate,
    invitations,
    rotation: invitations && keys,
    nextStart,
    version: VERSION,
    nodeName: config.name,
    sharing: {
      number: config.core ?? 1,
      get hasOthers() {
        return config.core !== undefined || cores?.areThere === true
      },
      socketHandoff: cores?.socketHandoff('clients'),
      metricsOfOthers: cores && (() => cores.metrics()),
    },
    valueBytes: config.valueBytes,
    bounds: {
      keepAliveMs: config.keepAliveMs,
      clientConnections: Math.min(files.clients, shares.connections(config.tls !== undefined)),
    },
  })
  keys.inform(network, api)
  return { node, api, audit, take: (socket, door) => (door === 'clients' ? api : network).take(socket) }
}

/** Whom the server serves. */
function accessOptions(config: NodeConfig) {
  return {
    allowedHosts: [config.advertise.host, ...config.allowHosts],
    allowedOrigins: config.allowOrigins,
    requireAuth: config.requireAuth ?? ('once-tokens-exist' as const),
    anonymousNarrowTokens: config.anonymousNarrowTokens,
    requireClientCertificate: config.requireClientCertificate,
  }
}

/** Who the node is, and how it finds or founds its cluster. */
function membershipOptions(config: NodeConfig) {
  return {
    name: config.name,
    address: clientAddressText({
      address: coreAddress(hostPortText(config.advertise), config.core),
      tls: config.tls !== undefined,
    }),
    peerAddress: coreAddress(hostPortText(config.peerAdvertise), config.core),
    zone: config.zone,
    weight: config.weight,
    given: config.given,
    join: config.join.map(hostPortText),
    newCluster: config.newCluster,
    joinOnly: config.joinOnly,
    awaitMembers: config.awaitMembers,
    ...(config.cores !== undefined && { cores: config.cores }),
    ...(config.place !== undefined && { place: config.place }),
    ...(config.n !== undefined && { n: config.n }),
    ...(config.partitions !== undefined && { partitions: config.partitions }),
  } satisfies Partial<NodeOptions>
}

function networkOf(
  config: NodeConfig,
  secrets: readonly Uint8Array[],
  log: Log,
  socketHandoff: SocketHandoff<Socket> | undefined,
): WsNetwork {
  return new WsNetwork({
    host: config.peerListen.host,
    port: config.peerListen.port,
    secrets,
    links: config.peerLinks,
    socketHandoff,
    checksum: crc32c,
    clock: systemClock,
    random: systemRandom,
    log,
  })
}

/** Opens the audit log and records the start options. The secret file's mtime shows whether the secret has changed. */
function auditOf(config: NodeConfig, { path, keys }: Secret, log: Log): AuditLog {
  const { name: node, join, place, newCluster, requireAuth = null } = config
  const audit = new AuditLog({ path: config.auditLog, node, log })
  const secretChanged = statSync(path, { throwIfNoEntry: false })?.mtime.toISOString()
  const cluster = { join: join.map(hostPortText), replace: place?.of, newCluster }
  const what = { build: VERSION, ...cluster, requireAuth, secretKeys: keys.length, secretChanged }
  audit.record({ act: 'start', by: null, from: null, what, outcome: 'done' })
  return audit
}

export async function endAudit(audit: AuditLog, failure: StartFailure | undefined): Promise<void> {
  const what = failure && { reason: failure.message }
  audit.record({ act: 'stop', by: null, from: null, what, outcome: 'done' })
  await audit.close(AUDIT_FLUSH_MS)
}

function filesFor(log: Log): FileBudget {
  const openFiles = openFilesLimit()
  const files = fileBudget(openFiles)
  if (files.clients < limits.clientConnectionsWarning) {
    const advice = 'raise the number of open files: ulimit -n, or LimitNOFILE of a systemd unit'
    log.warn('few-files', { openFiles, clientConnections: files.clients, advice })
  }
  return files
}
