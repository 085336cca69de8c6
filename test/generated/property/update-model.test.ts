/**
 * A model of exact updates of one key (docs/internals/correctness.md#exact-updates). Any owner coordinates at any time, and
 * messages are late or lost. Owners restart, lose their disks and move. Clients repeat, change, put and delete, and values
 * expire. A repeat that does not find its attempt writes the document again, and then says that the update has not counted.
 */
import test from 'ava'
import { sized } from '../../support/full-run.js'
import { Prng } from '../sim/prng.js'

const FAULTS = [
  'no promise',
  'no floor',
  'no floor from others',
  'own dots',
  'unsettled',
  'repeat keeps its ballot',
  'repeat beside a sibling',
  'change keeps a failed update',
  'denial without a write',
] as const
type Fault = (typeof FAULTS)[number]

/** `ids` are the writes that it holds or has read. A delete's are hidden, as are those of a value that has expired. */
interface Version {
  readonly id: number
  readonly ballot: number
  readonly ids: ReadonlySet<number>
  readonly replaced: ReadonlySet<Version>
  /** The updates whose effects it holds, and the highest ballot among them. A delete keeps only the ballot. */
  readonly effects: ReadonlySet<number>
  readonly highest: number
}

interface Node {
  /** All versions that it has heard of. */
  row: Set<Version>
  promised: number
  ceiling: number
}

const BLOCK = 50

class Model {
  readonly resolved: Version[] = []
  readonly acknowledged: Version[] = []
  /** The updates whose clients were told that they have not counted. */
  readonly denied: number[] = []
  readonly #prng: Prng
  readonly #fault: Fault | undefined
  readonly #pending: (() => void)[] = []
  readonly #nodes: Node[] = []
  #owners: Node[]
  #ids = 0
  #rounds = 0

  constructor(seed: number, fault: Fault | undefined) {
    this.#prng = new Prng(`update model ${seed}`)
    this.#fault = fault
    this.#owners = [this.#node(), this.#node(), this.#node()]
  }

  #node(): Node {
    this.#nodes.push({ row: new Set(), promised: 0, ceiling: 0 })
    return this.#nodes.at(-1)!
  }

  /** The siblings of a row. */
  shown(row: Iterable<Version> = this.#nodes.flatMap((node) => [...node.row])): Version[] {
    const all = [...new Set(row)]
    const highest = this.#fault === 'own dots' ? 0 : Math.max(...all.map(({ ballot }) => ballot))
    const isCovered = (one: Version) =>
      (one.ballot > 0 && one.ballot < highest) || all.some(({ replaced }) => replaced.has(one))
    return all.filter((one) => !isCovered(one))
  }

  /** The updates that show in the join of these siblings. */
  effectsOf(read: readonly Version[]): Set<number> {
    const highest = Math.max(...read.map((one) => one.highest))
    const counts = (one: Version) => one.highest === highest || this.#fault === 'change keeps a failed update'
    return new Set(read.filter(counts).flatMap(({ effects }) => [...effects]))
  }

  step(): void {
    const prng = this.#prng
    const [one, other] = prng.shuffled(this.#owners) as [Node, Node]
    const draw = prng.below(100)
    if (draw < 9 || this.#pending.length === 0) this.#round(++this.#ids, one, undefined)
    else if (draw < 12) this.#writeBlindly(one)
    else if (draw < 14) one.row = new Set([...one.row, ...prng.pick(this.#nodes).row])
    else if (draw < 17) one.promised = this.#fault === 'no floor' ? 0 : one.ceiling
    else if (draw < 19) this.#replace(one, [other, ...this.#owners.filter((node) => node !== one)])
    else if (draw < 22) one.row.add(this.#version(++this.#ids, 0, this.shown(one.row)))
    else {
      const [next] = this.#pending.splice(prng.chance(0.4) ? prng.below(this.#pending.length) : 0, 1)
      if (prng.chance(0.85)) next!()
    }
  }

  /** A move or a lost disk. The old node may still bring its row, as a hint would. Requests for the old owners are stale. */
  #replace(old: Node, sources: readonly Node[]): void {
    const node = this.#node()
    node.row = new Set(sources.flatMap(({ row }) => [...row]))
    this.#owners = this.#owners.map((owner) => (owner === old ? node : owner))
    if (this.#fault === 'no floor from others') return
    node.promised = node.ceiling = Math.max(...sources.map(({ ceiling }) => ceiling))
  }

  #promise(node: Node, ballot: number): boolean {
    if (ballot < node.promised && this.#fault !== 'no promise') return false
    node.promised = Math.max(node.promised, ballot)
    node.ceiling = Math.max(node.ceiling, (Math.floor(ballot / BLOCK) + 1) * BLOCK)
    return true
  }

  /** Calls `then` once a majority has counted. */
  #askAll(first: Node, counts: (node: Node) => boolean, then: () => void): void {
    const owners = this.#owners
    let votes = Number(counts(first))
    for (const node of owners.filter((owner) => owner !== first))
      this.#pending.push(() => this.#owners === owners && counts(node) && ++votes === 2 && then())
  }

  /** A put, or a delete or an expiry, which replace what one owner shows. */
  #writeBlindly(at: Node): void {
    const read = this.#prng.chance(0.5) ? this.shown(at.row) : []
    const version = { ...this.#version(++this.#ids, 0, read), effects: new Set<number>() }
    this.#askAll(
      at,
      (node) => Boolean(node.row.add(version)),
      () => this.acknowledged.push(version),
    )
  }

  #version(id: number, ballot: number, read: readonly Version[]): Version {
    const replaced = new Set(read.flatMap((one) => [one, ...one.replaced]))
    const ids = new Set([id, ...read.flatMap(({ ids }) => [...ids])])
    const effects = new Set([...this.effectsOf(read), ...(ballot > 0 ? [id] : [])])
    return {
      id,
      ballot,
      ids,
      replaced,
      effects,
      highest: Math.max(ballot, ...read.map((one) => one.highest)),
    }
  }

  /** `attempt` is the version of an earlier round. A client without an answer repeats. */
  #round(id: number, at: Node, attempt: Version | undefined): void {
    // Unique, as with the coordinator's place.
    const ballot = Math.floor(at.promised) + 1 + this.#prng.below(3) + 1 / (++this.#rounds + 1)
    const answers: Version[][] = []
    const promises = (node: Node) => this.#promise(node, ballot) && answers.push([...node.row]) > 0
    const store = (versions: readonly Version[], then: () => void) =>
      this.#askAll(
        at,
        (node) => {
          node.row = new Set([...node.row, ...versions])
          return this.#promise(node, ballot)
        },
        then,
      )
    this.#askAll(at, promises, () => {
      const row = [...new Set(answers.slice(0, 2).flat())]
      const read = this.shown(row)
      const isMissing = attempt !== undefined && !this.effectsOf(read).has(id)
      const write = () => {
        if (!this.#owners.includes(at) || !this.#promise(at, ballot)) return
        if (isMissing) {
          const again =
            this.#fault === 'denial without a write' ? [] : [this.#version(++this.#ids, ballot, read)]
          return store([...row, ...again], () => this.denied.push(id))
        }
        if (attempt && this.#fault === 'repeat keeps its ballot')
          return store(row, () => this.resolved.push(attempt))
        const version = this.#version(id, ballot, attempt ? [attempt] : read)
        store([...row, version], () => this.resolved.push(version))
        if (this.#prng.chance(0.5))
          this.#pending.push(() => this.#round(id, this.#prng.pick(this.#owners), version))
      }
      if (attempt && !isMissing && !read.includes(attempt)) return
      if (attempt && !isMissing && read.length > 1 && this.#fault !== 'repeat beside a sibling') return
      const isAgreed = answers.slice(0, 2).every(({ length }) => length === row.length)
      if (isAgreed || this.#fault === 'unsettled') write()
      else store(row, write)
    })
  }
}

function wrongIn(seed: number, fault?: Fault): string | undefined {
  const model = new Model(seed, fault)
  for (let steps = 0; steps < 150; steps++) model.step()
  const { resolved, acknowledged, denied } = model
  const shown = model.shown()
  if (resolved.some((one) => resolved.some((other) => !one.ids.has(other.id) && !other.ids.has(one.id))))
    return 'two updates have missed each other'
  if ([...resolved, ...acknowledged].some(({ id }) => !shown.some(({ ids }) => ids.has(id))))
    return 'a write is lost'
  if (denied.some((id) => model.effectsOf(shown).has(id))) return 'an update shows that has not counted'
  return shown.filter(({ ballot }) => ballot > 0).length > 1 ? 'two updates are siblings' : undefined
}

const SEEDS = Array.from({ length: sized(2_000, 100_000) }, (_, seed) => seed)

test('in the model, every update that resolves has counted', (t) => {
  t.deepEqual(SEEDS.flatMap((seed) => (wrongIn(seed) ? `${seed}: ${wrongIn(seed)}` : [])).slice(0, 5), [])
})

for (const fault of FAULTS)
  test(`the model finds the fault "${fault}"`, (t) => {
    let seed = 0
    while (seed < 20_000 && wrongIn(seed, fault) === undefined) seed++
    t.true(seed < 20_000)
  })
