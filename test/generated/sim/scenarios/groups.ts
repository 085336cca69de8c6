/** A client lists the quiet keys of a grouped bucket while they are written, within groups and across them. */
import type { Listed } from '../../../../src/node/1-base/api/requests.js'
import { Caller, type ClientWorld } from '../caller.js'
import type { WriteHistory } from '../check/watch-check.js'
import type { Prng } from '../prng.js'
import { drawRange, inRange, requestOf, textOf } from './listings.js'
import type { ScenarioScheduler } from './scheduler.js'

export const GROUP_PREFIXES: readonly string[] = ['', 'a', 'a/', 'a/', 'a/1', 'b/', 'b/1/', 'c/']
const BOUNDS = ['', '', 'a/', 'a/2', 'a/7', 'b/5']
const THINK_MS = 100

/** A page must be in order, and have each key of its part of the range that was live throughout. */
export function listGroups(
  deps: ClientWorld,
  prng: Prng,
  history: WriteHistory,
  scheduler: ScenarioScheduler,
): void {
  const { world, violations, counters } = deps
  const caller = new Caller(deps, prng.split('ways'))
  const again = () => scheduler.later(prng.exponential(THINK_MS), list)
  const list = (): void => {
    const host = prng.pick(world.hosts)
    if (host.state !== 'up') return again()
    const drawn = drawRange(prng, 1)
    const bounds =
      drawn.start === ''
        ? { prefix: prng.pick(GROUP_PREFIXES), end: '' }
        : { prefix: '', start: prng.pick(BOUNDS), end: prng.pick(BOUNDS) }
    const range = { ...drawn, ...bounds }
    const request = {
      ...requestOf(range, undefined, prng.pick([3, 100])),
      bucket: Buffer.from(history.bucket),
    }
    const what = `the listing of ${JSON.stringify(range)} at ${host.name}`
    const liveBefore = new Set(history.liveKeys())
    const judge = ({ keys, next }: Listed): void => {
      const shown = keys.map(textOf)
      const isCovered = (key: string) =>
        next === undefined || (range.reverse ? key >= textOf(next) : key <= textOf(next))
      const owed = history.liveKeys().filter((key) => liveBefore.has(key))
      const expected = inRange(new Set([...shown, ...owed]), range).filter(isCovered)
      if (shown.join() !== expected.join())
        violations.add('listing', `${what} shows [${shown}], not [${expected}]`)
      if (shown.length > 0 && range.prefix.includes('/')) counters.count('pages of a group listed')
    }
    caller.ask<Listed>(
      {
        host,
        what,
        timeoutMs: 2_000,
        answered: (page) => {
          if (page.status === 'ok') judge(page)
          again()
        },
        silence: again,
      },
      (deadlineMs, done) => host.node?.list({ ...request, deadlineMs }, done),
    )
  }
  again()
}
