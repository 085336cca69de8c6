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
export const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {
  '0.9.0': [
    {
      file: 'real/manual/client-model',
      title: 'the client does what the manual says, also with generated schemas',
      corrected:
        'A remove left other spellings of its element, and operators warned although their result was exact.',
    },
    {
      file: 'real/conformance/client-schemas',
      title: 'warnings about the keys of a large map do not silence other warnings',
      corrected: 'The keys of one map printed 1,000 warnings, and then silenced those of other fields.',
    },
    {
      file: 'real/conformance/client-environments',
      title: 'the client retries the errors that the table calls retryable',
      internal: 'It imports a list that has moved to another module.',
    },
    {
      file: 'real/conformance/client-environments',
      title: 'over HTTP, the client knows after which errors a write may have happened',
      internal: 'It imports a list that has moved to another module.',
    },
    {
      file: 'real/cluster/commands/cli',
      title: 'status and ring tell of the whole cluster, also of a node that is down',
      internal: 'It expects the wire version of its own release.',
    },
  ],
}
