/** Notices that the reader of an output has gone, for commands that may not write again for a long time. */
import { type BigIntStats, fstatSync, statSync } from 'node:fs'

const CHECK_MS = 200

/**
 * Node's module loader looks at the result of the last plain `stat`. If that was of a pipe, it stops following symbolic
 * links, and a linked CommonJS package, as pnpm installs it, has no exports. `bigint` results are kept apart.
 */
export function statOf(file: number | string): BigIntStats {
  return typeof file === 'number' ? fstatSync(file, { bigint: true }) : statSync(file, { bigint: true })
}

export function isPipe(descriptor: number): boolean {
  const file = statOf(descriptor)
  return file.isFIFO() || file.isSocket()
}

/**
 * Resolves when one of the descriptors is a pipe that its reader has closed, as after `| grep -m1`. It keeps no process
 * alive. It never resolves after `withinMs`, nor without the native core.
 */
export async function untilPipeCloses(
  descriptors: readonly number[],
  withinMs = Number.POSITIVE_INFINITY,
): Promise<void> {
  const pipes = descriptors.filter(isPipe)
  const kernel = pipes.length > 0 ? await import('../kernel/index.js').catch(withoutCore) : undefined
  const untilMs = performance.now() + withinMs
  await new Promise<void>((resolve) => {
    if (kernel === undefined) return
    const timer = setInterval(() => {
      const isClosed = pipes.some((pipe) => kernel.isReaderGone(pipe))
      if (isClosed || performance.now() > untilMs) clearInterval(timer)
      if (isClosed) resolve()
    }, CHECK_MS).unref()
  })
}

/** Commands that only talk to nodes run on platforms for which the core is not built. */
function withoutCore(error: { readonly code?: string }): undefined {
  if (!error.code?.startsWith('KERNEL_')) throw error
}
