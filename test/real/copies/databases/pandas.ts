/** Random data frames, and the files that pandas writes of them. One Python process serves all seeds. */
import { spawn, spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Prng } from '../../../generated/sim/prng.js'
import * as shared from './database.js'

const HAS_PANDAS = 'import importlib.util as u; assert u.find_spec("pandas")'
/** JSON that is keyed by id needs jq too. */
export const PYTHON =
  shared.findProgram('jq') &&
  ['/usr/bin/python3', 'python3'].find((one) => spawnSync(one, ['-c', HAS_PANDAS]).status === 0)

const PROGRAM = `
import csv, json, sys, pandas
TYPES = {'text': 'object', 'datetime': 'datetime64[ns]'}
for line in sys.stdin.buffer:
    columns, form = json.loads(line)
    df = pandas.DataFrame({c['name']: pandas.Series(c['cells'], dtype=TYPES.get(c['type'], c['type'])) for c in columns})
    print(json.dumps(eval(form)), flush=True)
`

/** Some versions of Python do not quote a lone CR, so that it ends the row for any reader. */
const text = (random: Prng) => shared.randomText(random).replace(/\r(?!\n)/g, '\r\n')

const KINDS: readonly shared.Kind<unknown>[] = [
  ['text', 'text', text],
  ['text', 'text', text],
  ['Int64', 'number', [0, 7, -2147483648, 45_000]],
  ['float64', 'number', [0.99, 1, -0.5, 1e-7, 1e21]],
  ['boolean', 'boolean', [true, false]],
  ['datetime', 'time', ['2030-01-31 08:30:00', '1969-12-31 23:59:59']],
]

const RECORDS = "df.to_json(orient='records', date_format='iso')"
const UNNAMED = "df.set_index('id').rename_axis(None).to_csv()"
const FORMS = [
  'df.to_csv(index=False)',
  "df.to_csv(index=False, sep='\\t')",
  'df.to_csv(index=False, quoting=csv.QUOTE_NONNUMERIC)',
  UNNAMED,
  RECORDS,
  "df.to_json(orient='records', date_format='iso', lines=True)",
  'df.to_json()',
]
/** Keyed by id, also within the name of a collection, as exporters of Firestore write it. Such files take no `--types`. */
const KEYED = "df.set_index(df.tenant + '/' + df.id.astype(str)).to_json(orient='index', indent=1)"
const KEYED_FORMS = [KEYED, `'{"__collections__": {"my users": %s}}' % ${KEYED}`]

export async function startPandas(): Promise<shared.Database> {
  const python = spawn(PYTHON!, ['-c', PROGRAM], { stdio: ['pipe', 'pipe', 'inherit'] })
  const answers = createInterface(python.stdout)[Symbol.asyncIterator]()

  async function fill(random: Prng, isClean: boolean): Promise<shared.Table> {
    const keys = shared.randomKeys(random, isClean)
    const columns = shared.randomColumns(random, KINDS, keys.length, isClean)
    const frame = [
      { name: 'tenant', type: 'text', cells: keys.map(({ tenant }) => tenant) },
      { name: 'id', type: 'int64', cells: keys.map(({ id }) => id) },
      ...columns,
    ]
    const chosen = random.pick(
      columns.some(({ type }) => type === 'datetime') ? FORMS : [...FORMS, ...KEYED_FORMS],
    )
    async function dump({ otherForm }: shared.Changes): Promise<shared.Dump> {
      const form = otherForm ? RECORDS : chosen
      python.stdin.write(`${JSON.stringify([frame, form])}\n`)
      return {
        form,
        bytes: Buffer.from(JSON.parse((await answers.next()).value!)),
        dialect: undefined,
        flags: [],
        nullText: form.includes('to_csv') ? '' : undefined,
        idColumn: form === UNNAMED ? 'column 1' : undefined,
        leftFor: /orient='records'/,
      }
    }
    const all = [...shared.KEY_COLUMNS, ...columns, { name: 'column 1', types: ['number'] }]
    return { columns: all, rows: shared.rowsOf(keys, columns), dump }
  }
  return { fill, stop: () => shared.end(python, 'SIGTERM') }
}
