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
  '0.8.0': [
    {
      file: 'manual/client-model',
      title: 'the client does what the manual says, also with generated schemas',
      corrected:
        'A remove also took other elements that read alike, and an add of a text or number was dropped for them.',
    },
    {
      file: 'conformance/client-schemas',
      title: 'remove is refused if no stored element is certainly the one that was read',
      corrected:
        'The refusal depended on timing, and broke programs of 0.7.0. A removal that finds nothing warns.',
    },
    {
      file: 'cluster/cli',
      title: 'status and ring tell of the whole cluster, also of a node that is down',
      internal: 'It expects the wire version of its own release.',
    },
    {
      file: 'unit/cli/cli',
      title: 'put sends the argument, a file, or standard input, byte for byte',
      internal: 'It counts requests. A put without a context is now followed by a HEAD, to warn of siblings.',
    },
    {
      file: 'unit/cli/cli-list',
      title: 'a key that is no text is reached as list shows it',
      internal: 'It counts requests too.',
    },
    {
      file: 'unit/cli/import-dumps',
      title: 'quotes, CR and lines in well-formed CSV get no note',
      corrected: 'Two stray quotes give the same bytes, and then a row was lost without a note.',
    },
  ],
}
