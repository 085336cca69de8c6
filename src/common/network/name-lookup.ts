/**
 * Looks up host names for nodes, commands and the client in Node.js.
 *
 * While the first name server is down, each look-up takes five seconds and then succeeds. It cannot be cancelled, and
 * holds a thread of libuv's pool. So connections to one name share a look-up, and a slow answer is kept for the
 * attempts that follow. A quick answer is never kept: a name that moves is followed at once.
 */
import { performance } from '../real-timers.js'

const SLOW_MS = 1_000
/** A kept answer that is used after this time is renewed in the background, so that no connection waits again. */
const RENEWED_MS = 10_000
const KEPT_MS = 300_000

interface Address {
  readonly address: string
  readonly family: number
}

/** By name: the look-ups that run, and the last answer if it was slow. */
const lookups = new Map<string, Promise<Address[]>>()
const slowAnswers = new Map<string, { readonly found: Address[]; readonly atMs: number }>()

function lookUp(name: string, hints: number): Promise<Address[]> {
  const known = lookups.get(name)
  if (known !== undefined) return known
  const begunMs = performance.now()
  const lookup = new Promise<Address[]>((resolve, reject) => {
    const dns = process.getBuiltinModule('node:dns')
    dns.lookup(name, { all: true, hints }, (error, found) => (error ? reject(error) : resolve(found)))
  })
  const ended = (found?: Address[]) => {
    const atMs = performance.now()
    lookups.delete(name)
    for (const other of slowAnswers.keys())
      if (other === name || !isSlowName(other)) slowAnswers.delete(other)
    if (found && atMs - begunMs >= SLOW_MS) slowAnswers.set(name, { found, atMs })
  }
  lookups.set(name, lookup)
  lookup.then(ended, () => ended())
  return lookup
}

function addressesOf(name: string, hints = 0): Promise<Address[]> {
  if (!isSlowName(name)) return lookUp(name, hints)
  const { found, atMs } = slowAnswers.get(name)!
  if (performance.now() - atMs >= RENEWED_MS) void lookUp(name, hints)
  return Promise.resolve(found)
}

/** True while a slow answer is kept for this name. */
export function isSlowName(name: string): boolean {
  const answer = slowAnswers.get(name)
  return answer !== undefined && performance.now() - answer.atMs < KEPT_MS
}

/** Finds out in the background whether a name is slow, or still is. */
export function probeName(name: string): void {
  void addressesOf(name)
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
    if (!isSlowName(name)) throw new Error('it was quick')
    return true
  })
  return Promise.any(slow).catch(() => false)
}
