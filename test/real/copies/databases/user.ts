/** Does what the output of an import says. This user knows the table's types, and nothing about the import. */
import { execFileSync } from 'node:child_process'
import type { Changes, Dump, Table } from './database.js'
import type { Edit, Edited } from './edits.js'

/** The pairs of each `give --types` in the text. */
export function advisedTypes(said: string): [name: string, type: string][] {
  return [...said.matchAll(/give --types ('[^']*'|[^\s;]+)/g)].flatMap(([, list]) =>
    list!
      .replaceAll("'", '')
      .split(',')
      .map((pair) => pair.split(':') as [string, string]),
  )
}

export class User {
  readonly #table: Table
  readonly #changes: Changes = { hex: false, otherForm: false }
  readonly types = new Map<string, string>()
  readonly #flags = new Map<string, string>()
  #keyFields = ['tenant', 'id']
  #dump: Dump | undefined
  #edit: Edit | undefined
  #idColumn = 'id'
  /** The filter of jq that turns the file into the lines of an export. */
  #filter: string | undefined

  constructor(table: Table, edit: Edit | undefined) {
    this.#edit = edit
    this.#table = table
  }

  async dump(): Promise<Edited> {
    this.#dump ??= await this.#table.dump(this.#changes)
    if (this.#filter === undefined) return this.#edit?.(this.#dump) ?? this.#dump
    return { ...this.#dump, bytes: execFileSync('jq', ['-c', this.#filter], { input: this.#dump.bytes }) }
  }

  flags({ dialect, flags }: Dump): string[] {
    if (this.#filter !== undefined) return []
    return [
      ...['--key-field', `${this.#keyFields.with(-1, this.#idColumn)}`, ...flags],
      ...[...new Map([...(dialect ? [['--dialect', dialect] as const] : []), ...this.#flags])].flat(),
      ...(this.types.size > 0 ? ['--types', `${[...this.types].map((pair) => pair.join(':'))}`] : []),
    ]
  }

  keyOf(row: Record<string, unknown>): string {
    const part = (field: string) =>
      `${row[field]}`.padStart(field === 'id' && this.#flags.has('--pad') ? 10 : 0, '0')
    return this.#keyFields.map(part).join('/')
  }

  /** False if the output has nothing new to try. */
  follow(said: string, { leftFor, dialect, nullText, undoneFor }: Edited): boolean {
    if (undoneFor?.test(said)) {
      this.#edit = undefined
      return true
    }
    const state = () =>
      JSON.stringify([
        [...this.types],
        [...this.#flags],
        this.#keyFields,
        this.#idColumn,
        this.#filter,
        this.#changes,
      ])
    const before = state()
    const [, advised] = /--dialect (postgres-csv|mongodb)/.exec(said) ?? []
    if (dialect === undefined && advised) this.#flags.set('--dialect', advised)
    if (said.includes('give --time-zone UTC')) this.#flags.set('--time-zone', 'UTC')
    if (said.includes('--pad id:10')) this.#flags.set('--pad', 'id:10')
    if (/give --null '?NULL/.test(said) && nullText === 'NULL') this.#flags.set('--null', 'NULL')
    this.#idColumn = /has no header.*? has "(column 1)"/.exec(said)?.[1] ?? this.#idColumn
    this.#filter ??= /jq -c '(.*)' FILE \| rotunda import BUCKET -/.exec(said)?.[1]
    for (const [name, type] of advisedTypes(said)) this.#takeType(name, type)
    if (said.includes('HEX(COLUMN)')) {
      this.#changes.hex = true
      this.#dump = undefined
    }
    if (state() !== before) return true
    // These are the last resorts.
    if (/such records.*--key-field/.test(said) && this.#keyFields.length > 1) this.#keyFields = ['id']
    else if (leftFor?.test(said)) {
      this.#changes.otherForm = true
      this.#flags.delete('--null')
      this.#dump = undefined
    }
    return state() !== before
  }

  #takeType(name: string, type: string): void {
    const { types } = this.#table.columns.find((column) => column.name === name) ?? {}
    if (types === undefined || (this.types.has(name) && !(type.startsWith('text') && types.includes(type))))
      return
    this.types.set(name, types.includes(type) ? type : types[0]!)
  }
}
