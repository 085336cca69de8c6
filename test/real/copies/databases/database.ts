/** What the test needs of a real database, and what its kinds share. */

import { type ChildProcess, execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect, promisify } from 'node:util'
import type { Prng } from '../../../generated/sim/prng.js'
import type { Untyped } from '../untyped.js'

/** A number that the driver gives as text, since a float may not hold it. */
export class Digits {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A time, with the text that the database has for it. `date` is what the driver makes of it. */
export class Time {
  readonly date: unknown
  readonly text: string

  constructor(date: unknown, text: string) {
    this.date = date
    this.text = text
  }
}

export interface Column {
  /** In JSON, a path. */
  readonly name: string
  /** The types of `--types` that suit it. A user who is advised another one gives the first. */
  readonly types: readonly string[]
}

/** What the user has changed about the dump, on the advice of the import. */
export interface Changes {
  /** True: select binary columns with HEX(). */
  hex: boolean
  /** True: dump in the form that the advice names. */
  otherForm: boolean
}

export interface Dump {
  readonly form: string
  readonly bytes: Buffer
  readonly dialect: string | undefined
  /** What the options of the dump call for. */
  readonly flags: readonly string[]
  /** A text that this form writes exactly as it writes NULL. No reader can tell them apart. */
  readonly nullText?: string | undefined
  /** What the file holds, if that is not the table. */
  readonly rows?: Table['rows'] | undefined
  /** The column of ids, if it has lost its name. */
  readonly idColumn?: string | undefined
  /** Advice of this kind leads to another form. */
  readonly leftFor?: RegExp
}

export interface Table {
  readonly columns: readonly Column[]
  /** As the driver reads them. Each has a `tenant`, and an `id` that no other has. */
  readonly rows: readonly Record<string, Untyped>[]
  dump(changes: Changes): Promise<Dump>
}

export interface Database {
  /** Replaces the table before. A clean one has only values of everyday tables, and a column `word`. */
  fill(random: Prng, isClean: boolean): Promise<Table>
  stop(): Promise<void>
}

/** The drivers are loaded without their types, which the build would have to check each time. */
export const driver: (name: string) => Untyped = createRequire(import.meta.url)

const TENANTS = [
  'acme',
  'acme',
  'acme',
  'acme ',
  ' acme',
  'Acme',
  'acmé',
  'acme\u0301',
  'a,b',
  'a"b',
  '1E+10',
]
const RARE_TENANTS = ['', ' ', 'NULL', 'tenant', 'a/b', 'a\tb', 'a\nb', 'a\\', '007', '\u00a0a']
const PIECES = [
  ...`abc019 ,;|"'\\\t\n\r{}[]äß€😀\u2028\x1a`,
  ...[
    '\r\n',
    '""',
    'NULL',
    '\\N',
    '\\.',
    '\\n',
    'null',
    'f',
    'true',
    '007',
    '1.5',
    '2030-01-31',
    '=1+1',
    'Tea',
  ],
]

export function randomText(random: Prng): string {
  if (random.chance(0.3)) return random.pick(['', 'NULL', 'plain', '"quoted"', ' x ', 'two\nlines', 'end\r'])
  return Array.from({ length: random.whole(1, 5) }, () => random.pick(PIECES)).join('')
}

export function randomJson(random: Prng): string {
  const text = randomText(random)
  const value = random.pick([
    { text, a: [1, null, { b: 0.5 }] },
    {},
    [],
    [text],
    text,
    1,
    true,
    { theme: 'dark' },
  ])
  return random.chance(0.1)
    ? '{"n": 12345678901234567890}'
    : JSON.stringify(value, null, random.pick([0, 0, 0, 1]))
}

export function randomKeys(random: Prng, isClean: boolean): { tenant: string; id: number }[] {
  const first = random.pick([1, 95])
  return Array.from({ length: random.pick([1, 2, 3, 6, 12]) }, (_, at) => ({
    tenant: random.pick(isClean ? ['acme', 'globex'] : random.chance(0.05) ? RARE_TENANTS : TENANTS),
    id: first + at,
  }))
}

/** A kind of column: its type in the database, the types of `--types` for it, and its values. */
export type Kind<Value> = readonly [
  type: string,
  types: string,
  values: readonly Value[] | ((random: Prng) => Value),
]

const EVERYDAY_TEXTS = [
  'Tea',
  'Ann Lee',
  'Köln',
  '',
  '',
  'Lee, Ann',
  "O'Hara",
  '27" screen',
  'the "best" one',
  'Elm 1, Apt 2\n53111 Bonn, DE',
]
/** Numbers and times that JavaScript has no exact form for, bytes, and texts that spell another type. */
const ODD = /NaN|nfinity|BC|\d{16}|e[-+]?400|:\d\d\.\d{4}|-00|9999-|12345-|Buffer|\\|^'"|^'12'$/i

function everyday<Value>(random: Prng, type: string, next: () => Value): Value | null {
  if (/^(text|varchar.*)$/.test(type)) return random.pick(EVERYDAY_TEXTS) as Value
  return Array.from({ length: 5 }, next).find((value) => !ODD.test(inspect(value))) ?? null
}

/** Columns of random kinds, each with a value or null for each row. */
export function randomColumns<Value>(
  random: Prng,
  kinds: readonly Kind<Value>[],
  rows: number,
  isClean: boolean,
) {
  const columns = Array.from({ length: random.whole(1, 7) }, (_, at) => {
    const [type, types, values] = random.pick(kinds)
    const nulls = random.pick([0, 0, 0.3])
    const next = () => (typeof values === 'function' ? values(random) : random.pick(values))
    const cells = Array.from({ length: rows }, () =>
      random.chance(nulls) ? null : isClean ? everyday(random, type, next) : next(),
    )
    // The rows after this one lie beyond the part of the file that the import looks at first.
    if (type === 'text' && rows > 3 && random.chance(0.05)) cells[2] = 'long '.repeat(54_000) as Value
    return {
      name: `c${at}${random.pick(['', '', '', '_größe', ' b'])}`,
      type,
      types: types.split(' '),
      cells,
    }
  })
  const cells = Array.from({ length: rows }, (_, at) => `word${at}x` as Value)
  if (isClean)
    columns.splice(random.whole(0, columns.length), 0, { name: 'word', type: 'text', types: ['text'], cells })
  return columns
}

export const KEY_COLUMNS: readonly Column[] = [
  { name: 'tenant', types: ['text'] },
  { name: 'id', types: ['number'] },
]

export function findProgram(name: string, places: readonly string[] = []): string | undefined {
  const folders = [...places, ...(process.env.PATH ?? '').split(delimiter)]
  return folders.map((folder) => join(folder, name)).find((path) => existsSync(path))
}

export async function outputOf(program: string, args: readonly string[], options = {}): Promise<Buffer> {
  const all = { encoding: 'buffer', maxBuffer: 2 ** 26, ...options } as const
  return (await promisify(execFile)(program, args, all)).stdout
}

/** Tries until the server takes the connection. */
export async function whenUp(server: ChildProcess, connect: () => Promise<Untyped>): Promise<Untyped> {
  for (let tries = 0; ; tries++)
    try {
      return await connect()
    } catch (error) {
      if (server.exitCode !== null || tries > 300) {
        await end(server, 'SIGKILL')
        throw error
      }
      await sleep(200)
    }
}

export async function end(server: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (server.exitCode !== null || server.signalCode !== null) return
  server.kill(signal)
  await once(server, 'exit')
}

/** For a source that keeps each value as it is given. Its times are in UTC. */
export function rowsOf(
  keys: readonly object[],
  columns: readonly { name: string; type: string; cells: Untyped[] }[],
) {
  const held = (type: string, cell: Untyped) => {
    if (cell !== null && type === 'datetime') return new Time(new Date(`${cell}Z`), cell)
    return cell !== null && type === 'bigint' ? new Digits(cell) : cell
  }
  return keys.map((key, at) => ({
    ...key,
    ...Object.fromEntries(columns.map(({ name, type, cells }) => [name, held(type, cells[at])])),
  }))
}
