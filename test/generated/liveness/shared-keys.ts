/** Calls whose results are checked against each other: they show what avoidance and retries cost. */
import type { Client } from '../../../src/client/client.js'
import type { ClientNetwork } from './client-network.js'

export const COUNTED = 'counted'
export const REWRITTEN = 'rewritten'
const ROUND_MS = 1_000

/** An acknowledged increment. */
export interface Increment {
  /** An update with `w: 'local'` is only `ordered` by the first owner. The others are exact. */
  readonly kind: 'document' | 'plain' | 'ordered' | 'atomic'
  readonly key: string
  /** When it began, since the onset. */
  readonly atMs: number
  /** An earlier one has read the same count, so the two added only one. */
  readonly isLost: boolean
  readonly isMarked: boolean
  /** It or that earlier one was sloppy: its node lacked a majority of the owners. */
  readonly isSloppy: boolean
}

/** Each second, all clients add one at the same time. One that is still busy leaves the round out. */
export async function countTogether(
  network: ClientNetwork,
  clients: readonly Client[],
  { kind, key }: Pick<Increment, 'kind' | 'key'>,
  forMs: number,
): Promise<Increment[]> {
  const [increments, read] = [[] as Increment[], new Map<number, boolean>()]
  const busy = new Map<Client, Promise<unknown>>()
  const add = async (db: Client, atMs: number) => {
    let count = 0
    const addOne = (before: unknown) => {
      count = Object(before).count ?? 0
      return { count: count + 1 }
    }
    const result = await (kind === 'atomic'
      ? db.atomic(`${COUNTED} atomic`).update(key, addOne)
      : kind === 'plain'
        ? db.bucket(COUNTED).update(key, addOne)
        : db.documents(COUNTED, kind === 'ordered' ? { w: 'local', rerun: true } : {}).update(key, addOne))
    const { sloppy, unordered } = Object(result)
    const [isMarked, isSloppy] = [Boolean(sloppy || unordered), Boolean(sloppy || read.get(count))]
    increments.push({ kind, key, atMs, isLost: read.has(count), isMarked, isSloppy })
    read.set(count, isSloppy)
  }
  const everyMs = kind === 'atomic' ? 2 * ROUND_MS : ROUND_MS
  for (let atMs = 0; atMs < forMs; atMs += everyMs) {
    for (const db of clients) {
      const end = () => busy.delete(db)
      if (!busy.has(db)) busy.set(db, add(db, atMs).then(end, end))
    }
    await network.sleep(everyMs)
  }
  await Promise.all(busy.values())
  return increments
}

/** A key that one client has written twice in a row, as it reads after the faults. */
export type Rewritten = 'right' | 'siblings' | 'wrong'

type Step = (db: Client, key: string, value: number) => Promise<unknown>
const set: Step = (db, key, value) => db.bucket(REWRITTEN).set(key, value)

/** A late attempt of the first write must not undo the second, or stay beside it. */
export const REWRITES: readonly { readonly first: string; readonly steps: readonly [Step, Step] }[] = [
  { first: 'set', steps: [set, set] },
  { first: 'delete', steps: [(db, key) => db.bucket(REWRITTEN).delete(key), set] },
  { first: 'put', steps: [(db, key, value) => db.bucket(REWRITTEN).put(key, value, { context: null }), set] },
]

export async function readRewritten(db: Client, key: string): Promise<Rewritten> {
  const { versions } = await db.bucket(REWRITTEN).versions(key, { r: 'all' })
  const values = versions.map(({ value }) => value)
  return !values.includes(2) ? 'wrong' : values.length > 1 ? 'siblings' : 'right'
}
