/** How the function of an `update` declines to write. Undefined will not do: a forgotten `return` would lose a write. */

/** The type of `SKIP`, which the function of an `update` returns to write nothing. */
export type Skip = symbol & { readonly rotunda: 'skip' }

/** Return this from the function of an `update` to write nothing. */
export const SKIP = Symbol.for('rotunda.skip') as Skip

/** The result of an `update` whose function returned `SKIP`, or whose `operation` had counted already. */
export interface Skipped<Value> {
  readonly skipped: true
  /** Another call with this `operation` has counted. */
  readonly repeated?: true
  /** What the function was given, or what the key holds now. */
  readonly value: Value | undefined
}

/** The function of an `update`. It gets undefined if the key is missing. */
export type Updater<Value, Result> = (value: Value | undefined) => Result | Promise<Result>
