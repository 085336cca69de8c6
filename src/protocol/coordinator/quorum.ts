/** How many distinct nodes a request needs. N, R and W count members, also those that are down; with fewer members than N, N is their number. */

import type { Placement } from '../effects.js'

/** R or W of one request: a count of distinct nodes, or a name that is resolved against the N in force. */
export type QuorumChoice = number | 'one' | 'quorum' | 'all'

export function quorum(n: number): number {
  return Math.floor(n / 2) + 1
}

/** The number of nodes that `choice` asks for among `n`, or undefined when it is out of 1 … n. */
export function resolveQuorum(choice: QuorumChoice | undefined, n: number): number | undefined {
  if (choice === undefined || choice === 'quorum') return quorum(n)
  if (choice === 'one') return 1
  if (choice === 'all') return n
  return Number.isInteger(choice) && choice >= 1 && choice <= n ? choice : undefined
}

/** What `choice` asks for in a list of `n`; a number larger than the list asks for all of it. */
export function quorumOf(choice: QuorumChoice | undefined, n: number): number {
  return resolveQuorum(choice, n) ?? n
}

/** A list of owners, and how many of them a request needs. */
interface Asked {
  readonly owners: readonly string[]
  readonly needed: number
}

const NOBODY = { counted: 0, open: 0 } as const
const NONE: readonly never[] = []

/**
 * The tally of one request: who counts, who may still count, who cannot. A node counts once, whatever it answers how often.
 * Invariant: every owner is in exactly one of the three states.
 *
 * With `sloppy`, nodes that stand in for owners count too, but only as far as the owners cannot do it themselves: while enough of
 * those may still answer, a quorum is one of owners, and meets every other one.
 *
 * While a key is on its way to other owners several lists are in force, and a write needs its quorum in each of them (docs/correctness.md): a node counts in every
 * list that it belongs to, and who stands in for an owner counts where that owner would.
 */
export class QuorumTally {
  #needed: number
  #owners: readonly string[]
  /** The other lists in force. */
  #others: readonly Asked[] = NONE
  readonly #counted: string[] = []
  readonly #failed: string[] = []
  readonly #sloppy: boolean
  #fallbacks: Fallbacks | undefined
  /** Owners that count, and owners that still may: asked for at every step, changed by few. */
  #got = 0
  #open: number

  constructor(owners: readonly string[], needed: number, sloppy = false) {
    this.#owners = owners
    this.#needed = needed
    this.#sloppy = sloppy
    this.#open = owners.length
  }

  /** Every one of these lists counts as well, each for itself. */
  requireAlsoIn(lists: readonly (readonly string[])[], choice: QuorumChoice | undefined): void {
    this.#others = lists.map((owners) => ({ owners, needed: quorumOf(choice, owners.length) }))
  }

  /** The next node that may be asked in place of an owner, from the preference list of `placement`; undefined when there is nobody left. */
  nextFallback(owner: string, placement: Placement, self: string): string | undefined {
    this.#fallbacks ??= new Fallbacks(placement, self)
    return this.#fallbacks.next(owner)
  }

  /** This node, which is no owner, does its part itself, in place of the first one. */
  useSelfAsFallback(self: string, placement: Placement): void {
    this.#fallbacks = new Fallbacks(placement, self)
    this.#fallbacks.ask(self, placement.owners[0]!)
  }

  countFallback(node: string): void {
    this.#fallbacks?.count(node)
  }

  failFallback(node: string): void {
    this.#fallbacks?.fail(node)
  }

  /** The owner for which this node was asked. */
  fallbackTarget(node: string): string | undefined {
    return this.#fallbacks?.ownerOf(node)
  }

  hasFallback(owner: string): boolean {
    return this.#fallbacks?.cover(owner) === true
  }

  count(node: string): void {
    if (this.#counted.includes(node)) return
    this.#counted.push(node)
    this.#fallbacks?.relieve(node)
    const failed = this.#failed.indexOf(node)
    if (failed >= 0) this.#failed.splice(failed, 1)
    this.#sum()
  }

  fail(node: string): void {
    if (!this.isOpen(node)) return
    this.#failed.push(node)
    this.#sum()
  }

  #sum(): void {
    this.#got = 0
    this.#open = 0
    for (const owner of this.#owners) {
      if (this.#counted.includes(owner)) this.#got++
      else if (!this.#failed.includes(owner)) this.#open++
    }
  }

  /** Other lists are in force: what nodes already did still holds, but only their owners count. */
  place(owners: readonly string[], needed = this.#needed): void {
    this.#owners = owners
    this.#needed = needed
    this.#others = NONE
    this.#fallbacks = undefined
    this.#sum()
  }

  isOpen(node: string): boolean {
    return !this.#counted.includes(node) && !this.#failed.includes(node)
  }

  hasFailed(node: string): boolean {
    return this.#failed.includes(node)
  }

  hasCounted(node: string): boolean {
    return this.#counted.includes(node)
  }

  get needed(): number {
    return this.#needed
  }

  get got(): number {
    return this.#got
  }

  get open(): number {
    return this.#open
  }

  get enough(): boolean {
    const { got } = this
    if (this.#others.length > 0) return this.#lists.every((list) => this.#isEnough(list))
    if (got >= this.#needed || this.#fallbacks === undefined || !this.#sloppy) return got >= this.#needed
    return got + this.open < this.#needed && got + this.#fallbacks.counted >= this.#needed
  }

  /** All that count now. */
  get gotWithFallbacks(): number {
    return this.got + (this.#sloppy ? (this.#fallbacks?.counted ?? 0) : 0)
  }

  /** Those that count and those that still may: with too few of them it is hopeless, and they are what could be reached. */
  get reachable(): number {
    if (this.#others.length > 0)
      return this.#lists.reduce(
        (least, list) => Math.min(least, this.#reachableOf(list) - list.needed + this.#needed),
        Number.POSITIVE_INFINITY,
      )
    const { counted, open } = (this.#sloppy ? this.#fallbacks : undefined) ?? NOBODY
    return this.got + this.open + counted + open
  }

  /** Even if everybody who may still answer does, it is not enough. */
  get hopeless(): boolean {
    return this.reachable < this.#needed
  }

  /** Nobody who was asked may still answer. */
  get allAnswered(): boolean {
    if (this.#others.some(({ owners }) => this.#openOf(owners) > 0)) return false
    return this.open === 0 && (this.#fallbacks?.open ?? 0) === 0
  }

  get #lists(): readonly Asked[] {
    return [{ owners: this.#owners, needed: this.#needed }, ...this.#others]
  }

  #gotOf(owners: readonly string[]): number {
    let got = 0
    for (const node of this.#counted) if (owners.includes(node)) got++
    return got
  }

  #openOf(owners: readonly string[]): number {
    let open = 0
    for (const node of owners) if (this.isOpen(node)) open++
    return open
  }

  #isEnough({ owners, needed }: Asked): boolean {
    const got = this.#gotOf(owners)
    if (got >= needed || this.#fallbacks === undefined || !this.#sloppy) return got >= needed
    return got + this.#openOf(owners) < needed && got + this.#fallbacks.countedFor(owners) >= needed
  }

  #reachableOf({ owners }: Asked): number {
    const fallbacks = this.#sloppy ? this.#fallbacks : undefined
    return this.#gotOf(owners) + this.#openOf(owners) + (fallbacks?.reachableFor(owners) ?? 0)
  }
}

/**
 * Those who stand in for owners that are away, in one request (sloppy quorum, paper 4.6): the next nodes of the preference list beyond the
 * owners. Each is asked for one owner, and counts once, for as long as that owner does not count itself.
 */
export class Fallbacks {
  readonly #beyond: readonly string[]
  readonly #self: string
  #walked = 0

  /** Stand-in → the owner that it was asked for. */
  readonly #asked = new Map<string, string>()
  readonly #counted = new Set<string>()
  readonly #failed = new Set<string>()
  /** Those whose owner has answered itself: they hand over what they kept for it and let go of it, so that their copy and the owner's may be one. */
  readonly #relieved = new Set<string>()

  constructor(placement: Placement, self: string) {
    this.#beyond = placement.beyond
    this.#self = self
  }

  /** Walks on to the next node, and notes that it is asked for this owner. */
  next(owner: string): string | undefined {
    let node = this.#beyond[this.#walked++]
    if (node === this.#self) node = this.#beyond[this.#walked++]
    if (node !== undefined) this.ask(node, owner)
    return node
  }

  ask(node: string, owner: string): void {
    this.#asked.set(node, owner)
  }

  count(node: string): void {
    if (!this.#asked.has(node)) return
    this.#counted.add(node)
    this.#failed.delete(node)
  }

  /** This owner has it itself. Who coordinates keeps it for the others as well. */
  relieve(owner: string): void {
    for (const [node, asked] of this.#asked)
      if (asked === owner && node !== this.#self) this.#relieved.add(node)
  }

  fail(node: string): void {
    if (this.#asked.has(node) && !this.#counted.has(node)) this.#failed.add(node)
  }

  ownerOf(node: string): string | undefined {
    return this.#asked.get(node)
  }

  /** Somebody stands in for this owner, or is about to. */
  cover(owner: string): boolean {
    for (const [node, asked] of this.#asked) if (asked === owner && !this.#failed.has(node)) return true
    return false
  }

  /** Those that count, of those that were asked for one of these owners. */
  countedFor(owners: readonly string[]): number {
    let counted = 0
    for (const node of this.#counted) if (!this.#relieved.has(node) && this.#isFor(node, owners)) counted++
    return counted
  }

  /** Those that count or still may. */
  reachableFor(owners: readonly string[]): number {
    let hopeful = 0
    for (const node of this.#asked.keys())
      if (!this.#failed.has(node) && !this.#relieved.has(node) && this.#isFor(node, owners)) hopeful++
    return hopeful
  }

  /** Who coordinates without being an owner keeps what it writes for all of them. */
  #isFor(node: string, owners: readonly string[]): boolean {
    return node === this.#self || owners.includes(this.#asked.get(node)!)
  }

  get counted(): number {
    let counted = 0
    for (const node of this.#counted) if (!this.#relieved.has(node)) counted++
    return counted
  }

  get open(): number {
    return this.#asked.size - this.#counted.size - this.#failed.size
  }
}
