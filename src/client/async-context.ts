/**
 * Keeps the functions of the program in the async context that they belong to. Frameworks keep the user and the tenant
 * in an AsyncLocalStorage, and a queue or a socket would pass on the context of whichever request has started it.
 */
import type { Platform } from './platform.js'

/** Binds `work` to the present context, on platforms that can. */
export function bound<Given extends unknown[], Result>(
  { captureContext }: Platform,
  work: (...given: Given) => Result,
): (...given: Given) => Result {
  const context = captureContext?.()
  return context ? (...given) => context.runInAsyncScope(() => work(...given)) : work
}

/**
 * Binds a function that is called once. It needs no help from the platform, so it also works in edge runtimes: a
 * promise callback runs in the context in which it was attached.
 */
export function boundOnce<Given extends unknown[], Result>(
  work: (...given: Given) => Promise<Result>,
): (...given: Given) => Promise<Result> {
  let begin: (given: Given) => void
  const result = new Promise<Given>((resolve) => {
    begin = resolve
  }).then((given) => work(...given))
  return (...given) => {
    begin(given)
    return result
  }
}

/** Like `boundOnce`, for a function that may be called again once it has ended. */
export function boundInTurns<Given extends unknown[], Result>(
  work: (...given: Given) => Promise<Result>,
): (...given: Given) => Promise<Result> {
  const run = (...given: Given): Promise<Result> => {
    next = boundOnce(run)
    return work(...given)
  }
  let next = boundOnce(run)
  return (...given) => next(...given)
}
