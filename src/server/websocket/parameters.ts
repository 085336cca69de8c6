/** Reads the parameters of operations from the fields of a request: `READ.put.ttl(fields)`. */
import { PARAMETERS } from '../operation-parameters.js'
import type { SharedParameter } from '../parameter.js'
import type { Fields } from './fields.js'

type Readers<Table> = {
  readonly [Name in keyof Table]: Table[Name] extends SharedParameter<unknown, infer Value>
    ? (fields: Fields) => Value
    : never
}

function readersOf(table: Readonly<Record<string, SharedParameter<unknown>>>): unknown {
  return Object.fromEntries(
    Object.entries(table).map(([name, { readField }]) => [name, (fields: Fields) => readField(fields, name)]),
  )
}

/** One function for each parameter: a loop over a table would cost every put more CPU. */
export const READ = Object.fromEntries(
  Object.entries(PARAMETERS).map(([op, table]) => [op, readersOf(table)]),
) as {
  readonly [Op in keyof typeof PARAMETERS]: Readers<(typeof PARAMETERS)[Op]>
}
