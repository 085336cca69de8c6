/** The warnings about schemas. */

/** For mistakes with options. Enough for every mistake of a program. */
const MAX_WARNINGS = 1_000
/** For each kind of warning about one top-level field. */
const MAX_OF_FIELD = 3
/** Beyond it the oldest field is forgotten, so it may warn again, and none is silenced. */
const MAX_FIELDS = 10_000

/** The first `depth` names of a path. Those that look like ids, as the keys of a map do, count as one name. */
export function groupOf(path: string, depth?: number): string {
  return `${path.split('.', depth).map((name) => (/\d\D*\d|@/.test(name) ? '*' : name))}`
}

export class Warnings {
  readonly #given = new Map<string, Set<string>>()

  /** A text about a field needs its `topic`: the kind of warning, the bucket and the top-level field. */
  warn(text: string, topic = ''): void {
    const given = this.#given.get(topic) ?? new Set()
    if (given.has(text) || given.size >= (topic ? MAX_OF_FIELD : MAX_WARNINGS)) return
    this.#given.set(topic, given.add(text))
    if (this.#given.size > MAX_FIELDS) this.#given.delete(this.#given.keys().next().value!)
    // biome-ignore lint/suspicious/noConsole: browsers have no other place for it
    console.warn(`rotunda: ${text}`)
  }
}
