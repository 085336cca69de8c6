/** For libraries that call a store with a callback. */
export type Callback<Result> = (error: unknown, result?: Result) => void

/** Gives the result to `done`, or returns it as a promise if there is no callback. */
export function answer<Result>(
  work: Promise<Result>,
  done: Callback<Result> | undefined,
): Promise<Result> | undefined {
  // This also handles the rejection for a caller that neither awaits nor gives a callback.
  work.then(
    (result) => done?.(null, result),
    (error: unknown) => done?.(error),
  )
  return done ? undefined : work
}

/** A method that takes a callback as its last argument, or returns a promise without one. */
export interface EitherStyle<Arguments extends unknown[], Result> {
  (...given: Arguments): Promise<Result>
  (...given: [...Arguments, done: Callback<Result>]): void
}

export function eitherStyle<Arguments extends unknown[], Result>(
  work: (...given: Arguments) => Promise<Result>,
): EitherStyle<Arguments, Result> {
  return (...given: unknown[]) => {
    const done = typeof given.at(-1) === 'function' ? (given.pop() as Callback<Result>) : undefined
    return answer(work(...(given as Arguments)), done)!
  }
}
