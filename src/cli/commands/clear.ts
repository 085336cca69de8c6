/** `rotunda clear BUCKET`: deletes all its keys, or those with a prefix. */

import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { connectClient, faultOf } from '../remote/client.js'
import { refuseOtherKind, warnOfOtherKind } from '../remote/other-kind.js'
import { LiveLine, oneLine, printError, printJson, printLine } from '../terminal.js'

/** Per step. Long enough to outlast overload or a brief outage of a node. */
const TIMEOUT_MS = 30_000
const EXIT_INTERRUPTED = 130

export async function clear({ settings, operands }: Invocation): Promise<number> {
  const [bucket] = operands as [string]
  const { prefix } = settings
  // A shell variable that is not set must not widen the clear to the whole bucket.
  if (prefix === '') throw new UsageError('--prefix is empty; leave it out to delete all keys of the bucket')
  const client = await connectClient(settings.urls, { timeoutMs: settings.timeout ?? TIMEOUT_MS })
  let deleted = 0
  const onProgress = (count: number): void => {
    deleted = count
  }
  const amount = () => `${deleted.toLocaleString('en-US')} ${deleted === 1 ? 'key' : 'keys'}`
  const line = new LiveLine(() => `${amount()} deleted`)
  const interrupted = new AbortController()
  const interrupt = () => interrupted.abort()
  process.once('SIGINT', interrupt)
  try {
    await (settings.atomic ? client.atomic(bucket) : client.bucket(bucket))
      .clear({ ...(prefix && { prefix }), onProgress, signal: interrupted.signal })
      .finally(() => line.end())
  } catch (error) {
    const stopped = `stopped after at least ${amount()}; the same command deletes the rest`
    if (interrupted.signal.aborted) {
      printError(stopped)
      return EXIT_INTERRUPTED
    }
    const fault = faultOf(error)
    throw fault instanceof Fault && deleted > 0 ? new Fault(`${fault.message} (${stopped})`) : fault
  } finally {
    process.off('SIGINT', interrupt)
    await client.close()
  }
  if (deleted === 0) await refuseOtherKind(bucket, settings)
  if (settings.json) await printJson({ deleted })
  else await printLine(`Deleted ${amount()} of ${oneLine(bucket)}.`)
  await warnOfOtherKind(bucket, settings)
  return 0
}
