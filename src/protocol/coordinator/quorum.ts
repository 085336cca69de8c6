/**
 * Quorum sizes, the tally of replies, and the fallbacks of a sloppy quorum. N, R and W count members whether they are
 * up or down. With fewer members than N, N is their number.
 *
 * Two words look at zones. `local` is a majority of the owners in one zone, the *voters*. `zones` is a quorum that is
 * not all in one zone. Both only change what is counted: a write still goes to every owner.
 *
 * Two voters have no majority while one restarts. So where a zone cannot make its quorum, `local` *borrows*: it takes
 * half of the voters and a majority of all owners. Any two of these quorums share an owner:
 *
 *     a majority of the voters, and half of them      share a voter
 *     two majorities of all owners                    share an owner
 */

import { holdersOf, type Placement } from '../effects.js'
import type { Zones } from '../membership/zones.js'

/** R or W of a request: a number of distinct nodes, or a name that is resolved against the current N. */
export type QuorumChoice = number | 'one' | 'quorum' | 'all' | 'local' | 'zones'

export function isSiteQuorum(choice: QuorumChoice | undefined): choice is 'local' | 'zones' {
  return choice === 'local' || choice === 'zones'
}

/** A placement as a read at `local` sees it: only the zone's owners and fallbacks. Unchanged if it has no owner. */
export function withinZone(placement: Placement, zone: string | undefined): Placement {
  const { ring, zones, others = NONE } = placement
  if (zone === undefined || zones === undefined) return placement
  const owners = zones.within(placement.owners, zone)
  if (owners.length === 0) return placement
  return {
    ring,
    owners,
    others,
    get beyond() {
      return zones.within(placement.beyond, zone)
    },
  }
}

export function quorum(n: number): number {
  return Math.floor(n / 2) + 1
}

/** True if so many of a zone's voters meet every majority of them. */
export function isHalf(got: number, voters: number): boolean {
  return 2 * got >= voters
}

/** The number of nodes that `choice` asks for among `n`, or undefined when it is out of 1 … n. */
export function resolveQuorum(choice: QuorumChoice | undefined, n: number): number | undefined {
  if (choice === undefined || choice === 'quorum' || isSiteQuorum(choice)) return quorum(n)
  if (choice === 'one') return 1
  if (choice === 'all') return n
  return Number.isInteger(choice) && choice >= 1 && choice <= n ? choice : undefined
}

/** Like `resolveQuorum`, but a number larger than `n` means all. */
export function quorumOf(choice: QuorumChoice | undefined, n: number): number {
  return resolveQuorum(choice, n) ?? n
}

/** Adds `sloppy: true` to an outcome that rests on fallbacks. Other outcomes have no such field. */
export function markedIf<Outcome extends object>(
  isSloppy: boolean | undefined,
  outcome: Outcome,
): Outcome & { readonly sloppy?: true } {
  return isSloppy === true ? { ...outcome, sloppy: true } : outcome
}

/** A list of owners, and how many of them a request needs. */
interface Asked {
  readonly owners: readonly string[]
  readonly needed: number
  /** With `local`, `owners` are the voters, and this is the list that they are taken from. */
  readonly whole?: readonly string[] | undefined
}

const NO_FALLBACKS = { counted: 0, open: 0 } as const
const NONE: readonly never[] = []

/**
 * Tallies the replies to one request. A node counts once, however often it answers. Invariant: every owner is either
 * counted, open or failed.
 *
 * With `sloppy`, fallbacks count too, but only once the owners cannot form a quorum themselves. Until then the quorum
 * consists of owners, so it overlaps every other such quorum.
 *
 * A moving partition has several owner lists, and a write needs a quorum in each (docs/internals/correctness.md). A node counts
 * in every list that it belongs to. A fallback counts where its owner would. With `sloppy`, the owners that reads ask
 * stand in for another list that is out of reach. Otherwise new nodes that die together would stop a healthy cluster.
 */
export class QuorumTally {
  #needed: number
  #owners: readonly string[]
  #whole: Asked['whole']
  /** The other owner lists of a moving partition. */
  #others: readonly Asked[] = NONE
  readonly #counted: string[] = []
  readonly #failed: string[] = []
  readonly #sloppy: boolean
  #fallbacks: Fallbacks | undefined
  /** Set for `local` and `zones`, the latter without a zone. */
  #sites: { readonly zones: Zones; readonly zone?: string } | undefined
  /** The lists whose quorum must reach a second zone. */
  #spanning: readonly (readonly string[])[] = NONE
  /** Cached numbers of counted and open owners. Every step reads them and few change them. */
  #got = 0
  #open: number

  constructor(owners: readonly string[], needed: number, sloppy = false) {
    this.#owners = owners
    this.#needed = needed
    this.#sloppy = sloppy
    this.#open = owners.length
  }

  /** Requires a separate quorum in each of these lists. */
  requireAlsoIn(lists: readonly (readonly string[])[], choice: QuorumChoice | undefined): void {
    this.#others = lists.map((owners) => ({ owners, needed: quorumOf(choice, owners.length) }))
  }

  /** `local`: in each list, counts a majority of the zone's voters instead. */
  requireLocal(placement: Placement, zone: string): void {
    const { zones } = placement
    const holders = holdersOf(placement)
    if (zones === undefined || zones.within(holders, zone).length === 0) return
    const [first, ...others] = this.#lists.map(({ owners }) => {
      const voters = zones.voters(owners, zone)
      return { owners: voters, needed: quorum(voters.length), whole: owners }
    })
    this.place(first!.owners, first!.needed)
    this.#whole = first!.whole
    // The other owners are not needed, but each gets a hint unless it answers.
    this.#others = [...others, { owners: holders, needed: 0 }]
    this.#sites = { zones, zone }
  }

  /** `zones`: each list that has owners in several zones must count nodes of two. */
  requireTwoZones({ zones }: Placement): void {
    if (zones === undefined) return
    this.#spanning = this.#lists.map(({ owners }) => owners).filter((owners) => zones.span(owners))
    this.#sites = { zones }
  }

  /** The owners that count, of those that reads ask. */
  get voters(): readonly string[] {
    return this.#owners
  }

  /**
   * Picks the next node of the preference list as fallback for `owner`. Undefined if none is left. With `local`, the
   * zone's nodes stand in for its owners and for no others. With `zones`, a node of the owner's zone comes first.
   */
  nextFallback(owner: string, placement: Placement, self: string): string | undefined {
    this.#fallbacks ??= new Fallbacks(placement, self)
    if (this.#sites === undefined) return this.#fallbacks.next(owner)
    const { zones, zone: local } = this.#sites
    const zone = local ?? zones.of(owner)
    const isAlike = (node: string) => (zones.of(node) === zone) === (zones.of(owner) === zone)
    const alike = this.#fallbacks.next(owner, isAlike)
    return alike ?? (local === undefined ? this.#fallbacks.next(owner) : undefined)
  }

  /** Makes this node, which is no owner, the fallback for the first owner; where zones count, the first of its own. */
  useSelfAsFallback(self: string, placement: Placement): void {
    const zones = this.#sites?.zones
    this.#fallbacks = new Fallbacks(placement, self)
    this.#fallbacks.ask(self, (zones?.voters(placement.owners, zones.of(self)) ?? placement.owners)[0]!)
  }

  countFallback(node: string): void {
    this.#fallbacks?.count(node)
  }

  failFallback(node: string): void {
    this.#fallbacks?.fail(node)
  }

  /** The owner for which `node` is a fallback. */
  fallbackTarget(node: string): string | undefined {
    return this.#fallbacks?.ownerOf(node)
  }

  /** The nodes that could count in place of `node`. Undefined if its reply is not awaited. */
  fallbacksFor(node: string, placement: Placement): readonly string[] | undefined {
    const isAwaited = holdersOf(placement).includes(node) ? this.isOpen(node) : this.#fallbacks?.isOpen(node)
    if (isAwaited) return this.#sloppy ? placement.beyond : NONE
    return undefined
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

  /** Switches to new owners. Earlier replies still count if they came from these. */
  place(owners: readonly string[], needed = this.#needed): void {
    this.#owners = owners
    this.#needed = needed
    this.#whole = undefined
    this.#others = NONE
    this.#fallbacks = undefined
    this.#sites = undefined
    this.#spanning = NONE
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
    if (this.#spanning.length > 0 && !this.#spansZones(false)) return false
    if (this.#others.length > 0)
      return this.#required.every((list) => this.#isEnough(list) || this.#borrows(list, false))
    if (got >= this.#needed || this.#fallbacks === undefined || !this.#sloppy) return got >= this.#needed
    return got + this.open < this.#needed && got + this.#fallbacks.counted >= this.#needed
  }

  /** Of a quorum that is `enough`: true if the owners alone would not be. */
  get restsOnFallbacks(): boolean {
    if (this.#fallbacks === undefined && this.#others.length === 0) return false
    const isOfTwoZones = (owners: readonly string[]) =>
      this.#sites!.zones.span(owners.filter((owner) => this.hasCounted(owner)))
    return (
      this.#lists.some((list) => this.#gotOf(list.owners) < list.needed && !this.#borrows(list, false)) ||
      !this.#spanning.every(isOfTwoZones)
    )
  }

  get gotWithFallbacks(): number {
    return this.got + (this.#sloppy ? (this.#fallbacks?.counted ?? 0) : 0)
  }

  /** The number of nodes that count or still may. */
  get reachable(): number {
    if (this.#others.length > 0)
      return this.#required.reduce(
        (least, list) =>
          Math.min(
            least,
            (this.#borrows(list, true) ? 0 : this.#reachableOf(list) - list.needed) + this.#needed,
          ),
        Number.POSITIVE_INFINITY,
      )
    const { counted, open } = (this.#sloppy ? this.#fallbacks : undefined) ?? NO_FALLBACKS
    return this.got + this.open + counted + open
  }

  /** True if the outstanding replies cannot complete the quorum. */
  get hopeless(): boolean {
    return this.reachable < this.#needed || this.lacksSecondZone
  }

  /** True if the outstanding replies cannot take the quorum to a second zone. */
  get lacksSecondZone(): boolean {
    return this.#spanning.length > 0 && !this.#spansZones(true)
  }

  /**
   * `orOpen`: counts the nodes that may still answer too. A fallback counts only in its owner's zone, because its copy
   * moves there.
   */
  #spansZones(orOpen: boolean): boolean {
    const { zones } = this.#sites!
    const fallbacks = this.#sloppy ? this.#fallbacks : undefined
    const isHeld = (owner: string) =>
      this.hasCounted(owner) ||
      (orOpen && this.isOpen(owner)) ||
      fallbacks?.holding(owner, orOpen).some((node) => zones.of(node) === zones.of(owner))
    return this.#spanning.every((owners) => zones.span(owners.filter(isHeld)))
  }

  /** True if every node asked has answered or failed. */
  get allAnswered(): boolean {
    if (this.#others.some(({ owners }) => this.#openOf(owners) > 0)) return false
    return this.open === 0 && (this.#fallbacks?.open ?? 0) === 0
  }

  get #lists(): readonly Asked[] {
    return [{ owners: this.#owners, needed: this.#needed, whole: this.#whole }, ...this.#others]
  }

  /** The lists for which no others stand in. The first one can only do so with a quorum that is as large. */
  get #required(): readonly Asked[] {
    if (!this.#sloppy) return this.#lists
    const isInReach = (list: Asked) => this.#reachableOf(list) >= list.needed || this.#borrows(list, true)
    return this.#lists.filter((list, at) => at === 0 || list.needed > this.#needed || isInReach(list))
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

  /** True if the zone cannot make this quorum, and other zones make up for it. `orOpen`: or still may. */
  #borrows(list: Asked, orOpen: boolean): boolean {
    const { owners, needed, whole } = list
    if (whole === undefined || this.#reachableOf(list) >= needed) return false
    const got = (nodes: readonly string[]) => this.#gotOf(nodes) + (orOpen ? this.#openOf(nodes) : 0)
    return isHalf(got(owners), owners.length) && got(whole) >= quorum(whole.length)
  }

  #reachableOf({ owners }: Asked): number {
    const fallbacks = this.#sloppy ? this.#fallbacks : undefined
    return this.#gotOf(owners) + this.#openOf(owners) + (fallbacks?.reachableFor(owners) ?? 0)
  }
}

/**
 * The fallbacks of one request (sloppy quorum, paper 4.6): the nodes after the owners in the preference list. Each is
 * asked for one owner and counts once, unless that owner counts itself.
 */
export class Fallbacks {
  readonly #beyond: readonly string[]
  readonly #self: string

  /** Fallback → the owner that it was asked for. */
  readonly #asked = new Map<string, string>()
  readonly #counted = new Set<string>()
  readonly #failed = new Set<string>()
  /**
   * Fallbacks whose owner has answered. They no longer count: they replay and delete their hint, so the two copies may
   * be one.
   */
  readonly #relieved = new Set<string>()

  constructor(placement: Placement, self: string) {
    this.#beyond = placement.beyond
    this.#self = self
  }

  /** Assigns the next node of the preference list to this owner, of those that `fits` admits. */
  next(owner: string, fits?: (node: string) => boolean): string | undefined {
    const node = this.#beyond.find(
      (one) => one !== this.#self && !this.#asked.has(one) && (fits?.(one) ?? true),
    )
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

  /**
   * Stops counting this owner's fallbacks. The coordinator is exempt, since it holds the hint for the other owners
   * too.
   */
  relieve(owner: string): void {
    for (const [node, asked] of this.#asked)
      if (asked === owner && node !== this.#self) this.#relieved.add(node)
  }

  fail(node: string): void {
    if (this.#asked.has(node) && !this.#counted.has(node)) this.#failed.add(node)
  }

  isOpen(node: string): boolean {
    return this.#asked.has(node) && !this.#counted.has(node) && !this.#failed.has(node)
  }

  ownerOf(node: string): string | undefined {
    return this.#asked.get(node)
  }

  /** True if this owner has a fallback that has not failed. */
  cover(owner: string): boolean {
    for (const [node, asked] of this.#asked) if (asked === owner && !this.#failed.has(node)) return true
    return false
  }

  /** The fallbacks that have stored a hint for this owner, or with `orOpen` still may. */
  holding(owner: string, orOpen: boolean): string[] {
    const holds = (node: string) => (orOpen ? !this.#failed.has(node) : this.#counted.has(node))
    return [...this.#asked.keys()].filter((node) => this.ownerOf(node) === owner && holds(node))
  }

  /** The number of fallbacks that count for these owners. */
  countedFor(owners: readonly string[]): number {
    let counted = 0
    for (const node of this.#counted) if (!this.#relieved.has(node) && this.#isFor(node, owners)) counted++
    return counted
  }

  /** The number of fallbacks that count or still may. */
  reachableFor(owners: readonly string[]): number {
    let hopeful = 0
    for (const node of this.#asked.keys())
      if (!this.#failed.has(node) && !this.#relieved.has(node) && this.#isFor(node, owners)) hopeful++
    return hopeful
  }

  /** A coordinator that is no owner holds hints for all owners. */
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
