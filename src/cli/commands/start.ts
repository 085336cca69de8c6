import type { Invocation } from '../../config.js'
import { checkAuditLog } from '../../io/audit-log.js'
import { checkCertificate } from '../../io/certificate.js'
import { systemErrorText, UsageError } from '../errors.js'
import type { ComposedNode } from '../startup/compose.js'
import { CoreProcesses, processesOf, withCores } from '../startup/core-processes.js'
import { prepareDataDirectory } from '../startup/data-directory.js'
import { withPorts } from '../startup/listen.js'
import { exposure, type NodeConfig, nodeConfig, secretOf } from '../startup/node-config.js'
import { onNpmGone, onParentGone, onStopSignals } from '../stop-signal.js'

/** A reader of the log gets so long for its last lines. */
const LOG_FLUSH_MS = 1_000
/** What is written to the standard streams at the end is out by then, and process.exit, which would wait for what hangs, comes later (src/main.ts). */
const LINGER_MS = 400

/** `rotunda start`: one node, until it is told to stop. */
export async function start(invocation: Invocation): Promise<number> {
  let forceExit = () => process.exit(1)
  const stopRequested = untilStopRequested(invocation.settings.stopWithParent, () => forceExit())
  const { warnings } = invocation
  await serve({
    config: configOf(invocation),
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
  /** Of its member, which share what the machine has, where this is a further one. Undefined: it is the first, and looks after the others. */
  readonly processes: number | undefined
  readonly warnings: readonly string[]
  readonly stopRequested: Promise<'asked'>
  /** Says how the process can end at once from now on. */
  setForceExit(end: () => never): void
  /** It answers clients and other nodes; again where it begins anew. */
  onServing?(node: ComposedNode): void
}

/** One process of a node, until it is told to stop, or has left the cluster. */
export async function serve({ config: given, ...serving }: ServeOptions): Promise<'asked' | 'left'> {
  const { stopRequested, setForceExit } = serving
  const isFirst = serving.processes === undefined
  const wanted = await withPorts(given)
  if (wanted.tls !== undefined) await checkCertificate(wanted.tls)
  if (wanted.auditLog !== undefined) await checkAuditLog(wanted.auditLog)
  // RocksDB makes its files with the mode that this leaves: for this user alone.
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
  // Whatever is thrown where nobody expected it leaves the node in a state that nobody knows. The disk is safe to stop on.
  process.on('uncaughtException', (error) => {
    const reason = systemErrorText(error) ?? `a bug, whose stack is in the log: ${error}`
    fatalExit(log, 'uncaught', reason, { error })
  })
  if (isFirst)
    for (const warning of [...warnings, ...secret.warnings, ...exposure(config)])
      log.warn('unsafe', { warning })
  for (const warning of serving.warnings) log.warn('configuration', { warning })
  const { runNode } = await import('../startup/run-node.js')
  const { releaseMemoryWhenIdle } = await import('../startup/idle-memory.js')
  releaseMemoryWhenIdle()
  try {
    const end = await runNode({
      config,
      secret,
      log,
      stopRequested,
      processes,
      cores,
      onServing: serving.onServing,
    })
    // Its other processes have partitions to hand over, too.
    if (end === 'left') await Promise.race([cores?.gone(), stopRequested])
    return end
  } finally {
    await cores?.stop()
    await log.written(LOG_FLUSH_MS)
    if (config.stopWithParent) process.stdin.destroy()
    // Where a call to the disk never comes back, neither would the end of the event loop, nor process.exit.
    setTimeout(() => endProcess(Number(process.exitCode)), LINGER_MS).unref()
  }
}

/** Where it cannot be used there is no log yet, and what was hardly meant may well be the reason. */
function configOf(invocation: Invocation): NodeConfig {
  try {
    return nodeConfig(invocation)
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    throw new UsageError([error.message, ...invocation.warnings].join('; '))
  }
}

/** Resolves when somebody wants this process to stop. Asked a second time it ends at once. */
function untilStopRequested(stopWithParent: boolean, forceExit: () => never): Promise<'asked'> {
  return new Promise((resolve) => {
    onStopSignals(() => resolve('asked'), forceExit)
    if (stopWithParent) onParentGone(() => resolve('asked'))
    onNpmGone(() => resolve('asked'))
  })
}
