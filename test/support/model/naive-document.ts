/**
 * What a document means, without any of the product's code or bookkeeping. Every write is kept for ever, with the facts
 * that it made and those that it had seen and removed. A replica is the set of writes that it knows.
 */
type Path = readonly string[]

interface Fact {
  readonly path: Path
  readonly kind: 'value' | 'object' | 'whole' | 'set' | 'member' | 'count'
  readonly data?: unknown
  /** No two writes have the same time. */
  readonly atMs: number
}

interface Write {
  readonly kind: 'change' | 'delete' | 'touch'
  /** A change with `create: false`. */
  readonly mustExist: boolean
  readonly seen: ReadonlySet<Write>
  readonly made: readonly Fact[]
  readonly removed: readonly Fact[]
  /** Infinity: never. Undefined if it names none. */
  readonly expiryMs: number | undefined
  /** It has found the document missing. */
  readonly creates: boolean
}

/** One operator on one field. An empty path is the whole document. */
export type Edit =
  | { readonly does: 'increment'; readonly path: Path; readonly amount: number }
  | { readonly does: 'add' | 'remove'; readonly path: Path; readonly member: string }
  | { readonly does: 'replace'; readonly path: Path; readonly value: unknown }
  | { readonly does: 'unset'; readonly path: Path }

const isBelow = (path: Path, above: Path) => above.every((name, at) => path[at] === name)
const isAt = (path: Path, other: Path) => path.length === other.length && isBelow(path, other)

function factsOf(value: unknown, path: Path, atMs: number): Fact[] {
  if (value?.constructor !== Object) return [{ path, kind: 'value', data: value, atMs }]
  const below = Object.entries(value).flatMap(([name, inner]) => factsOf(inner, [...path, name], atMs))
  return [{ path, kind: 'whole', atMs }, ...below]
}

/** Of the replaces of one object only the latest shows. The outermost object decides first. */
function visible(facts: readonly Fact[]): Fact[] {
  let left = [...facts]
  const wholes = facts.filter(({ kind }) => kind === 'whole').sort((a, b) => a.path.length - b.path.length)
  for (const { path, atMs } of wholes)
    if (left.some((other) => other.kind === 'whole' && isAt(other.path, path) && other.atMs > atMs))
      left = left.filter((fact) => fact.atMs !== atMs || !isBelow(fact.path, path))
  return left
}

/** The changes that may create a document, and that no delete among the writes has seen. */
function undeleted(writes: readonly Write[]): Write[] {
  const deletes = writes.filter(({ kind }) => kind === 'delete')
  return writes.filter(
    (write) => write.kind === 'change' && !write.mustExist && !deletes.some(({ seen }) => seen.has(write)),
  )
}

/** True if `later` has seen a delete of the document that `write` has changed, and `write` has not. */
function missesDelete(write: Write, later: Write): boolean {
  const deletes = [...later.seen].filter((one) => one.kind === 'delete' && !write.seen.has(one))
  return deletes.some(({ seen }) => undeleted([write, ...write.seen]).some((change) => seen.has(change)))
}

function show(facts: readonly Fact[], path: Path): unknown {
  const here = (...kinds: Fact['kind'][]) =>
    facts.filter((fact) => isAt(fact.path, path) && kinds.includes(fact.kind))
  const latest = here('value', 'object', 'whole', 'set')
    .sort((a, b) => a.atMs - b.atMs)
    .at(-1)
  const hasFields = facts.some((fact) => fact.path.length > path.length && isBelow(fact.path, path))
  if (
    path.length === 0 ||
    (latest === undefined && hasFields) ||
    latest?.kind === 'object' ||
    latest?.kind === 'whole'
  ) {
    const names = facts.flatMap((fact) => (isBelow(fact.path, path) ? (fact.path[path.length] ?? []) : []))
    return Object.fromEntries(names.map((name) => [name, show(facts, [...path, name])]))
  }
  if (latest?.kind === 'set' || here('member').length > 0)
    return [...new Set(here('member').map(({ data }) => data))].sort()
  if (latest !== undefined && typeof latest.data !== 'number') return latest.data
  return here('count').reduce((sum, { data }) => sum + Number(data), Number(latest?.data ?? 0))
}

export class NaiveDocument {
  readonly #known = new Set<Write>()

  hear(other: NaiveDocument): void {
    for (const write of other.#known) this.#known.add(write)
  }

  /** Undefined if it is missing. It is not hidden when it has expired. */
  get json(): unknown {
    const isDeleted =
      this.#latest('delete', ['change']).length > 0 && this.#facts.every(({ path }) => path.length === 0)
    return isDeleted || this.#versions.length === 0 ? undefined : show(visible(this.#facts), [])
  }

  /** The latest that a write has named, of those that no later one has replaced. A new document has none. */
  get expiryMs(): number {
    const held = [...new Set(this.#versions.flatMap((version) => [version, ...version.seen]))]
    const namings = held.filter(({ kind, expiryMs }) => kind === 'change' && expiryMs !== undefined)
    const isReplaced = (write: Write) =>
      namings.some(
        (naming) => naming.seen.has(write) || (write.expiryMs === undefined && !missesDelete(naming, write)),
      )
    const sources = [...held, ...this.#latest('touch', ['change', 'delete'])].filter(
      (write) => (write.creates || write.expiryMs !== undefined) && !isReplaced(write),
    )
    return Math.max(...sources.map(({ expiryMs = Number.POSITIVE_INFINITY }) => expiryMs))
  }

  /** Without an expiry it keeps that of the document, unless the document is new or replaced. */
  change(edit: Edit, atMs: number, expiryMs?: number, mustExist = false): void {
    const { path } = edit
    if (this.json === undefined && (mustExist || edit.does === 'unset' || edit.does === 'remove')) return
    const facts = this.#facts
    const made: Fact[] = []
    const shown = visible(facts)
    const exists = (at: Path) => shown.some((fact) => isBelow(fact.path, at))
    const isMarked = (at: Path) => shown.some((fact) => isAt(fact.path, at) && fact.kind !== 'member')
    if (edit.does === 'remove' && exists(path) && !isMarked(path)) made.push({ path, kind: 'set', atMs })
    for (let length = 1; length < path.length; length++) {
      const above = path.slice(0, length)
      if (edit.does !== 'unset' || !isMarked(above)) made.push({ path: above, kind: 'object', atMs })
    }
    if (edit.does === 'increment') made.push({ path, kind: 'count', data: edit.amount, atMs })
    if (edit.does === 'add')
      made.push({ path, kind: 'set', atMs }, { path, kind: 'member', data: edit.member, atMs })
    if (edit.does === 'replace') made.push(...factsOf(edit.value, path, atMs))
    const removed = facts.filter((fact) => {
      // A write renews the objects on its way and the member that it adds, and drops what is hidden where it writes.
      if (
        made.some(
          ({ kind, path, data }) =>
            kind !== 'count' && kind === fact.kind && isAt(path, fact.path) && data === fact.data,
        )
      )
        return true
      if (
        !shown.includes(fact) &&
        (isAt(fact.path, path) || (fact.path[0] === path[0] && !exists(path.slice(0, 1))))
      )
        return true
      if (edit.does === 'remove') return isAt(fact.path, path) && fact.data === edit.member
      return (edit.does === 'replace' || edit.does === 'unset') && isBelow(fact.path, path)
    })
    const named = expiryMs ?? (path.length === 0 ? Number.POSITIVE_INFINITY : undefined)
    this.#add('change', named, made, removed, mustExist)
  }

  delete(): void {
    if (this.#versions.length > 0) this.#add('delete', undefined, [], this.#facts)
  }

  touch(expiryMs: number): void {
    if (this.json !== undefined && Number.isFinite(this.expiryMs)) this.#add('touch', expiryMs, [], [])
  }

  #add(
    kind: Write['kind'],
    expiryMs: number | undefined,
    made: readonly Fact[],
    removed: readonly Fact[],
    mustExist = false,
  ): void {
    const creates = kind === 'change' && this.json === undefined
    this.#known.add({ kind, mustExist, creates, seen: new Set(this.#known), made, removed, expiryMs })
  }

  get #facts(): Fact[] {
    const removed = new Set([...this.#known].flatMap((write) => write.removed))
    const undone = this.#undone
    return [...this.#known].flatMap((write) =>
      undone.has(write) ? [] : write.made.filter((fact) => !removed.has(fact)),
    )
  }

  /** The changes with `create: false` in every state of the document that has missed a delete. */
  get #undone(): Set<Write> {
    const live = undeleted([...this.#known])
    const states = [...this.#known].flatMap((write) =>
      write.kind === 'change' ? [[write, ...write.seen]] : [],
    )
    const stale = states.filter((writes) => undeleted(writes).some((write) => !live.includes(write)))
    return new Set(stale.flat().filter(({ mustExist }) => mustExist))
  }

  get #versions(): Write[] {
    return this.#latest('change', ['change', 'delete'])
  }

  /** The writes of a kind that no write of the `later` kinds has seen. */
  #latest(kind: Write['kind'], later: readonly Write['kind'][]): Write[] {
    const all = [...this.#known]
    const others = all.filter((write) => later.includes(write.kind))
    return all.filter((write) => write.kind === kind && !others.some(({ seen }) => seen.has(write)))
  }
}
