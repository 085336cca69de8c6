/** What the engines share for `Engine.rewrite`. */
import { readdir } from 'node:fs/promises'
import { setTimeout } from '../../common/real-timers.js'
import { EngineError, type Rewrite } from '../../ports/engine.js'
import { syncDirectory, toCompletion } from '../files.js'

/** Yields after each step, with the share that is done. */
export type RewriteSteps = AsyncGenerator<number, void>

const POLL_MS = 100
const POLLS = 600
const MiB = 1024 * 1024

export function rewriteOf(steps: RewriteSteps): Rewrite {
  return {
    step: (done) =>
      toCompletion(
        steps.next().then((next) => (next.done ? 1 : Math.min(next.value, 0.99))),
        done,
      ),
    abandon: () => void steps.return().catch(() => {}),
  }
}

/** Takes steps that only wait, for a minute at least. `obstacle` says why, and is the error if it lasts. */
export async function* waitWhile(share: number, obstacle: () => Promise<string | undefined>): RewriteSteps {
  for (let polls = 0; ; polls++) {
    const reason = await obstacle()
    if (reason === undefined) return
    if (polls === POLLS) throw new EngineError('unavailable', reason)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
    yield share
  }
}

/** An engine deletes a replaced file only when its last reader is done, and tells nobody if that fails. */
export async function* untilDeleted(
  directory: string,
  names: readonly string[],
  isInUse = (_name: string) => false,
): RewriteSteps {
  const replaced = new Set(names)
  yield* waitWhile(1, async () => {
    const left = (await readdir(directory)).find((name) => replaced.has(name) && !isInUse(name))
    return left && `the old file ${left} in ${directory} was not deleted`
  })
  await syncDirectory(directory)
}

export function lacksRoom(neededBytes: number, freeBytes: number): EngineError {
  const [needed, free] = [neededBytes, freeBytes].map((bytes) => Math.ceil(bytes / MiB))
  return new EngineError(
    'full',
    `compaction needs up to ${needed} MiB of free space, and ${free} MiB are free: free some space, or delete more keys`,
  )
}
