/**
 * Tells whether a call was made by the function of an `update`. Such a call must not wait for that function, nor for
 * that of another key's update, which may be waiting for this one.
 */
import type { Platform } from '../platform.js'

/** One token for each function that has not returned or settled. Bounded by the clients' limits on pending calls. */
const running = new Set<unknown>()

/** Calls `callback`, which counts as running until `endCallback` gets the same token. */
export function beginCallback<Result>(
  { asyncContext }: Platform,
  token: object,
  callback: () => Result,
): Result {
  running.add(token)
  return asyncContext ? asyncContext.run(token, callback) : callback()
}

export function endCallback(token: object): void {
  running.delete(token)
}

/** Without an async context, any call made while such a function is running may be its own. */
export function isInCallback({ asyncContext }: Platform): boolean {
  return running.size > 0 && (asyncContext === undefined || running.has(asyncContext.getStore()))
}

const checks = new WeakSet<object>()

/** Runs a schema's check within a write of an atomic key. The calls that it makes wait for no such write. */
export function asCheck<Result>(platform: Platform, check: () => Promise<Result>): Promise<Result> {
  if (!platform.asyncContext) return check()
  const token = {}
  checks.add(token)
  return beginCallback(platform, token, check).finally(() => endCallback(token))
}

export function isInCheck(platform: Platform): boolean {
  return isInCallback(platform) && checks.has(platform.asyncContext?.getStore() as object)
}

/** By token: the client whose transaction's function is running. */
const transactions = new WeakMap<object, object>()

/** Runs the function of a transaction. Within that of an `update` it keeps the token of that, which its calls need. */
export async function asTransaction<Result>(
  platform: Platform,
  client: object,
  work: () => Result | Promise<Result>,
): Promise<Result> {
  if (!platform.asyncContext || isInCallback(platform)) return await work()
  const token = {}
  transactions.set(token, client)
  try {
    return await platform.asyncContext.run(token, work)
  } finally {
    transactions.delete(token)
  }
}

/** False where the platform cannot tell. */
export function isInTransaction({ asyncContext }: Platform, client: object): boolean {
  return transactions.get(asyncContext?.getStore() as object) === client
}
