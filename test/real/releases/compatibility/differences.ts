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
      file: 'unit/cli/cli',
      title: 'put sends the argument, a file, or standard input, byte for byte',
      internal: 'It counts requests. A put without a context is now followed by a HEAD, to warn of siblings.',
    },
    {
      file: 'unit/cli/import-dumps',
      title: 'quotes, CR and lines in well-formed CSV get no note',
      corrected: 'Two stray quotes give the same bytes, and then a row was lost without a note.',
    },
  ],
  '0.7.0': [
    ...Object.entries({ ist: 2, CET: 3, EST: 4, CEST: 5, PDT: 6, SST: 7, AET: 8, 'Etc/GMT+1': 9 }).map(
      ([zone, nth]) => ({
        file: 'unit/cli/import-flags',
        title: `import --types t:time --time-zone=${zone} is taken in one way, or refused (${nth})`,
        corrected:
          'All abbreviations were refused as ambiguous, also unknown ones and those that 0.6.0 read rightly.',
      }),
    ),
    ...Object.entries({ 'NULL,NA': 32, '""': 33 }).map(([text, nth]) => ({
      file: 'unit/cli/import-flags',
      title: `import --null ${text} is taken in one way, or refused (${nth})`,
      corrected:
        'A file may write null so. It is refused only if the file shows that another text was meant.',
    })),
    ...[
      'quotes in a text do not hide that --batch has no mark for NULL',
      'quotes that a dump would keep get a note',
      'one note advises a type for each column that needs one',
      'times that are none are reported',
      'the output of COPY … (HEADER) gives the table, or names the flag for it',
      'the output of COPY … CSV HEADER gives the table, or names the flag for it',
    ].map((title) => ({
      file: 'unit/cli/import-dumps',
      title,
      corrected:
        'Notes left out the column, or advised flags that did not help. All types are now in one line.',
    })),
    ...['bucket', 'documents', 'atomic'].map((kind) => ({
      file: 'conformance/client-schemas',
      title: `${kind}: normalize replaces other spellings and stale computed fields, and no value with a fallback`,
      corrected:
        'A computed field whose stored value the schema reads looks like a fallback, and the guess destroyed originals.',
    })),
    {
      file: 'unit/cli/cli',
      title: 'a plan in words, and the request that it is; changes of the cluster',
      corrected: 'The plan showed two sizes for one move. A further line says how they differ.',
    },
    {
      file: 'cluster/doctor',
      title: 'one member is gone; then one has no room, and one a wrong clock',
      corrected: 'A stop, a kill and a freeze all read alike. The sentence now goes on to say which it was.',
    },
  ],
}
