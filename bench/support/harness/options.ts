/** Command-line options from one table, which gives the parser, the checks and `--help`. `valueBytes` is `--value-bytes`. */
import { parseArgs } from 'node:util'
import { SMALLEST_VALUE_BYTES } from '../load/workload.js'

/** A bad argument. It is printed without a stack. */
export class UsageError extends Error {}

export interface Option<Value> {
  readonly fallback: Value
  readonly help: string
  /** Throws a UsageError that says what is expected. Absent for a flag. */
  readonly read?: (text: string) => Value
}

export type Table = Readonly<Record<string, Option<unknown>>>
export type Given<T extends Table> = { readonly [Name in keyof T]: T[Name]['fallback'] }
/** An option without a default may be undefined. */
type Or<Value, Fallback> = Option<Value | (Fallback & undefined)>

export function flag(help: string): Option<boolean> {
  return { fallback: false, help }
}

export function text<F extends string | undefined>(fallback: F, help: string): Or<string, F> {
  return { fallback, help, read: (given) => given } as Or<string, F>
}

export function real<F extends number | undefined>(fallback: F, help: string, least = 0, most = 1e9) {
  return numeric(fallback, help, 'a number', (value) => value >= least && value <= most, [least, most])
}

export function whole<F extends number | undefined>(fallback: F, help: string, least = 1, most = 1e9) {
  const fits = (value: number) => Number.isInteger(value) && value >= least && value <= most
  return numeric(fallback, help, 'a whole number', fits, [least, most])
}

function numeric<F>(
  fallback: F,
  help: string,
  kind: string,
  fits: (value: number) => boolean,
  range: number[],
) {
  const read = (given: string) => {
    if (given.trim() !== '' && fits(Number(given))) return Number(given)
    throw new UsageError(`${kind} from ${range.join(' to ')}, not ${given}`)
  }
  return { fallback, help, read } as Or<number, F>
}

export function oneOf<const Name extends string>(
  names: readonly Name[],
  fallback: NoInfer<Name>,
  help: string,
): Option<Name> {
  const read = (given: string) => {
    if (names.includes(given as Name)) return given as Name
    throw new UsageError(`one of ${names.join(', ')}, not ${given}`)
  }
  return { fallback, help: `${help}: ${names.join(', ')}`, read }
}

/** Several values, separated by commas. */
export function listOf<Value>(
  item: Option<Value>,
  fallback: readonly NoInfer<Value>[],
): Option<readonly Value[]> {
  return { fallback, help: item.help, read: (given) => given.split(',').map((one) => item.read!(one)) }
}

export function someOf<Name extends string>(
  names: readonly Name[],
  fallback: readonly NoInfer<Name>[],
  help: string,
) {
  return listOf(oneOf(names, names[0]!, help), fallback)
}

/** Options that many benchmarks have. */
export const valueBytes = (bytes = 1_024) => whole(bytes, 'size of a value', SMALLEST_VALUE_BYTES, 1 << 20)
export const seconds = (fallback: number) => real(fallback, 'length of each measured window', 0.1)
export const rounds = (fallback: number) => whole(fallback, 'windows of each row, in turns')
export const durability = oneOf(['fsync', 'os', 'buffered', 'memory'], 'fsync', "Rotunda's durability")
export const build = text(undefined, 'the folder of another build of Rotunda, to compare with')
export const json = text(undefined, 'a file that gets the figures of every window')

function flagOf(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

export function helpOf(table: Table): string {
  const lines = Object.entries(table).map(([name, { fallback, help, read }]) => {
    const shown = read === undefined ? '' : String(fallback ?? '') || '…'
    return `  ${`--${flagOf(name)} ${shown}`.padEnd(27)} ${help}`
  })
  return lines.join('\n')
}

/** `words` are the arguments that are no options. Throws a UsageError that names the option. */
export function parse<T extends Table>(table: T, args: string[], allowPositionals = false) {
  const entries = Object.entries(table)
  const types = entries.map(([name, { read }]) => [flagOf(name), { type: read ? 'string' : 'boolean' }])
  let place = ''
  try {
    const { values, positionals } = parseArgs({ args, options: Object.fromEntries(types), allowPositionals })
    const given = entries.map(([name, { fallback, read }]) => {
      const value = (values as Record<string, string | true | undefined>)[flagOf(name)]
      place = `--${flagOf(name)}: `
      return [name, typeof value === 'string' ? read!(value) : (value ?? fallback)]
    })
    return { ...(Object.fromEntries(given) as Given<T>), words: positionals }
  } catch (error) {
    throw new UsageError(place + (error as Error).message)
  }
}
