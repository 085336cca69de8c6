/** How the function of an `update` declines to write. Undefined will not do: a forgotten `return` would lose a write. */

/** The type of `SKIP`, which the function of an `update` returns to write nothing. */
export type Skip = symbol & { readonly rotunda: 'skip' }

/** Return this from the function of an `update` to write nothing. */
export const SKIP = Symbol.for('rotunda.skip') as Skip

/** The result of an `update` whose function returned `SKIP`. */
export interface Skipped<Value> {
  readonly skipped: true
  /** What the function was given. */
  readonly value: Value | undefined
}

/** The function of an `update`. It gets undefined if the key is missing. */
export type Updater<Value, Result> = (value: Value | undefined) => Result | Promise<Result>
