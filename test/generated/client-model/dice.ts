/** The random choices of one seed, and the keys and values that it writes. */
import { Prng } from '../sim/prng.js'

// biome-ignore lint/suspicious/noExplicitAny: the model passes any value to any method, as a program without types does
export type Any = any

export const KEYS = [
  'k',
  'k/',
  'k/1',
  'k/10',
  'k/2',
  'k 1',
  'k%2F',
  '..',
  '/',
  'ü/😀',
  'ü/\uffee',
  'K',
  '__proto__',
  'k\0',
]
const NAMES = [
  'count',
  'list',
  'inner',
  'x',
  '',
  'inner.count',
  'constructor',
  '__proto__',
  'length',
  '0',
  'id',
]
const SCALARS = [0, 1, -3, 0.25, 2 ** 33, '', 'a', 'A', '7', ':null', '"\\\n', '😀', true, false, null]
const BEYOND_JSON = [new Date(-5), 2n ** 65n, Number.NaN, new Map([[1, new Set(['a'])]]), Uint8Array.of(1, 2)]

export class Dice {
  readonly #prng: Prng

  constructor(seed: number) {
    this.#prng = new Prng(`client/${seed}`)
  }

  below(bound: number): number {
    return this.#prng.below(bound)
  }

  oneIn(times: number): boolean {
    return this.below(times) === 0
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!
  }

  some<Item>(least: number, most: number, make: () => Item): Item[] {
    return Array.from({ length: least + this.below(most - least + 1) }, make)
  }

  /** Each option is given one time in `times`, with one of its values. */
  options(times: number, choices: Record<string, readonly unknown[]>): Any {
    const given = Object.entries(choices).filter(() => this.oneIn(times))
    return Object.fromEntries(given.map(([name, values]) => [name, this.pick(values)]))
  }

  member(): unknown {
    return this.pick(['a', 'b', 'c', 1, null, { id: 1 }, { id: 1, x: [] }, [2]])
  }

  /** Its fields `count`, `list` and `inner` mostly have the types that operators need. */
  object(depth = 2): Any {
    const field = (name: string) => {
      if (name === 'list' || this.oneIn(12)) return this.some(0, 4, () => this.member())
      if (name === 'inner' && depth > 0) return this.object(depth - 1)
      return name === 'count' ? this.below(9) : this.pick(SCALARS)
    }
    const names = this.some(0, 3, () => this.pick(this.oneIn(2) ? NAMES : NAMES.slice(0, 3)))
    return Object.fromEntries(names.map((name) => [name, field(name)]))
  }

  value(codec: string): Any {
    if (codec === 'text') return `${this.pick(SCALARS)}`
    if (codec === 'bytes') return Uint8Array.from(this.some(0, 6, () => this.below(256)))
    if (codec === 'msgpack' && this.oneIn(2)) return { x: structuredClone(this.pick(BEYOND_JSON)) }
    return this.oneIn(4) ? this.pick(SCALARS) : this.object()
  }

  change(): Any {
    const members = () => ({ list: this.some(1, 2, () => this.member()) })
    const operators = {
      replace: () => this.object(1),
      set: () => (this.oneIn(2) ? { x: this.pick([1, null]) } : this.object(1)),
      increment: () => ({ [this.oneIn(8) ? 'x' : 'count']: this.pick([1, -2, 0.5]) }),
      remove: members,
      add: members,
    }
    const chosen = this.some(1, 2, () => this.pick(Object.entries(operators)))
    return Object.fromEntries(
      chosen.map(([name, make]) => [name, this.oneIn(5) ? { inner: make() } : make()]),
    )
  }
}
