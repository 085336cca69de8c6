import { statSync } from 'node:fs'
import type { ComposedNode } from '../../assembly/compose.js'
import { CoreProcesses, processesOf, withCores } from '../../assembly/core-processes.js'
import { prepareDataDirectory } from '../../assembly/data-directory.js'
import { withPorts } from '../../assembly/listen.js'
import type { SettingsFile } from '../../assembly/next-start.js'
import { systemErrorText, UsageError } from '../../config/errors.js'
import { exposure, type NodeConfig, nodeConfig, secretOf } from '../../config/node-config.js'
import type { Invocation } from '../../config/settings.js'
import { checkAuditLog } from '../../io/audit-log.js'
import { checkCertificate } from '../../io/certificate.js'
import { onNpmGone, onParentGone, onStopSignals } from '../stop-signal.js'

/** How long to wait at exit for the log's reader. */
const LOG_FLUSH_MS = 1_000
/**
 * Long enough to flush the standard streams. Shorter than the delay of process.exit in src/main.ts, which would wait
 * for hung I/O.
 */
const LINGER_MS = 400

/** `rotunda start`: one node, until it is told to stop. */
export async function start(invocation: Invocation): Promise<number> {
  let forceExit = () => process.exit(1)
  const stopRequested = untilStopRequested(invocation.settings.stopWithParent, () => forceExit())
  const { warnings, settings, resolveAgain } = invocation
  await serve({
    config: configOf(invocation),
    settingsFile:
      settings.config === undefined
        ? undefined
        : { path: settings.config, read: () => nodeConfig(resolveAgain()) },
    processes: undefined,
    warnings,
    stopRequested,
    setForceExit: (end) => {
      forceExit = end
    },
  })
  return 0
}

interface ServeOptions {
  readonly config: NodeConfig
  readonly settingsFile?: SettingsFile | undefined
  /**
   * For a worker, the number of processes that share the host. Undefined for the primary, which supervises the
   * workers.
   */
  readonly processes: number | undefined
  readonly warnings: readonly string[]
  readonly stopRequested: Promise<'asked'>
  /** Registers the function that ends the process immediately. */
  setForceExit(end: () => never): void
  /** Called when the node accepts connections, and again if it restarts within this process. */
  onServing?(node: ComposedNode): void
}

/** A root shell on a set-up host has the node's settings. The unit's user could not open the files of such a start. */
function refuseRoot({ joinOnly, dataDirectory }: NodeConfig): void {
  if (joinOnly && process.geteuid?.() === 0 && statSync(dataDirectory, { throwIfNoEntry: false })?.uid)
    throw new UsageError(
      `${dataDirectory} is not root's: use "systemctl start rotunda", or put "runuser -u rotunda --" before this command`,
    )
}

/** One process of a node, until it is told to stop, or has left the cluster. */
export async function serve({ config: given, ...serving }: ServeOptions): Promise<'asked' | 'left'> {
  const { stopRequested, setForceExit } = serving
  const isFirst = serving.processes === undefined
  const wanted = await withPorts(given)
  if (wanted.tls !== undefined) await checkCertificate(wanted.tls)
  if (wanted.auditLog !== undefined) await checkAuditLog(wanted.auditLog)
  refuseRoot(wanted)
  // RocksDB's files get their mode from the umask. Keep them private.
  process.umask(0o077)
  const warnings = prepareDataDirectory(wanted.dataDirectory)
  const config = isFirst ? withCores(wanted) : wanted
  const secret = secretOf(config)
  const { processLog } = await import('../../io/log.js')
  const readable = process.stdout.isTTY === true
  const log = processLog({ level: config.logLevel, node: config.name, readable })
  const { endProcess } = await import('../../kernel/index.js')
  const { fatalExit } = await import('../startup/fatal-exit.js')
  const processes = serving.processes ?? processesOf(config)
  const cores = isFirst
    ? new CoreProcesses({ config: { ...config, secretFile: secret.path }, log, processes })
    : undefined
  setForceExit(() => {
    cores?.kill()
    return endProcess(1)
  })
  // An uncaught exception leaves the node in an unknown state. Exiting is safe for the data on disk.
  process.on('uncaughtException', (error) => {
    const reason = systemErrorText(error) ?? `a bug, whose stack is in the log: ${error}`
    fatalExit(log, 'uncaught', reason, { error })
  })
  if (isFirst)
    for (const warning of [...warnings, ...secret.warnings, ...exposure(config)])
      log.warn('unsafe', { warning })
  for (const warning of serving.warnings) log.warn('configuration', { warning })
  const { runNode } = await import('../startup/run-node.js')
  const { collector, releaseMemoryWhenIdle } = await import('../startup/idle-memory.js')
  const { releaseMemoryWhenTight } = await import('../startup/memory-pressure.js')
  const { freeDeadBuffers } = await import('../startup/dead-buffers.js')
  const collect = collector()
  freeDeadBuffers(collect)
  releaseMemoryWhenIdle(collect)
  releaseMemoryWhenTight(processes, collect)
  try {
    const end = await runNode({
      config,
      settingsFile: serving.settingsFile,
      secret,
      log,
      stopRequested,
      processes,
      cores,
      onServing: serving.onServing,
    })
    // The workers have partitions to transfer too.
    if (end === 'left') await Promise.race([cores?.gone(), stopRequested])
    return end
  } finally {
    await cores?.stop()
    await log.written(LOG_FLUSH_MS)
    if (config.stopWithParent) process.stdin.destroy()
    // A hung disk call would block both the event loop's end and process.exit.
    setTimeout(() => endProcess(Number(process.exitCode)), LINGER_MS).unref()
  }
}

/** Adds the warnings to a usage error: there is no log yet, and they may explain it. */
function configOf(invocation: Invocation): NodeConfig {
  try {
    return nodeConfig(invocation)
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    throw new UsageError([error.message, ...invocation.warnings].join('; '))
  }
}

/** A second stop signal calls `forceExit`. */
function untilStopRequested(stopWithParent: boolean, forceExit: () => never): Promise<'asked'> {
  return new Promise((resolve) => {
    onStopSignals(() => resolve('asked'), forceExit)
    if (stopWithParent) onParentGone(() => resolve('asked'))
    onNpmGone(() => resolve('asked'))
  })
}
