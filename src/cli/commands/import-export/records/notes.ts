/** Tells the user what an import has guessed, and what it stores as written although a flag would suit it better. */
import { shellWord } from '../../../terminal.js'
import { LikelyType } from './likely-types.js'
import { isRounded } from './numbers.js'
import { quoted } from './record.js'

/** The names of JSON fields can be data, so there may be any number of them. */
const MAX_FIELDS = 50
const MAX_WATCHED_FIELDS = 1_000

export function typesFlag(field: string, type: string): string {
  return `--types ${shellWord(`${field}:${type}`)}`
}

export class Notes {
  readonly say: (text: string) => void
  readonly #topics = new Set<string>()
  /** The fields that have been named, by topic. */
  readonly #fields = new Map<string, Set<string>>()
  readonly #likely = new Map<string, LikelyType>()
  /** Undefined until a name has a dot. */
  #canNest: boolean | undefined
  /** The value of `--pad` that would put the keys so far in the order of numbers. */
  pad: string | undefined

  constructor(say: (text: string) => void) {
    this.say = say
  }

  once(topic: string, text: () => string): void {
    if (this.#topics.has(topic)) return
    this.#topics.add(topic)
    this.say(text())
  }

  /** Once for each field. The text goes after its name. */
  about(field: string, topic: string, text: () => string): void {
    const told = this.#fields.get(topic) ?? new Set()
    if (told.has(field)) return
    if (told.size >= MAX_FIELDS) this.once(topic, () => `further fields have ${topic} too, and are not named`)
    else {
      this.#fields.set(topic, told.add(field))
      this.say(`${quoted(field)} ${text()}`)
    }
  }

  /** For each value of a field without a type. */
  checkText(field: string, text: string, among: 'all' | 'time', isOfDatabase = false): void {
    let likely = this.#likely.get(field)
    if (likely === undefined && this.#likely.size < MAX_WATCHED_FIELDS) {
      likely = new LikelyType(among, isOfDatabase)
      this.#likely.set(field, likely)
    }
    likely?.add(text)
  }

  /** For a number that is stored. `textType` keeps it as text. */
  checkNumber(field: string, number: string, textType = 'text'): void {
    if (isRounded(number))
      this.about(
        field,
        'long numbers',
        () =>
          `has numbers such as ${quoted(number)}, which JavaScript rounds when it reads them; to keep their digits, give ${typesFlag(field, textType)}`,
      )
  }

  /** For a number or a time that JSON has no form for, such as `NaN`. Returns it as JSON. */
  keptAsText(field: string, text: string, kind: 'number' | 'time'): string {
    this.about(
      field,
      'values that stay text',
      () =>
        `has values such as ${quoted(text)}, which JSON has no ${kind} for; they stay text, so replace them in the dump if you need a ${kind} or null`,
    )
    return JSON.stringify(text)
  }

  /** For the names of a record that are stored as they are. */
  checkNames(names: readonly string[]): void {
    for (const name of names) {
      const path = name.includes('.') ? pathOf(name) : []
      for (let steps = 1; steps < path.length; steps++)
        this.#canNest = this.#canNest !== false && !names.includes(path.slice(0, steps).join('.'))
    }
  }

  /** One line with the flags that suit all records. Nothing tells the price 3.10 from the version 3.10, so such a column gets a line of its own. */
  end(): void {
    const [types, doubts]: [string[], string[]] = [[], []]
    for (const [name, { type, respelled, isUnlikely }] of this.#likely) {
      // The flag cannot name a field with a comma.
      if (!type || name.includes(',') || isUnlikely) continue
      if (respelled === undefined) types.push(`${name}:${type}`)
      else
        doubts.push(
          `${quoted(name)} stays text, since ${respelled.cell} would read as ${Number(respelled.number)}; only if it holds amounts, and no versions or codes, give ${typesFlag(name, type)}`,
        )
    }
    const flags = new Map<string, string>()
    if (types.length > 0) flags.set('convert text', `--types ${shellWord(types.join())}`)
    if (this.pad) flags.set('sort keys as numbers', `--pad ${shellWord(this.pad)}`)
    if (this.#canNest) flags.set('let indexes find names with dots', '--nest')
    if (flags.size > 0)
      this.say(`to ${[...flags.keys()].join(' and ')}, give ${[...flags.values()].join(' ')}`)
    for (const doubt of doubts) this.say(doubt)
  }
}

/** `address.city` is a path. `No.` and `max. load` are names. */
export function pathOf(name: string): string[] {
  return /(^|[.\s])\.|\.(\s|$)/.test(name) ? [name] : name.split('.')
}
