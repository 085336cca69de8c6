/** Writes that others wait for, beside the same writes without them. */
import { deepEqual } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Bucket, Mirror } from '../../../src/client/node.js'
import { atEnd } from '../../support/harness/run.js'
import { type Job, times, type Use } from './use.js'

type Ticket = { rank: number }

const PREFIXES = 100
const CATCH_UP_MS = 10_000
const prefixOf = (i: number) => `user-${i % PREFIXES}/`

/** The writes go to one key of each prefix in turn, and each mirror shows one prefix. */
function besideMirrors(
  text: string,
  open: (tickets: Bucket<Ticket>, prefix: string) => Promise<Mirror<Ticket>>,
): Use {
  return {
    text: [text, 'the same without them'],
    size: PREFIXES,
    async prepare({ db, name }, size) {
      const [watched, plain] = [db.bucket<Ticket>(name), db.bucket<Ticket>(`${name}-plain`)]
      for (const bucket of [watched, plain]) await bucket.index('rank', { grouped: true }).create()
      const mirrors = await Promise.all(times(size, (i) => open(watched, prefixOf(i))))
      atEnd(() => Promise.all(mirrors.map((mirror) => mirror.close())))
      const sets = (bucket: Bucket<Ticket>): Job => ({
        run: (turn) => bucket.set(`${prefixOf(turn)}ticket`, { rank: turn }),
      })
      const check = async () => {
        const key = `${prefixOf(0)}ticket`
        const [{ value }, endMs] = [await watched.get(key), performance.now() + CATCH_UP_MS]
        while (!isDeepStrictEqual(mirrors[0]!.get(key), value) && performance.now() < endMs) await sleep(20)
        deepEqual(mirrors[0]!.get(key), value)
      }
      return { use: sets(watched), baseline: sets(plain), check }
    },
  }
}

export const WATCHES: Record<string, Use> = {
  'watched-set': besideMirrors('`set` beside # mirrors of prefixes', (tickets, prefix) =>
    tickets.mirror({ prefix }),
  ),
  'window-set': besideMirrors('`set` beside # live windows', (tickets, prefix) =>
    tickets.index('rank', { grouped: true }).mirror({ prefix, limit: 5 }),
  ),
}
