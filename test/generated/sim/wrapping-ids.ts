/**
 * Request ids that wrap within a seed. A real lap takes hours, so no message outlives it. To keep that true, the range is
 * as small as it can be without reusing an id that was freed a moment ago. Ids that are in use come round all the time.
 */
import type { NodeOptions } from '../../../src/node/1-base/options.js'
import type { Limits } from './drawn-limits.js'
import type { Config } from './swarm.js'

/** Longer than any message of the seed is under way. Undefined if its ids do not wrap. */
function messageLifeMs({ names, chain }: Config): number | undefined {
  if (!names.has('small-limits')) return undefined
  return chain !== undefined || names.has('long-pause') || names.has('clones') ? 70_000 : 20_000
}

export function limitsOfIds(config: Config): Partial<Limits> {
  const forwardMemoryMs = messageLifeMs(config)
  return forwardMemoryMs === undefined ? {} : { forwardMemoryMs }
}

/** Returns the option for each start. No two processes share an id, as their random first ids ensure otherwise. */
export function wrappingIds(config: Config, onReuse: () => void) {
  const lifeMs = messageLifeMs(config)
  let highest = 0
  return (nowMs: () => number): Pick<NodeOptions, 'idCandidate'> => {
    if (lifeMs === undefined) return {}
    const issued: number[] = []
    const freed: { readonly id: number; readonly atMs: number }[] = []
    let turn = 0
    const pick = (isInUse: (id: number) => boolean): number => {
      while (issued.length > 0 && !isInUse(issued[0]!)) freed.push({ id: issued.shift()!, atMs: nowMs() })
      if (issued.length > 0 && turn++ % 2 === 0) return issued.shift()!
      // A request may arrive late, and be remembered or answered for as long again.
      if (freed.length === 0 || nowMs() - freed[0]!.atMs < 2 * lifeMs) return ++highest
      onReuse()
      return freed.shift()!.id
    }
    return {
      idCandidate(isInUse) {
        issued.push(pick(isInUse))
        return issued.at(-1)!
      },
    }
  }
}
