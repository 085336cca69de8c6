/** Judges one import: each difference is named, each advice helps, and a clean table gets no needless note. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { Notes } from '../../../../src/cli/commands/import-export/records/notes.js'
import { recordsOf } from '../../../../src/cli/commands/import-export/records/records.js'
import { Fault } from '../../../../src/config/errors.js'
import { type Ended, invocationOf } from '../command.js'
import type { Untyped } from '../untyped.js'
import type { Table } from './database.js'
import { type Difference, differences, isLongNumber } from './differences.js'
import type { Edited } from './edits.js'
import { advisedTypes, type User } from './user.js'

const WAY_ON = /--[a-z]+|HEX\(|to_json|INTO OUTFILE|jq -c|same line end/
const REFUSAL = /^rotunda: line \d+(, record \d+)?: /
const AFTER_REFUSALS = /^rotunda: (to store such records|and \d+ more)/
const FLAGS_LINE = /^rotunda: to (convert text|sort keys)/
const RESPELLED = /^rotunda: (".*") stays text, since (\S+) would read as /

type Stored = ReadonlyMap<string, Untyped>

interface Import {
  readonly table: Table
  readonly user: User
  readonly dump: Edited
  readonly isClean: boolean
}

export class Round {
  readonly #import: Import
  readonly #ended: Ended
  readonly #stored: Stored
  readonly #lines: string[]
  readonly #rows: Table['rows']
  /** True if the output names what the user's edit has broken. */
  readonly #namesEdit: boolean

  constructor(given: Import, ended: Ended, stored: Stored) {
    this.#import = given
    this.#ended = ended
    this.#stored = stored
    this.#lines = ended.said.split('\n').filter((line) => line.startsWith('rotunda: '))
    this.#rows = given.dump.rows ?? given.table.rows
    this.#namesEdit = given.dump.undoneFor?.test(ended.said) === true
  }

  /** Throws if a difference is not named, or a refusal has no way on. Returns the differences that the user can mend. */
  checkDifferences(): Difference[] {
    const [{ code, said, isComplete }, lines] = [this.#ended, this.#lines]
    const refusals = isComplete ? lines.filter((line) => REFUSAL.test(line)) : [lines.at(-1)!]
    const advice = lines.filter((line) => AFTER_REFUSALS.test(line))
    assert.equal(code === 0, refusals.length === 0, 'the exit code does not tell of the refusals')
    if (code !== 0 && this.#namesEdit) return []
    for (const line of refusals)
      assert.match(`${line} ${advice}`, WAY_ON, `a refusal names no way on: ${line}`)
    if (!isComplete || (code !== 0 && this.#stored.size === 0)) return []
    const wrong = this.#differences(this.#stored)
    if (this.#namesEdit && /"word".* further rows/.test(said)) return wrong
    assert.ok(this.#rows.length <= refusals.length + this.#stored.size, 'rows are missing')
    // A file that is read in the wrong dialect may differ anywhere.
    const lacksDialect = said.includes('--dialect mongodb stores')
    for (const { path, isCut, text } of wrong) {
      // The name may have kept its quotes.
      const names = [path, `"${path}"`].map((name) => JSON.stringify(name))
      const notes = lines.filter((line) => names.some((name) => line.includes(name)) && WAY_ON.test(line))
      const isNamed = isCut
        ? notes.some((note) => /milliseconds|last moment/.test(note))
        : notes.length > 0 || lacksDialect || advisedTypes(said).some(([name]) => name === path)
      assert.ok(isNamed, `no note names this: ${text}`)
    }
    return wrong.filter(({ isCut }) => !isCut)
  }

  /** Reads the file again with the flags of each note, as they are printed. */
  async checkAdvice(): Promise<void> {
    const { dump, isClean } = this.#import
    if (this.#ended.code !== 0 || this.#namesEdit) return
    assert.ok(this.#lines.filter((line) => FLAGS_LINE.test(line)).length <= 1)
    for (const note of this.#lines) {
      for (const [name, type] of advisedTypes(note)) await this.#checkType(name, type)
      const [, flag, value] = /(--null|--dialect) '?([\w\\-]+)/.exec(note) ?? []
      const tried = flag === undefined ? undefined : await this.#readWith(flag, value!)
      assert.notDeepEqual(tried, this.#stored, `this advice changes nothing: ${note}`)
      if (!isClean || FLAGS_LINE.test(note) || dump.toldBy?.test(note) || this.#namesRespelledCell(note))
        continue
      const helps =
        tried?.size === this.#stored.size &&
        this.#differences(tried).length < this.#differences(this.#stored).length
      assert.ok(helps, `a clean table gets this note: ${note}`)
    }
  }

  /** No dump tells the price 3.10 from the version 3.10, so the user must choose. */
  #namesRespelledCell(note: string): boolean {
    const [, name, cell] = RESPELLED.exec(note) ?? []
    if (name === undefined || `${Number(cell)}` === cell) return false
    return [...this.#stored.values()].some((record) => record[JSON.parse(name)] === cell)
  }

  async #checkType(name: string, type: string): Promise<void> {
    const { user, table, isClean } = this.#import
    const types = new Map([...user.types, [name, type]])
    const tried = await this.#readWith('--types', `${[...types].map((pair) => pair.join(':'))}`)
    assert.equal(tried.size, this.#stored.size, `${name}:${type} loses records`)
    assert.ok(!isDeepStrictEqual(tried, this.#stored), `${name}:${type} changes nothing`)
    // No file tells that a column whose cells all spell numbers, or the like, was text.
    const suits = table.columns.find((column) => column.name === name)?.types.includes(type)
    if (!suits && !isClean) return
    const count = (found: Difference[]) => found.filter(({ path, isCut }) => path === name && !isCut).length
    assert.ok(
      count(this.#differences(tried, types)) <= count(this.#differences(this.#stored)),
      `${name}:${type} makes a value wrong`,
    )
  }

  /** The records, without a cluster. */
  async #readWith(flag: string, value: string): Promise<Stored> {
    const { user, dump } = this.#import
    const others = user.flags(dump).filter((word, at, all) => word !== flag && all[at - 1] !== flag)
    const { settings } = invocationOf(['import', 'b', 'f', ...others, flag, value]).invocation
    const timeZone = settings.types.some(([, type]) => type.startsWith('time')) ? 'UTC' : undefined
    const options = { ...settings, timeZone, name: 'f', notes: new Notes(() => {}) }
    const records = new Map<string, unknown>()
    try {
      for await (const one of recordsOf(Readable.from([dump.bytes]), options))
        if (one.reason === undefined) records.set(one.key, JSON.parse(one.json))
    } catch (error) {
      if (!(error instanceof Fault)) throw error
    }
    return records
  }

  #differences(stored: Stored, given: ReadonlyMap<string, string> = this.#import.user.types): Difference[] {
    const [{ user, dump }, rows] = [this.#import, this.#rows]
    const { idColumn = 'id' } = dump
    const types = new Map(given)
    const isTable = !/^[[{]/.test(dump.bytes.toString('latin1', 0, 1))
    const staysText = (name: string) =>
      name === idColumn
        ? !user.flags(dump).includes('--dialect')
        : rows.some((row) => isLongNumber(row[name]))
    for (const name of [idColumn, ...Object.keys(rows[0]!)])
      if (isTable && !types.has(name) && staysText(name)) types.set(name, 'text')
    const byKey = new Map(rows.map((row) => [user.keyOf(row), row]))
    return [...stored].flatMap(([key, read]) => {
      if (!byKey.has(key)) return { path: 'tenant', isCut: false, text: `no row has the key ${key}` }
      const { id, ...held } = byKey.get(key)!
      for (const name in held)
        if (isTable && this.#isWrittenAlike(held[name], read[name])) held[name] = read[name]
      return differences({ ...held, [idColumn]: id }, read, types)
    })
  }

  /** True if the file would be the same had the table held what was read. */
  #isWrittenAlike(held: unknown, read: unknown): boolean {
    const { nullText, dialect } = this.#import.dump
    const hasEmptyText = this.#rows.some((row) => Object.values(row).includes(''))
    if (held === nullText) return read === null
    const isPlainCsv = nullText === '' || (dialect === undefined && nullText === undefined && !hasEmptyText)
    return held === null && isPlainCsv && dialect !== 'postgres-csv' && (read === '' || read === undefined)
  }
}
