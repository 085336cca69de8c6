/** Finds the type that all cells of a column without one would fit. A table does not tell its types, so it is only advice. */
import { isJson } from '../../../../common/encoding/json-scan.js'
import { FIELD_TYPES, type FieldType } from '../../../../config/parsers.js'
import { arrayIn, textsIn } from './arrays.js'
import { type DecimalMark, isRounded, markOf, NOT_FINITE, numberIn, PLAIN_NUMBER } from './numbers.js'

/** A set of types has a bit for each. */
const bit = (type: FieldType): number => 1 << FIELD_TYPES.indexOf(type)
const [NUMBER, BOOLEAN, TIME, JSON_VALUE] = [bit('number'), bit('boolean'), bit('time'), bit('json')]
const ALL = 2 ** FIELD_TYPES.length - 1

/** PostgreSQL's infinity and its years before 1 and after 9999, and MySQL's dates with zeros. */
export const NO_DATE = /^([-+]?infinity$|\d{4}-(00-\d\d|\d\d-00)|\d{5,7}-\d\d-\d\d|\d{4}-\d\d-\d\d.* BC$)/i
const TIME_TEXT = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.,+\- ZUTC]*$/
/** A day, or a time as a Date writes it. These need no type. */
const SORTABLE_TIME = /^\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d\.\d{3}Z)?$/

const isExactNumber = (text: string): boolean => PLAIN_NUMBER.test(text) && !isRounded(text)

/** As a number, 3.10 reads as 3.1, and the code 12E3 as 12000. */
const RESPELLED = /\.\d+0$|^\d+e\d+$/i
const BEGINS_AS_CODE = /^(\+|-?0\d)/

/** A cell, and the JSON number that it would become. */
interface Reading {
  readonly cell: string
  readonly number: string
}

export class LikelyType {
  /** A database writes no mark between thousands. */
  readonly #isOfDatabase: boolean
  /** The first cell that would read otherwise as a number. */
  respelled: Reading | undefined
  /** The numbers of decimal places. */
  readonly #places = new Set<number>()
  /** Many programs write a whole float as 5.0, but then none as 5. */
  #wholeFloat: Reading | undefined
  #hasInteger = false
  /** The first decimal mark. A column with both is left alone. */
  #mark: DecimalMark | undefined
  /** Undefined until a cell has a point or a comma. */
  #mayBeThousands: boolean | undefined
  #fitting: number
  #wouldChange = false

  constructor(among: 'all' | 'time', isOfDatabase: boolean) {
    this.#isOfDatabase = isOfDatabase
    this.#fitting = among === 'all' ? ALL : TIME
  }

  /** Costs nothing once a cell has fitted no type. */
  add(cell: string): void {
    if (this.#fitting === 0) return
    const keeping =
      (NOT_FINITE.test(cell) ? NUMBER : 0) | (NO_DATE.test(cell) || SORTABLE_TIME.test(cell) ? TIME : 0)
    this.#fitting &= keeping || this.#typesOf(cell)
    this.#wouldChange ||= keeping === 0
  }

  /** Undefined if text suits the column best. */
  get type(): FieldType | undefined {
    return this.#wouldChange ? FIELD_TYPES.find((one) => this.#fitting & bit(one)) : undefined
  }

  /** True if a point may mark thousands, or if the cells look like versions or codes. Those of a database may still be numbers. */
  get isUnlikely(): boolean {
    const isUneven = this.#places.size > 1 || this.#places.has(0)
    return !this.#isOfDatabase && (!!this.#mayBeThousands || (this.respelled !== undefined && isUneven))
  }

  #numberTypesOf(cell: string, number: string, mark: DecimalMark): number {
    const point = number.indexOf('.')
    this.#places.add(point < 0 ? 0 : number.length - point - 1)
    if (point >= 0 || number !== cell) {
      this.#mark ??= mark
      if (this.#mark !== mark) return 0
      this.#mayBeThousands = this.#mayBeThousands !== false && markOf(cell) === undefined
    }
    if (RESPELLED.test(number)) this.respelled ??= { cell, number }
    if (number.endsWith('.0')) this.#wholeFloat ??= { cell, number }
    if (/^-?\d+$/.test(number)) this.#hasInteger = true
    if (this.#hasInteger) this.respelled ??= this.#wholeFloat
    return isRounded(number) ? 0 : NUMBER | (number === cell ? JSON_VALUE : 0)
  }

  #typesOf(cell: string): number {
    if (PLAIN_NUMBER.test(cell)) return this.#numberTypesOf(cell, cell, 'point')
    // Digits that are grouped without a comma may be an address or a phone number.
    if (!this.#isOfDatabase && cell.includes(',') && !BEGINS_AS_CODE.test(cell)) {
      const mark = markOf(cell) ?? 'comma'
      const number = numberIn(cell, mark)
      if (number !== undefined) return this.#numberTypesOf(cell, number, mark)
    }
    if (TIME_TEXT.test(cell)) return TIME
    const asJson = this.#fitting & (JSON_VALUE | bit('json[]')) && isJson(cell) ? JSON_VALUE : 0
    // MySQL writes a BIT(1) as a byte.
    if (/^(t|f|true|false)$/i.test(cell) || cell === '\0' || cell === '\x01') return BOOLEAN | asJson
    return asJson | (this.#fitting & bit('text[]') ? this.#arrayTypesOf(cell) : 0)
  }

  #arrayTypesOf(cell: string): number {
    const elements = arrayIn(cell)
    if (elements === undefined) return 0
    const texts = textsIn(elements)
    const all = (type: FieldType, fits: (text: string) => boolean) =>
      this.#fitting & bit(type) && texts.every(fits) ? bit(type) : 0
    return (
      all('number[]', (text) => isExactNumber(text) || NOT_FINITE.test(text)) |
      all('boolean[]', (text) => text === 't' || text === 'f') |
      all('time[]', (text) => TIME_TEXT.test(text)) |
      all('json[]', (text) => isJson(text) && (isExactNumber(text) || !PLAIN_NUMBER.test(text))) |
      bit('text[]')
    )
  }
}
