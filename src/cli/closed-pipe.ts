/** Notices that the reader of standard output has gone, for commands that may not write again for a long time. */
import { fstatSync } from 'node:fs'

const STDOUT = 1
const CHECK_MS = 200

/**
 * Resolves when standard output is a pipe that its reader has closed, as after `| grep -m1`. It keeps no process alive.
 * Without the native core it never resolves, and the next write finds out.
 */
export async function untilPipeCloses(): Promise<void> {
  const output = fstatSync(STDOUT)
  const kernel =
    output.isFIFO() || output.isSocket() ? await import('../kernel/index.js').catch(withoutCore) : undefined
  await new Promise<void>((resolve) => {
    if (kernel === undefined) return
    const timer = setInterval(() => {
      if (!kernel.isReaderGone(STDOUT)) return
      clearInterval(timer)
      resolve()
    }, CHECK_MS).unref()
  })
}

/** Commands that only talk to nodes run on platforms for which the core is not built. */
function withoutCore(error: { readonly code?: string }): undefined {
  if (!error.code?.startsWith('KERNEL_')) throw error
}
