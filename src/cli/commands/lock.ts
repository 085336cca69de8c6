/** `rotunda lock BUCKET KEY -- COMMAND…`: runs a command while it holds a lock. */
import { constants, hostname } from 'node:os'
import type { AtomicBucket } from '../../client/atomic/atomic.js'
import type { Lock } from '../../client/atomic/lock.js'
import { RotundaError } from '../../client/errors.js'
import { DEFAULT_LEASE_MS } from '../../common/values/lock-value.js'
import { Fault } from '../../config/errors.js'
import { type Invocation, LOCK_VERSION_VARIABLE } from '../../config/settings.js'
import { shownKey } from '../../io/plain-json.js'
import { endsAtHangup, hasControllingTerminal } from '../hangup.js'
import { inheritedDescriptors } from '../inherited-descriptors.js'
import { ProcessGroup } from '../process-group.js'
import { connectClient, faultOf } from '../remote/client.js'
import { checked64 } from '../remote/keys.js'
import { printError } from '../terminal.js'

/** EX_TEMPFAIL and EX_UNAVAILABLE of sysexits.h. */
const HELD = 75
const UNAVAILABLE = 69
/** As in a shell. */
const NOT_EXECUTABLE = 126
const NOT_FOUND = 127
const SIGNALLED = 128

const STOP_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGQUIT'] as const
const USER_SIGNALS = ['SIGUSR1', 'SIGUSR2'] as const
/** Processes that outlive the command get this long to finish. A filter of its output still has its last lines to write. */
const LEFTOVER_MS = 10_000
/** A lock counts as lost a tenth of its lease before it ends. The command gets most of that time to stop. */
const STOP_SHARE = 0.08
const LONGEST_STOP_MS = 10_000

export async function lock(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  const [bucket, name, ...command] = operands as [string, string, ...string[]]
  const key = settings.key64 ? Buffer.from(checked64(name, 'KEY'), 'base64url') : name
  const interrupted = new AbortController()
  const stdio = inheritedDescriptors()
  let group: ProcessGroup | undefined
  const stopping = new AbortController()
  const pass = (signal: NodeJS.Signals) =>
    group === undefined ? interrupted.abort(signal) : group.signal(signal)
  for (const signal of [...STOP_SIGNALS, ...USER_SIGNALS]) process.on(signal, pass)
  for (const signal of STOP_SIGNALS) process.on(signal, () => stopping.abort())
  const passesHangup = hangupRule()
  process.on('SIGHUP', () => passesHangup(group) && pass('SIGHUP'))
  let client: Awaited<ReturnType<typeof connectClient>> | undefined
  let held: Lock
  try {
    client = await connectClient(settings.urls, {})
    held = await acquire(client.atomic(bucket), key, invocation, interrupted.signal)
  } catch (error) {
    await client?.close()
    if (interrupted.signal.aborted) return codeOf(interrupted.signal.reason)
    const fault = faultOf(error)
    const { code, cause } = error as RotundaError
    if (!(fault instanceof Fault) || code === 'UNAUTHENTICATED' || code === 'FORBIDDEN') throw fault
    const holder = cause instanceof RotundaError && cause.code === 'LOCK_HELD' ? cause : undefined
    printError(
      holder ? `LOCK_HELD: the lock ${shownKey(bucket, name)} is not free: ${holder.message}` : fault.message,
    )
    return holder !== undefined || code === 'TIMEOUT' ? HELD : UNAVAILABLE
  }
  // Suspended, this process could not renew the lease, while the command would go on.
  process.on('SIGTSTP', () => {})
  const stopMs = Math.min((settings.lease ?? DEFAULT_LEASE_MS) * STOP_SHARE, LONGEST_STOP_MS)
  try {
    const env = { ...process.env, [LOCK_VERSION_VARIABLE]: `${held.version}` }
    group = new ProcessGroup(command, { env, stdio: stdio() }, stopMs)
    return await run(group, held, command[0]!, stopping.signal)
  } finally {
    await client.close()
  }
}

/**
 * Whether to pass SIGHUP on. Under `nohup`, a hangup must not end the job. Where there is no terminal to hang up, as in
 * a service, the signal asks a command that handles it to reload.
 */
function hangupRule(): (group: ProcessGroup | undefined) => boolean {
  const isService = !hasControllingTerminal()
  return (group) => endsAtHangup() || (isService && group?.mayHandleHangup === true)
}

/** A first request that does not wait finds out whether the cluster can serve the lock at all. */
async function acquire(
  locks: AtomicBucket<unknown>,
  key: string | Uint8Array,
  { settings }: Invocation,
  signal: AbortSignal,
): Promise<Lock> {
  const { noWait, lockTimeout: timeoutMs, lease: ttlMs, label = `${hostname()}:${process.pid}` } = settings
  const options = { ttlMs, label, signal }
  if (timeoutMs !== undefined && !noWait) return locks.lock(key, { ...options, timeoutMs })
  const free = await locks.tryLock(key, { ...options, ...(timeoutMs && { timeoutMs }) })
  if (free !== undefined) return free
  const holder = await locks.holder(key, { signal }).catch(() => undefined)
  const cause = new RotundaError({
    code: 'LOCK_HELD',
    message: `it is held by ${holder?.label || 'another'}`,
  })
  if (noWait) throw new RotundaError(cause, { cause })
  if (process.stderr.isTTY) printError(`waiting for the lock: ${cause.message}`)
  return locks.lock(key, { ...options, timeoutMs: Number.POSITIVE_INFINITY })
}

/** The lock is kept until all processes of the command have ended. */
async function run(
  group: ProcessGroup,
  { signal }: Lock,
  program: string,
  stopping: AbortSignal,
): Promise<number> {
  const lost = (): void => {
    printError(`LOCK_LOST: ${signal.reason.message}; stopping ${program}`)
    void group.stop()
  }
  if (signal.aborted) lost()
  else signal.addEventListener('abort', lost)
  try {
    const end = await group.ended
    if (!(await group.emptied(LEFTOVER_MS, stopping)) && !stopping.aborted && !signal.aborted)
      printError(`${program} ended ${LEFTOVER_MS / 1_000} s ago; stopping the processes that it has left`)
    // After a lost lock the exit code is never 0, even if the command's was.
    return typeof end === 'string' ? codeOf(end) : end || Number(signal.aborted)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    printError(code === 'ENOENT' ? `there is no command ${program}` : `${program} cannot be run: ${message}`)
    return code === 'ENOENT' ? NOT_FOUND : NOT_EXECUTABLE
  } finally {
    await group.stop()
    signal.removeEventListener('abort', lost)
  }
}

function codeOf(signal: NodeJS.Signals): number {
  return SIGNALLED + constants.signals[signal]
}
