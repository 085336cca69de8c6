/** Tells the user what an import has guessed, and what it stores as written although a flag would suit it better. */
import { quoted } from './record.js'

/** The names of JSON fields can be data, so there may be any number of them. */
const MAX_FIELDS = 12
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.,+\- ZUTC]*$/
const TIME_OF_DATE = /T\d\d:\d\d:\d\d\.\d{3}Z$/

export class Notes {
  readonly say: (text: string) => void
  readonly #topics = new Set<string>()
  readonly #timeFields = new Set<string>()

  constructor(say: (text: string) => void) {
    this.say = say
  }

  once(topic: string, text: () => string): void {
    if (this.#topics.has(topic)) return
    this.#topics.add(topic)
    this.say(text())
  }

  /** For a text in a field without a type. */
  checkText(field: string, text: string): void {
    const told = this.#timeFields
    if (text[13] !== ':' || told.has(field) || told.size >= MAX_FIELDS) return
    if (!TIME.test(text) || TIME_OF_DATE.test(text)) return
    told.add(field)
    this.say(
      `${quoted(field)} has times such as ${quoted(text)}, which stay text; to query them by date, give --types ${shellWord(`${field}:time`)}`,
    )
  }

  /** For a name that is stored as it is. */
  checkName(name: string): void {
    if (name.includes('.') && pathOf(name).length > 1)
      this.once(
        'dots',
        () =>
          `no index finds the field ${quoted(name)}, because its name has a dot; --nest stores such fields as nested objects`,
      )
  }
}

/** `address.city` is a path. `No.` and `max. load` are names. */
export function pathOf(name: string): string[] {
  return /(^|[.\s])\.|\.(\s|$)/.test(name) ? [name] : name.split('.')
}

export function shellWord(text: string): string {
  return /^[\p{L}\w.:-]+$/u.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
