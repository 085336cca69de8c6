/**
 * `rotunda/better-auth`: its sessions, one-time tokens and rate limits: `betterAuth({ secondaryStorage: rotundaStorage(db), … })`.
 *
 * All of them are atomic keys, so a token is used once and a sign-out is seen at once, by every replica. A value that is too
 * large for one, such as the session of a user with an inline picture, is in the plain bucket of the same name. Its atomic
 * key then holds `true`, and still decides whether it exists.
 *
 * better-auth changes a session by a `get` and a `set`, which would undo a sign-out between them. So a deleted session leaves
 * a mark in its key, and a session is saved by a conditional write that fails on that mark.
 */
import type { AtomicRead } from '../../client/atomic/atomic.js'
import type { Client } from '../../client/client.js'
import type { RotundaError } from '../../client/errors.js'
import { newest } from '../../client/merges.js'
import { ttlMsOfSeconds } from '../durations.js'
import { anyKey } from '../keys.js'
import { Counters } from '../rate-limits/counters.js'
import { checkStoreOptions } from '../store-options.js'
import type { TimeLeft } from '../turns.js'

export interface RotundaStorageOptions {
  /** Default `better-auth`. */
  readonly bucket?: string | undefined
}

/** Times to live are seconds. The functions need no `this`. */
export interface SecondaryStorage {
  readonly get: (key: string) => Promise<string | null>
  readonly getAndDelete: (key: string) => Promise<string | null>
  readonly increment: (key: string, ttl: number) => Promise<number>
  readonly set: (key: string, value: string, ttl?: number) => Promise<void>
  readonly delete: (key: string) => Promise<void>
}

type Stored = string | number | true | []

/** The mark of a deleted session. */
const SIGNED_OUT: Stored = []
/** Longer than any request is under way. */
const SIGNED_OUT_MS = 3_600_000
/** The keys that better-auth gives to sessions, unless a hook changes them. */
const TOKEN = /^[a-zA-Z0-9]{32}$/

function isSignedOut(value: Stored | undefined): boolean {
  return Array.isArray(value)
}

function isSession(name: string, text: string | null): boolean {
  try {
    return JSON.parse(text!).session.token === name
  } catch {
    return false
  }
}

export function rotundaStorage(
  db: Pick<Client, 'atomic' | 'bucket'>,
  given: RotundaStorageOptions = {},
): SecondaryStorage {
  checkStoreOptions('rotundaStorage', given)
  const { bucket = 'better-auth' } = given
  const counters = new Counters(db, { bucket })
  const { calls } = counters
  const values = calls.db.atomic<Stored>(bucket)
  const large = (calls.db as typeof db).bucket<string>(bucket, { merge: newest })

  function inTurn<Result>(name: string, work: (key: string, left: TimeLeft) => Promise<Result>) {
    const key = anyKey(name)
    return calls.awaited(counters.turns.alone(key, (left) => work(key, left)))
  }

  async function textOf(key: string, { value }: AtomicRead<Stored>, left: TimeLeft): Promise<string | null> {
    if (value === true) return (await large.get(key, left())).value ?? null
    return value === undefined || isSignedOut(value) ? null : String(value)
  }

  /** Every request reads its session, so reads that wait together share one. */
  const read = async (key: string, _: unknown, left: TimeLeft) =>
    await textOf(key, await values.get(key, left()), left)

  /** If this fails, the value stays hidden until it expires. */
  const deleteLarge = (key: string, left: TimeLeft) => large.delete(key, left()).catch(() => {})

  async function take(key: string, left: TimeLeft): Promise<string | null> {
    const taken = await values.take(key, left())
    if (taken.value !== true) return await textOf(key, taken, left)
    const { value, context } = await large.get(key, left())
    if (context !== null) await large.delete(key, { ...left(), context }).catch(() => {})
    return value ?? null
  }

  /** False if the session was signed out. */
  async function writeSession(key: string, value: Stored, ttlMs: number, left: TimeLeft): Promise<boolean> {
    let state: { value?: Stored | undefined; version?: number | undefined } = await values.get(key, left())
    while (!isSignedOut(state.value)) {
      const { version } = state
      const options = { ...left(), ttlMs }
      const outcome = await (version
        ? values.replace(key, value, { ...options, version })
        : values.create(key, value, options))
      if (outcome.written) return true
      state = outcome
    }
    return false
  }

  return {
    get: async (name) => await calls.awaited(counters.turns.shared(anyKey(name), undefined, read)),
    getAndDelete: async (name) => await inTurn(name, take),
    increment: async (name, ttl) => (await counters.hit(name, ttl * 1_000)).hits,
    delete: async (name) =>
      await inTurn(name, async (key, left) => {
        const stored = await values.get(key, left())
        if (
          !TOKEN.test(name) &&
          !isSignedOut(stored.value) &&
          !isSession(name, await textOf(key, stored, left))
        )
          return void (await take(key, left))
        await values.set(key, SIGNED_OUT, { ...left(), ttlMs: SIGNED_OUT_MS })
        if (stored.value === true) await deleteLarge(key, left)
      }),
    set: async (name, text, ttl) =>
      await inTurn(name, async (key, left) => {
        const ttlMs = ttlMsOfSeconds(ttl) ?? Number.POSITIVE_INFINITY
        const write = (value: Stored) =>
          isSession(name, text)
            ? writeSession(key, value, ttlMs, left)
            : values.set(key, value, { ...left(), ttlMs })
        try {
          await write(text)
        } catch (error) {
          if ((error as RotundaError)?.code !== 'TOO_LARGE') throw error
          await large.set(key, text, { ...left(), ttlMs })
          if (!(await write(true))) await deleteLarge(key, left)
        }
      }),
  }
}
