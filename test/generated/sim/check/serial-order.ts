/**
 * Looks for one order of calls that agrees with real time and with their dependencies. As in Elle (Kingsbury and Alvaro,
 * 2020), there is none if those form a cycle. A read of a missing key does not tell which delete it has seen, so a call may
 * have several places to choose from. Forced ones are taken first, and the others are searched.
 */

export interface Span {
  readonly start: number
  /** Infinite if it got no answer. */
  readonly end: number
  readonly words: string
}

/** The calls between which one may stand. */
export interface Place<Call = Span> {
  readonly after: readonly Call[]
  readonly before: readonly Call[]
}

/** The call must have one of these places. */
export interface Demand<Call = Span> {
  readonly call: Call
  readonly why: string
  readonly places: readonly Place<Call>[]
}

interface Edge {
  readonly from: number
  readonly to: number
  readonly why: string
}

/** Forced places leave few choices, and nearly any of them works. */
const MOST_GUESSES = 5_000

/** In words; undefined if there is such an order. */
export function whyNoOrder(demands: readonly Demand[]): string | undefined {
  const numbers = new Map<Span, number>()
  const numberOf = (call: Span) => numbers.get(call) ?? numbers.set(call, numbers.size).size - 1
  const numbered = demands.map(({ call, why, places }) => ({
    call: numberOf(call),
    why,
    places: places.map(({ after, before }) => ({ after: after.map(numberOf), before: before.map(numberOf) })),
  }))
  return search(Precedence.ofTime([...numbers.keys()]), numbered, { left: MOST_GUESSES })
}

function search(
  order: Precedence,
  demands: readonly Demand<number>[],
  guesses: { left: number },
): string | undefined {
  let open = demands
  for (let count = Number.POSITIVE_INFINITY; open.length < count;) {
    count = open.length
    const rest: Demand<number>[] = []
    for (const demand of open) {
      const places = demand.places.filter((place) => order.allows(demand.call, place))
      if (places.length === 0) return order.explain(demand)
      if (places.length === 1) order.put(demand, places[0]!)
      else rest.push(demand)
    }
    open = rest
  }
  const [first, ...others] = open
  if (first === undefined) return undefined
  let fault: string | undefined
  for (const place of first.places.filter((one) => order.allows(first.call, one))) {
    if (guesses.left-- <= 0) return `no order was found in ${MOST_GUESSES} guesses`
    const guess = order.copy()
    guess.put({ ...first, why: `${first.why}, at a guess` }, place)
    const found = search(guess, others, guesses)
    if (found === undefined) return undefined
    fault ??= found
  }
  return fault
}

/** Which call comes before which. It is transitive, and never has a cycle. */
class Precedence {
  readonly #calls: readonly Span[]
  readonly #width: number
  /** For each call, a bit for each that comes after it. */
  readonly #bits: Uint32Array
  /** Those that real time and earlier edges did not imply. */
  readonly #edges: Edge[]

  private constructor(calls: readonly Span[], bits: Uint32Array | undefined, edges: Edge[]) {
    this.#calls = calls
    this.#width = Math.ceil(calls.length / 32)
    this.#bits = bits ?? new Uint32Array(calls.length * this.#width)
    this.#edges = edges
  }

  static ofTime(calls: readonly Span[]): Precedence {
    const order = new Precedence(calls, undefined, [])
    for (let from = 0; from < calls.length; from++)
      for (let to = 0; to < calls.length; to++) if (calls[from]!.end < calls[to]!.start) order.#set(from, to)
    return order
  }

  copy(): Precedence {
    return new Precedence(this.#calls, this.#bits.slice(), [...this.#edges])
  }

  allows(call: number, place: Place<number>): boolean {
    return this.#obstacle(call, place) === undefined
  }

  put({ call, why }: Demand<number>, { after, before }: Place<number>): void {
    for (const from of after) this.#add({ from, to: call, why })
    for (const to of before) this.#add({ from: call, to, why })
  }

  /** The longest of the cycles that its places would close. Short ones only say that a place was at another time. */
  explain({ call, why, places }: Demand<number>): string {
    const cycles = places.map((place) => {
      const [first, last] = this.#obstacle(call, place)!
      const edges = [
        { from: call, to: first, why },
        ...this.#path(first, last),
        { from: last, to: call, why },
      ]
      return edges.filter(({ from, to }) => from !== to)
    })
    const [longest] = cycles.sort((one, other) => other.length - one.length)
    const { words } = this.#calls[call]!
    if (longest === undefined) return `nothing explains ${why}: ${words}`
    const steps = longest.map((edge) => `\n    comes before (${edge.why}) ${this.#calls[edge.to]!.words}`)
    const others = places.length > 1 ? `, as with each of its ${places.length} possible places` : ''
    return `a cycle of dependencies${others}:\n    ${words}${steps.join('')}`
  }

  /** Two calls of which the first precedes the second, and would have to follow it. */
  #obstacle(call: number, { after, before }: Place<number>): readonly [number, number] | undefined {
    const leads = (from: number, to: number) => from === to || this.#has(from, to)
    for (const last of after) if (leads(call, last)) return [call, last]
    for (const first of before) {
      const last = leads(first, call) ? call : after.find((one) => leads(first, one))
      if (last !== undefined) return [first, last]
    }
    return undefined
  }

  /** One of the shortest. */
  #path(first: number, last: number): readonly Edge[] {
    const paths = new Map<number, readonly Edge[]>([[first, []]])
    for (const [from, path] of paths) {
      const inTime = this.#calls.flatMap(({ start }, to) =>
        this.#calls[from]!.end < start ? { from, to, why: 'real time' } : [],
      )
      for (const edge of [...inTime, ...this.#edges.filter((one) => one.from === from)])
        if (!paths.has(edge.to)) paths.set(edge.to, [...path, edge])
      if (paths.has(last)) break
    }
    return paths.get(last)!
  }

  #add(edge: Edge): void {
    const { from, to } = edge
    if (this.#has(from, to)) return
    this.#edges.push(edge)
    const [bits, width] = [this.#bits, this.#width]
    for (let call = 0; call < this.#calls.length; call++) {
      if (call !== from && !this.#has(call, from)) continue
      this.#set(call, to)
      for (let word = 0; word < width; word++) bits[call * width + word]! |= bits[to * width + word]!
    }
  }

  #has(from: number, to: number): boolean {
    return ((this.#bits[from * this.#width + (to >>> 5)]! >>> (to & 31)) & 1) === 1
  }

  #set(from: number, to: number): void {
    this.#bits[from * this.#width + (to >>> 5)]! |= 1 << (to & 31)
  }
}
