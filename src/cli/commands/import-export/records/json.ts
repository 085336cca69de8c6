/** The objects of JSON Lines or of a JSON array as records. Numbers keep their digits. */
import { endOfValue, membersOf, objectOf, partsOf, sourceOf } from '../../../../common/encoding/json-scan.js'
import { limits } from '../../../../common/limits.js'
import { Fault, UsageError } from '../../../../config/errors.js'
import { isObject } from '../../../../protocol/documents/change.js'
import { ExactNumber, parseExact } from '../../../../protocol/documents/encoding/exact-numbers.js'
import { shellWord } from '../../../terminal.js'
import { entryIn, type Fields, InvalidEntry, lineOf, objectIn } from '../entry.js'
import { withoutEscapes } from './dump-rows.js'
import { lineRecords, streamedRecords, type ToRecord } from './json-texts.js'
import { keyJoiner } from './keys.js'
import { nested } from './nest.js'
import { isBeyondJson, MAY_HAVE_LONG_NUMBER } from './numbers.js'
import type { RecordOptions } from './options.js'
import { KEY_ADVICE, namesText, quoted, type SourceRecord } from './record.js'
import { converterOf, elementTypeOf } from './types.js'
import { fromDynamo, fromMongo, isDynamoItem, MONGO_TYPES } from './wrappers.js'

/** Bounds the recursion of conversions. MongoDB allows 100 levels. */
const MAX_DEPTH = 128
/** `row_to_json` keeps the line breaks within a column of the type `json`. */
const LINES_ADVICE = 'write each as one JSON object on one line, as to_jsonb() of PostgreSQL does'
const EXPORT_ADVICE = 'import an export without --key-field, or give --dialect plain to store each line whole'

/** `sample`: the beginning of `source`. Call `end` after the last record. Throws Fault where the file cannot be read on. */
export function jsonRecords(source: AsyncIterable<Buffer>, sample: string, options: RecordOptions) {
  const { name, dialect } = options
  refuseTableFlags(options)
  if (dialect === undefined) checkOrigin(sample, options)
  const isLines = /^\s*\{(.*[^\s[,:])?[ \t\r]*\n\s*\{/.test(sample)
  const blocks = dialect === 'postgres-text' || dialect === 'mysql' ? withoutEscapes(source, name) : source
  const objects = new Objects(options, !/^\s*\[|\}\s*\n\{/.test(sample))
  return {
    records: (isLines ? lineRecords : streamedRecords)(blocks, name, objects.toRecord),
    end: () => objects.end(),
  }
}

function refuseTableFlags({ name, numbers, dialect, null: nullText, headerLine }: RecordOptions): void {
  if (numbers?.length)
    throw new UsageError(
      `--numbers is for CSV and TSV, but ${name} is JSON, whose values keep their types; --types converts them`,
    )
  if (dialect === 'rotunda') throw new UsageError(`--dialect rotunda is for tables: ${EXPORT_ADVICE}`)
  const ofDialect = (dialect === 'postgres-csv' || dialect === 'unquoted') && `--dialect ${dialect}`
  const flag = nullText !== undefined ? '--null' : headerLine ? '--header-line' : ofDialect
  if (flag) throw new UsageError(`${flag} is for CSV and TSV, but ${name} is JSON`)
}

function checkOrigin(sample: string, { name, notes }: RecordOptions): void {
  const lines = sample.split(/\r?\n/, 100)
  const whole = lines.length > 1 ? lines.slice(0, -1) : lines
  if (whole.every(isExportLine)) {
    const text = `${name} looks like the output of "rotunda export": ${EXPORT_ADVICE}`
    // An ordinary table of settings has a key and a value too.
    if (whole.some((line) => /"value":\{|"(contentType|value64|versions)":/.test(line))) throw new Fault(text)
    notes.say(text)
  }
  if (/\\\\[nrt"\\]|, \\n \{/.test(sample) && !sample.replace(/\\\\|, \\n /g, '').includes('\\'))
    notes.say(
      `all backslashes in ${name} are doubled; if COPY or mysql wrote it, give --dialect postgres-text or --dialect mysql`,
    )
}

function isExportLine(line: string): boolean {
  try {
    return lineOf(entryIn(line)) === line
  } catch (error) {
    if (error instanceof InvalidEntry) return false
    throw error
  }
}

function objectOnLine(text: string): Fields {
  try {
    return objectIn(text)
  } catch (error) {
    throw error instanceof InvalidEntry ? new InvalidEntry(error.message, LINES_ADVICE) : error
  }
}

type Step = (json: string) => string

class Objects {
  readonly #options: RecordOptions
  readonly #keyFields: readonly string[]
  readonly #joinKey: (parts: string[]) => string
  /** What the flags do to a record. */
  readonly #steps: Step[] = []
  /** By the paths of `--types`. */
  readonly #converters = new Map<string, Step>()
  readonly #unmetTypes = new Set<string>()
  readonly #mayBeKeyed: boolean
  #records = 0

  /** `mayBeKeyed`: the file is one object, whose names may be the keys. */
  constructor(options: RecordOptions, mayBeKeyed: boolean) {
    const { dialect, keyField, types = [], decimal } = options
    this.#options = options
    this.#mayBeKeyed = mayBeKeyed
    this.#keyFields = keyField.map((field) => (dialect === 'mongodb' ? field.replace(/\.\$oid$/, '') : field))
    this.#joinKey = keyJoiner(options)
    for (const [name, given] of types) {
      // A path leads through arrays anyway.
      const type = elementTypeOf(given)
      const convert = converterOf(type, { name, kind: 'field', mark: decimal, prefersPoint: true }, options)
      const step: Step = (json) => {
        if (json[0] === '"') return convert(JSON.parse(json)) ?? 'null'
        if (type === 'json') return convert(json)!
        if (json === 'null' || (type === 'number' && /^[-\d]/.test(json))) return json
        return json[0] === '[' ? `[${partsOf(json).map(step)}]` : convert(json)!
      }
      this.#converters.set(name, step)
      this.#unmetTypes.add(name)
    }
    if (dialect === 'mongodb') this.#steps.push(fromMongo)
    if (dialect === 'dynamodb') this.#steps.push(fromDynamo)
    if (types.length > 0) this.#steps.push((json) => this.#typed(json, ''))
    if (options.nest) this.#steps.push((json) => (json[0] === '{' ? nested(membersOf(json)) : json))
  }

  readonly toRecord: ToRecord = (place, text, parsed): SourceRecord => {
    if (text[0] !== '{')
      return { ...place, reason: `${quoted(text)} is not a JSON object`, advice: LINES_ADVICE }
    try {
      const given = isObject(parsed) ? parsed : objectOnLine(text)
      if (this.#records++ === 0 && isDynamoItem(given)) this.#noteWrappers('DynamoDB')
      if (this.#steps.length > 0 && endOfValue(text, 0, MAX_DEPTH) < 0)
        throw new InvalidEntry(`it has more than ${MAX_DEPTH} levels`)
      const json = this.#steps.reduce((json, step) => step(json), text)
      const object = json === text ? given : objectIn(json)
      this.#options.notes.checkNames(Object.keys(object))
      this.#inspect(MAY_HAVE_LONG_NUMBER.test(json) ? parseExact(json) : object, '', 0)
      const key = this.#joinKey(
        this.#keyFields.map((field) => keyPart(object, json, field, this.#mayBeKeyed)),
      )
      return { line: place.line, nth: place.nth ?? 1, json, key }
    } catch (error) {
      if (!(error instanceof InvalidEntry)) throw error
      return { ...place, reason: error.message, advice: error.advice }
    }
  }

  end(): void {
    const { notes, name } = this.#options
    if (this.#records > 0 && this.#unmetTypes.size > 0)
      notes.say(
        `--types has converted nothing in ${namesText([...this.#unmetTypes])}: check the names of the fields in ${name}`,
      )
  }

  /** `above` is the path of the value, with a dot at its end. A path leads through arrays too. */
  #typed(json: string, above: string): string {
    if (!this.#options.types!.some(([path]) => path.startsWith(above))) return json
    if (json[0] === '[') return `[${partsOf(json).map((element) => this.#typed(element, above))}]`
    if (json[0] !== '{') return json
    return objectOf(
      membersOf(json).map(([name, value]) => {
        const path = above + name
        this.#unmetTypes.delete(path)
        return [name, this.#typed(this.#converters.get(path)?.(value) ?? value, `${path}.`)]
      }),
    )
  }

  /** Notes the fields that queries would not find, or that would read otherwise. */
  #inspect(value: unknown, path: string, depth: number): void {
    const { notes, dialect } = this.#options
    if (typeof value !== 'object' && value !== '' && !this.#converters.has(path)) {
      notes.checkText(path, `${value}`, 'time')
      if (dialect === 'mongodb' && typeof value === 'string' && isBeyondJson(value))
        notes.keptAsText(path, value, 'number')
    }
    if (value instanceof ExactNumber) return notes.checkNumber(path, value.text)
    if (typeof value !== 'object' || value === null || depth > limits.documentDepth) return
    if (Array.isArray(value)) for (const element of value) this.#inspect(element, path, depth + 1)
    else
      for (const name in value) {
        if (name[0] === '$' && MONGO_TYPES.has(name)) this.#noteWrappers('MongoDB')
        else this.#inspect(value[name as keyof object], path ? `${path}.${name}` : name, depth + 1)
      }
  }

  #noteWrappers(database: string): void {
    const { dialect, notes, name } = this.#options
    if (dialect === undefined)
      notes.once(
        database,
        () =>
          `${name} has the type wrappers of ${database}, which stay as they are; --dialect ${database.toLowerCase()} stores the plain values`,
      )
  }
}

/** A name with dots is a path, unless a field has that very name. */
function keyPart(object: Fields, json: string, field: string, mayBeKeyed: boolean): string {
  const path = Object.hasOwn(object, field) ? [field] : field.split('.')
  const value = path.reduce<unknown>(
    (at, name) => (isObject(at) && Object.hasOwn(at, name) ? at[name] : undefined),
    object,
  )
  if (typeof value === 'string' && value !== '' && value.isWellFormed()) return value
  if (typeof value === 'boolean' || Number.isSafeInteger(value)) return String(value)
  if (typeof value === 'number') return path.reduce(sourceOf, json)
  throw new InvalidEntry(
    `it has no key: ${quoted(field)} ${whyNoKey(object, field, value, mayBeKeyed)}`,
    value === undefined ? undefined : KEY_ADVICE,
  )
}

function whyNoKey(object: Fields, field: string, value: unknown, mayBeKeyed: boolean): string {
  if (value === null || value === '') return 'is empty'
  if (mayBeKeyed && isObject(value) && /^\d+$/.test(Object.keys(value)[0] ?? ''))
    return `is a whole column; in pandas, write the file with to_json(orient='records')`
  if (isObject(value))
    return `is an object; name a field in it, such as ${quoted(`${field}.${Object.keys(value)[0] ?? 'id'}`)}`
  if (value !== undefined) return 'is neither a number nor valid text'
  const similar = Object.keys(object).find((name) => name.toLowerCase() === field.toLowerCase())
  if (similar)
    return `is not among its fields, but ${quoted(similar)} is: give --key-field ${shellWord(similar)}`
  const [list] = Object.entries(object).find(([, one]) => Array.isArray(one) && isObject(one[0])) ?? []
  const missing = `is not among its fields, ${namesText(Object.keys(object))}`
  if (list && /^\w+$/.test(list))
    return `${missing}. If the records are in "${list}", import the output of jq -c '.${list}[]' FILE`
  return mayBeKeyed ? `${missing}. ${keyedAdvice(object)}` : missing
}

/** `to_entries` makes the lines of an export. Exporters of Firestore wrap the documents in the name of their collection. */
function keyedAdvice(object: Fields, path = ''): string {
  const names = Object.keys(object)
  const inner = names.length === 1 && path.length < 200 && object[names[0]!]
  if (isObject(inner) && Object.values(inner).every(isObject))
    return keyedAdvice(inner, `${path}.${JSON.stringify(names[0])} | `)
  return `If names such as ${quoted(names[0] ?? '')} are the keys, run: jq -c ${shellWord(`${path}to_entries[]`)} FILE | rotunda import BUCKET -`
}
