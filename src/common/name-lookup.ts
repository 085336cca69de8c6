/**
 * Looks up host names for nodes, commands and the client in Node.js.
 *
 * While the first name server is down, each look-up takes five seconds and then succeeds. It cannot be cancelled, and
 * holds a thread of libuv's pool. So connections to one name share a look-up, and a slow answer is kept for the
 * attempts that follow. A quick answer is never kept: a name that moves is followed at once.
 */
import { performance, setTimeout } from './real-timers.js'

const SLOW_MS = 1_000
/** Longer than any backoff between two attempts to connect. */
const KEPT_MS = 30_000

interface Address {
  readonly address: string
  readonly family: number
}

/** By name: the look-ups that run, and the slow ones that have succeeded lately. */
const lookups = new Map<string, Promise<Address[]>>()

function addressesOf(name: string, hints = 0): Promise<Address[]> {
  const known = lookups.get(name)
  if (known !== undefined) return known
  const begunMs = performance.now()
  const lookup = new Promise<Address[]>((resolve, reject) => {
    const dns = process.getBuiltinModule('node:dns')
    dns.lookup(name, { all: true, hints }, (error, found) => (error ? reject(error) : resolve(found)))
  })
  const forget = () => void lookups.delete(name)
  lookups.set(name, lookup)
  lookup.then(
    () => (performance.now() - begunMs < SLOW_MS ? forget() : setTimeout(forget, KEPT_MS).unref?.()),
    forget,
  )
  return lookup
}

/** The option `lookup` of `net.connect`. `onChange` is called when a look-up begins and ends, which for an IP address is never. */
export function sharedLookup(onChange?: (isLookingUp: boolean) => void) {
  return (
    name: string,
    options: { readonly all?: boolean | undefined; readonly hints?: number | undefined },
    done: (error: Error | null, found: string | Address[], family?: number) => void,
  ): void => {
    onChange?.(true)
    addressesOf(name, options.hints)
      .finally(() => onChange?.(false))
      .then(
        (found) => (options.all ? done(null, [...found]) : done(null, found[0]!.address, found[0]!.family)),
        (error: Error) => done(error, []),
      )
  }
}

/** After a timeout: waits for the look-ups of these names. True if one was slow and has succeeded, so a retry is worth it. */
export function wasSlowLookup(names: readonly string[]): Promise<boolean> {
  const slow = names.map(async (name) => {
    await lookups.get(name)
    if (!lookups.has(name)) throw new Error('it was quick')
    return true
  })
  return Promise.any(slow).catch(() => false)
}
