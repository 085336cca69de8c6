/**
 * `rotunda/better-auth`: its sessions, one-time tokens and rate limits: `betterAuth({ secondaryStorage: rotundaStorage(db), … })`.
 *
 * All of them are atomic keys, so a token is used once and a sign-out is seen at once, by every replica. A value that is too
 * large for one, such as the session of a user with an inline picture, is in the plain bucket of the same name. Its atomic
 * key then holds `true`, and still decides whether it exists.
 */
import type { AtomicRead } from '../client/atomic.js'
import type { Client } from '../client/client.js'
import type { RotundaError } from '../client/errors.js'
import { newest } from '../client/merges.js'
import { Counters } from './counters.js'
import { ttlMsOfSeconds } from './durations.js'
import { anyKey } from './keys.js'

export interface RotundaStorageOptions {
  /** Default `better-auth`. */
  readonly bucket?: string
}

/** Times to live are seconds. The functions need no `this`. */
export interface SecondaryStorage {
  readonly get: (key: string) => Promise<string | null>
  readonly getAndDelete: (key: string) => Promise<string | null>
  readonly increment: (key: string, ttl: number) => Promise<number>
  readonly set: (key: string, value: string, ttl?: number) => Promise<void>
  readonly delete: (key: string) => Promise<void>
}

type Stored = string | number | true

export function rotundaStorage(
  db: Pick<Client, 'atomic' | 'bucket'>,
  { bucket = 'better-auth' }: RotundaStorageOptions = {},
): SecondaryStorage {
  const values = db.atomic<Stored>(bucket)
  const large = db.bucket<string>(bucket, { merge: newest })
  const counters = new Counters(db, { bucket })

  async function textOf(key: string, { value }: AtomicRead<Stored>): Promise<string | null> {
    if (value === true) return (await large.get(key)).value ?? null
    return value === undefined ? null : String(value)
  }

  async function getAndDelete(name: string): Promise<string | null> {
    const key = await anyKey(name)
    const taken = await values.take(key)
    if (taken.value !== true) return await textOf(key, taken)
    const { value, context } = await large.get(key)
    // If this fails, the value stays hidden until it expires.
    if (context !== null) await large.delete(key, { context }).catch(() => {})
    return value ?? null
  }

  return {
    getAndDelete,
    delete: async (name) => void (await getAndDelete(name)),
    increment: async (name, ttl) => (await counters.hit(name, ttl * 1_000)).hits,
    async get(name) {
      const key = await anyKey(name)
      return await textOf(key, await values.get(key))
    },
    async set(name, value, ttl) {
      const key = await anyKey(name)
      const options = { ttlMs: ttlMsOfSeconds(ttl) ?? Number.POSITIVE_INFINITY }
      try {
        await values.set(key, value, options)
      } catch (error) {
        if ((error as RotundaError)?.code !== 'TOO_LARGE') throw error
        await large.set(key, value, options)
        await values.set(key, true, options)
      }
    },
  }
}
