/** The tests of a release that this build may fail. A new refusal of what worked does not belong here: mend it. */

export type Difference = {
  /** Below test/, without `.test.ts`. */
  readonly file: string
  readonly title: string
} & (
  | {
      /** Why the result that the test expects was wrong. The changelog tells users. */
      readonly corrected: string
    }
  | {
      /** What the test relies on that has changed, and that no user can reach. */
      readonly internal: string
    }
)

/** By version. Only that of the previous release is needed. */
export const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {}
