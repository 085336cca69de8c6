/** The life cycle of a node in its process: compose, start, drain, stop or fail. */

import { setTimeout as sleep } from 'node:timers/promises'
import { type ComposedNode, composeNode, endAudit } from '../../assembly/compose.js'
import type { CoreProcesses } from '../../assembly/core-processes.js'
import { hasData, markAsClone, namingDirectory } from '../../assembly/data-directory.js'
import {
  finishFirstStart,
  placeRefused,
  readFirstStart,
  withFirstStart,
  writeFirstStart,
} from '../../assembly/first-start.js'
import { checkPeerListen, listen } from '../../assembly/listen.js'
import type { SettingsFile } from '../../assembly/next-start.js'
import { setAside } from '../../assembly/storage.js'
import { limits } from '../../common/limits.js'
import { coreAddress } from '../../common/network/core-address.js'
import { VERSION } from '../../common/version.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { hostPort, hostPortText } from '../../config/parsers.js'
import type { ProcessLog } from '../../io/log.js'
import type { Secret } from '../../io/secret.js'
import type { StartFailure } from '../../node/1-base/options.js'
import { fatalExit } from './fatal-exit.js'

/** A longer stop counts as hung. Requests in flight get half of this, and the rest is fast. */
const STOP_TIMEOUT_MS = 20_000

type End = 'asked' | StartFailure

interface Run {
  readonly config: NodeConfig
  readonly settingsFile: SettingsFile | undefined
  readonly secret: Secret
  readonly log: ProcessLog
  readonly stopRequested: Promise<'asked'>
  /** The number of processes that share the host. */
  readonly processes: number
  /** The workers, if this is the primary process. */
  readonly cores: CoreProcesses | undefined
  readonly onServing: ((node: ComposedNode) => void) | undefined
}

/**
 * Runs the node until `stopRequested` resolves, then stops it. Throws Fault or UsageError where it cannot start or go on. A directory that
 * turns out to be an old copy is set aside, and the node goes on with an empty one, which the other members fill.
 */
export async function runNode(run: Run): Promise<'asked' | 'left'> {
  const { config, log } = run
  await beginAnew(run)
  const end = await runOnce(run)
  if (end === 'asked') return end
  switch (end.kind) {
    case 'config':
      throw new UsageError(end.message)
    case 'removed':
      throw new Fault(namingDirectory(end.message, config.dataDirectory))
    case 'clone':
      // The primary process marks the directory for all of them.
      if (config.core !== undefined) throw new Fault(end.message)
      throw new Fault(markAsClone(config.dataDirectory, end.message))
    case 'fault':
      if (end.isRefusal && (config.place ?? readFirstStart(config)?.place))
        throw placeRefused(config, end.message)
      throw new Fault(end.message)
    case 'stuck':
      throw new Fault(end.message)
    case 'superseded': {
      // The flag was for this directory. It would give the next one the place of this machine's successor.
      if (config.place?.of === config.name)
        throw new UsageError(
          `${end.message} Start it without --replace, which counts for an empty directory only.`,
        )
      // The workers go first: if the process ends in between, its next start finds the rest.
      if (end.withWorkers) await run.cores?.setAside(end.unmerged)
      const directory = await setAside(config, Date.now(), end.unmerged)
      const merge =
        end.unmerged === 'snapshot' || end.unmerged === 'old-copy'
          ? 'docs/operate/snapshots.md#writes-in-a-directory-that-was-set-aside says how to copy them'
          : '"rotunda restore OUT" merges them'
      const advice = `it may hold writes that the cluster lacks: "rotunda backup --data ${directory} OUT" reads them, and ${merge}`
      log.warn('set-aside', { reason: end.message, directory, advice })
      return runNode({ ...run, config: { ...config, join: end.join?.map(hostPort) ?? config.join } })
    }
    case 'left':
      // A worker's directory is set aside, and its member goes on.
      if (end.unmerged === undefined || config.core !== undefined) return 'left'
      throw new Fault(namingDirectory(end.message, config.dataDirectory))
    default:
      return end.kind satisfies never
  }
}

/** Sets aside the directories of a former member, if `join` has asked for it. */
async function beginAnew({ config, cores, log }: Run): Promise<void> {
  const first = readFirstStart(config)
  if (!first?.isAnew) return
  await cores?.setAside(undefined)
  if (hasData(config.dataDirectory)) {
    const directory = await setAside(config, Date.now())
    log.warn('set-aside', { reason: 'This host joins anew.', directory })
  }
  writeFirstStart(config, { ...first, isAnew: false })
}

async function runOnce({
  config,
  settingsFile,
  secret,
  log,
  stopRequested,
  processes,
  cores,
  onServing,
}: Run): Promise<End> {
  await checkPeerListen(config.peerListen)
  const first = readFirstStart(config)
  const composed = await composeNode(
    { ...withFirstStart(config, first), keepsWorkingDirectory: true },
    secret,
    log,
    {
      processes,
      cores,
      settingsFile,
    },
  )
  const { node, api } = composed
  node.supervisor.onCores = (names) => cores?.want(names)
  const broken = new Promise<End>((resolve) => {
    node.supervisor.onFatal = resolve
  })
  await listen(api, config.listen)
  const started = new Promise<StartFailure | undefined>((resolve) => node.supervisor.start(resolve))
  onServing?.(composed)
  const early = await Promise.race([started, broken, stopRequested])
  if (early === undefined) log.info('ready', readyFields(config))
  const over = new AbortController()
  if (early === undefined && first !== undefined)
    void finishFirstStart(composed, config, first, log, over.signal)
  const end = early ?? (await Promise.race([broken, stopRequested.then(() => drain(composed, config, log))]))
  over.abort()
  if (end === 'asked') log.info('stopping')
  else if (end.kind === 'left' && !end.unmerged) log.info('stopping', { reason: end.message })
  else log.error('stopping', { reason: end.message })
  // Refuse new requests, finish those in flight, then close the node. Stuck storage prevents the last two.
  const late = setTimeout(
    () => fatalExit(log, 'gave-up', 'stopping takes too long; giving up'),
    STOP_TIMEOUT_MS,
  )
  const isStuck = end !== 'asked' && end.kind === 'stuck'
  const stopNode = () => new Promise<void>((resolve) => node.supervisor.stop(resolve))
  // A node that has left serves nothing any more. Its port closes last, which tells `leave --wait` that its directory is free.
  const hasLeft = end !== 'asked' && end.kind === 'left'
  if (hasLeft) await stopNode()
  await composed.api.close(isStuck ? limits.closeDrainMs : undefined)
  if (isStuck) fatalExit(log, 'gave-up', end.message)
  if (!hasLeft) await stopNode()
  await endAudit(composed.audit, end === 'asked' ? undefined : end)
  clearTimeout(late)
  log.info('stopped')
  return end
}

/** Keeps serving for --drain while the readiness check fails, so that balancers move away. */
async function drain(
  { node, api }: ComposedNode,
  { drainMs }: NodeConfig,
  log: ProcessLog,
): Promise<'asked'> {
  node.supervisor.drain()
  if (drainMs === 0) return 'asked'
  api.drain()
  log.info('draining', { seconds: drainMs / 1000 })
  return sleep(drainMs, 'asked', { ref: false })
}

function readyFields(config: NodeConfig): Record<string, unknown> {
  const { core, peerAdvertise, advertise, tls } = config
  const listen = core === undefined ? config.listen : advertise
  return {
    url: `${tls === undefined ? 'http' : 'https'}://${coreAddress(hostPortText(listen), core)}`,
    ...(hostPortText(advertise) !== hostPortText(listen) && { advertised: hostPortText(advertise) }),
    peer: coreAddress(hostPortText(peerAdvertise), core),
    version: VERSION,
    pid: process.pid,
    afterMs: Math.round(performance.now()),
  }
}
