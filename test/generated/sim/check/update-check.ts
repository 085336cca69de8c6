/** Judges the exact updates of one key (scenarios/updates.ts). No failover, partition or move excuses anything. */
import type { Excuse } from './excuses.js'
import type { Violations } from './violation.js'

/** Only updates write the `plain` key. */
export type UpdatedKind = 'document' | 'plain' | 'with siblings'

export interface Entry {
  readonly id: number
  readonly kind: 'update' | 'blind'
  outcome: 'resolved' | 'refused' | 'unknown'
  /** The ids that its last run has read, and the updates that had resolved before that read. */
  read: readonly number[]
  mustHaveRead: readonly Entry[]
}

type Values = readonly { readonly value: Uint8Array }[]

const parsed = (values: Values) => values.map(({ value }) => JSON.parse(`${Buffer.from(value)}`))

export class UpdateCheck {
  readonly kind: UpdatedKind
  readonly #violations: Violations
  readonly #excuse: () => Excuse | undefined
  readonly #entries: Entry[] = []

  constructor(kind: UpdatedKind, violations: Violations, excuse: () => Excuse | undefined) {
    this.kind = kind
    this.#violations = violations
    this.#excuse = excuse
  }

  get resolved(): readonly Entry[] {
    return this.#entries.filter(({ kind, outcome }) => kind === 'update' && outcome === 'resolved')
  }

  begin(kind: Entry['kind']): Entry {
    const entry: Entry = { id: this.#entries.length, kind, outcome: 'unknown', read: [], mustHaveRead: [] }
    this.#entries.push(entry)
    return entry
  }

  end(entry: Entry, outcome: Entry['outcome']): Entry {
    const others = outcome === 'resolved' ? this.resolved : []
    entry.outcome = outcome
    for (const other of others) {
      const isAfter = entry.read.includes(other.id)
      if (!isAfter && (entry.mustHaveRead.includes(other) || !other.read.includes(entry.id)))
        this.#wrong(`update ${entry.id} has resolved without having seen ${other.id}, which has too`)
    }
    return entry
  }

  /** The ids that a read shows, of all its siblings. */
  idsIn(values: Values): number[] {
    if (values.length > 1 && this.kind !== 'with siblings') this.#wrong(`has ${values.length} siblings`)
    const lists: number[][] = parsed(values).map((value) =>
      this.kind === 'document' ? (value.ids?.split(',').map(Number) ?? []) : value,
    )
    for (const ids of [...lists, ...parsed(values).map(({ log = [] }) => log as number[])]) {
      const twice = ids.find((id, at) => ids.indexOf(id) < at)
      if (twice !== undefined) this.#wrong(`counts update ${twice} twice`)
      const refused = ids.find((id) => this.#entries[id]!.outcome === 'refused')
      if (refused !== undefined) this.#wrong(`shows update ${refused}, of which nothing was written`)
    }
    return [...new Set(lists.flat())]
  }

  atEnd(values: Values): void {
    const ids = this.idsIn(values)
    const [{ log = ids, blind = ids } = {}] = parsed(values)
    for (const { id, kind, outcome } of this.#entries) {
      const isShown = kind === 'blind' ? blind.includes(id) : ids.includes(id) && log.includes(id)
      if (outcome === 'resolved' && !isShown) this.#wrong(`has lost the ${kind} write ${id}`)
    }
  }

  #wrong(what: string): void {
    if (this.#excuse() === undefined) this.#violations.add('updates', `the key "${this.kind}": ${what}`)
  }
}
