/**
 * The last three phases of a simulation: all faults end, the cluster must serve and converge, and its final state is
 * checked.
 */

import { bucketIn, Caller, type ClientWorld } from './caller.js'
import { hasUnownedRows, isOwner, readable } from './check/copies.js'
import { engineKeyOf, FinalCheck, type FinalRow } from './check/final-check.js'
import { INDEXED } from './check/index-check.js'
import { SITES } from './check/site-check.js'
import { treeFault } from './check/tree-check.js'
import { Holdings } from './check/watch-check.js'
import { fallbackKey, hintOf, rowKeyOfFallback } from './fallback-reader.js'
import { FinalDeletes } from './final-deletes.js'
import { FinalRestores } from './final-restores.js'
import type { SimHost } from './host.js'
import { KNOWS_NOTHING, operationOf, valueBytesOf, type WriteEntry } from './ledger.js'
import { spareActors } from './object-reader.js'
import type { Prng } from './prng.js'
import { readFully } from './read-fully.js'
import type { AtomicScenario } from './scenarios/atomic.js'
import type { BackupScenario } from './scenarios/backups.js'
import type { DocumentScenario } from './scenarios/documents.js'
import type { ExpiryScenario } from './scenarios/expiry.js'
import { removeNamesakes } from './scenarios/join-leave.js'
import { drawRange, inRange, requestOf, type SimRange, textOf } from './scenarios/listings.js'
import type { SharedKeyScenario } from './scenarios/shared-keys.js'
import type { TransactionScenario } from './scenarios/transactions.js'
import type { WatchScenario } from './scenarios/watches.js'
import type { WindowScenario } from './scenarios/windows.js'

/** Deadlines of the steps after healing. */
const WHOLE_MS = 180_000
/** After this time the operator steps in. */
const UNAIDED_MS = 60_000
const SERVE_MS = 60_000
const ROUND_MS = 30_000
const ROUNDS = 6
const CONVERGE_MS = 120_000
const BUCKET_MS = 180_000
const LOOK_MS = 1_000
const TREES_MS = 60_000
const GC_MS = 60_000
/** Long enough for every pair to compare again. */
const QUIET_MS = 25_000

export type RunUntil = (untilMs: number, done: () => boolean) => boolean

export class FinalPhase {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #runUntil: RunUntil
  readonly #caller: Caller
  readonly #final: FinalCheck
  readonly #deletes: FinalDeletes
  readonly #backupScenario: BackupScenario

  constructor(deps: ClientWorld, prng: Prng, backupScenario: BackupScenario, runUntil: RunUntil) {
    this.#deps = deps
    this.#prng = prng
    this.#backupScenario = backupScenario
    this.#runUntil = runUntil
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#deletes = new FinalDeletes(deps, prng.split('deletes'), this.#caller)
    this.#final = new FinalCheck(deps.ledger, deps.book, deps.violations)
  }

  run(
    sessions: ExpiryScenario | undefined,
    {
      watches,
      windows,
    }: { readonly watches: WatchScenario | undefined; readonly windows: WindowScenario | undefined },
    {
      atomic,
      transactions,
    }: {
      readonly atomic: AtomicScenario | undefined
      readonly transactions: TransactionScenario | undefined
    },
    documents: DocumentScenario | undefined,
    shared: SharedKeyScenario | undefined,
  ): void {
    this.#heal(watches !== undefined)
    const steps = [
      () => watches === undefined || this.#checkWatchers(watches),
      () => this.#awaitHealthy(),
      () => windows?.check(this.#runUntil) ?? true,
      () => this.#awaitIdle(),
      () => this.#countMembers(),
      () => this.#serve(),
      () => this.#awaitHintReplay(),
      // Before the clocks move on, which ends the records.
      () => transactions?.settle(this.#runUntil) ?? true,
      () => shared?.finish(this.#runUntil) ?? true,
      // Before the sessions, whose end moves the clocks on and expects no expiry to be left.
      () => documents?.finish(this.#runUntil) ?? true,
      () => sessions?.finish(this.#runUntil) ?? true,
      () => atomic?.finish(this.#runUntil) ?? true,
      () => transactions?.finish(this.#runUntil) ?? true,
      () => this.#awaitAntiEntropy(),
      () => this.#readUntilConverged(),
      () => this.#awaitTombstoneGc(),
      () => this.#restore(),
      () => shared?.finish(this.#runUntil) ?? true,
      () => this.#awaitPruning(),
      () => atomic?.readAgain(this.#runUntil) ?? true,
      () => transactions?.readAgain(this.#runUntil) ?? true,
      () => watches?.finish(this.#runUntil) ?? true,
      () => this.#deps.world.config.sites === 0 || this.#awaitBucket(SITES),
      () => !this.#deps.world.config.indexes || this.#awaitBucket(bucketIn(this.#deps.world.config, INDEXED)),
      () => this.#treesAreRight(),
      () => this.#agree(),
      () => this.#list(),
    ]
    if (steps.every((step) => step() && !this.#deps.violations.any)) this.#judge()
  }

  #heal(hasWatches: boolean): void {
    const { world } = this.#deps
    world.timeline.trace.act(world.timeline.nowMs, 'all faults end')
    world.fabric.calm()
    world.faultsAreOver()
    if (!hasWatches) this.#killDamaged()
    world.heal(this.#prng)
  }

  #countMembers(): boolean {
    const { world } = this.#deps
    world.replicationFactors.endsWith(this.#members())
    return true
  }

  #members(): number {
    const { world } = this.#deps
    return world.hosts.filter((host) => world.isMainProcess(host)).length
  }

  /** They restart with a cold cache, so that damage under cached rows is noticed. */
  #killDamaged(): void {
    for (const host of this.#deps.world.hosts) if (host.disk.damaged.size > 0) host.crash(false)
  }

  /** Comes first: any read, write or kill of the later steps could show a watcher what it has missed. */
  #checkWatchers(watches: WatchScenario): boolean {
    if (!(this.#awaitHealthy() && this.#awaitIdle() && this.#awaitHintReplay())) return false
    if (!watches.check(this.#runUntil)) return false
    this.#killDamaged()
    this.#deps.world.heal(this.#prng)
    return true
  }

  /** A removed node that has also lost its membership calls no member, and none calls it. It serves nothing until it is switched off. */
  #switchOffForgotten(): void {
    const { world } = this.#deps
    for (const host of [...world.hosts]) {
      if (world.deadHosts.goneSinceMs(host) === undefined) continue
      if (!host.node?.health().reasons.some((reason) => reason.includes('the membership was lost'))) continue
      host.crash(false)
      world.markRemoved(host)
    }
  }

  /**
   * A node that was removed or has left must dial a member to end, and a new one to join. If all have moved, the operator
   * must give it an address.
   */
  #redirectStranded(): void {
    const { world } = this.#deps
    const isGoing = (host: SimHost) =>
      world.deadHosts.goneSinceMs(host) !== undefined || world.leaving.has(host)
    const joining = world.hosts.filter(
      (host) => host.state === 'starting' && host.seeds.length > 0 && world.isNewcomer(host),
    )
    for (const host of [...world.up().filter(isGoing), ...joining]) {
      const others = world.hosts.filter((other) => other !== host).map(({ identity }) => identity.peerAddress)
      const known = [
        ...host.seeds,
        ...(host.node?.cluster().members ?? []).map(({ peerAddress }) => peerAddress),
      ]
      if (known.some((address) => others.includes(address))) continue
      world.timeline.trace.act(world.timeline.nowMs, `${host.name} is given the members' addresses`)
      host.crash(false)
      world.start(host)
    }
  }

  #awaitHealthy(): boolean {
    const { world, violations } = this.#deps
    // A change that waits for a full disk may be recorded after the faults.
    const isWhole = () => world.changesAsked === 0 && world.isWhole()
    if (this.#within(UNAIDED_MS, isWhole)) return true
    if (!violations.any) removeNamesakes(world)
    this.#switchOffForgotten()
    this.#redirectStranded()
    if (this.#within(UNAIDED_MS, isWhole)) return true
    // A machine may only now have taken one of the places that have its name.
    if (!violations.any) removeNamesakes(world)
    if (this.#within(WHOLE_MS - 2 * UNAIDED_MS, isWhole)) return true
    if (!violations.any)
      violations.add('A4', `${WHOLE_MS} ms after all faults ended ${world.whyNotHealthy()}`)
    return false
  }

  /** Waits for client writes in flight: the later steps do not expect any. */
  #awaitIdle(): boolean {
    const { world, violations } = this.#deps
    this.#within(SERVE_MS, () => world.hosts.every(({ process }) => (process?.requests ?? 0) === 0))
    return !violations.any
  }

  /** Every key takes a write at the quorum, through some node. */
  #serve(): boolean {
    const waiting = new Set(this.#deps.ledger.keys.keys())
    for (const key of waiting) this.#write(key, waiting, '')
    if (this.#within(SERVE_MS, () => waiting.size === 0)) return true
    this.#notServed(`keys ${[...waiting].join(', ')} take no write`, SERVE_MS)
    return false
  }

  #notServed(what: string, afterMs: number): void {
    if (!this.#deps.violations.any)
      this.#deps.violations.add('A5', `${afterMs} ms after the cluster was whole, ${what}`)
  }

  #write(key: string, waiting: Set<string>, _reason: string): void {
    const { ledger, world, check } = this.#deps
    const w = Math.floor(world.n / 2) + 1
    const entry: WriteEntry = ledger.begin(
      key,
      { kind: 'put', replacesAll: false, w, valueBytes: 24, sloppy: false },
      KNOWS_NOTHING,
    )
    const begunAtMs = world.timeline.nowMs
    const fields = {
      key,
      kind: 'put' as const,
      context: undefined,
      value: valueBytesOf(entry.id, 24),
      attributes: new Uint8Array(0),
      operation: operationOf(entry.id),
      w,
      sloppy: false,
      preferred: '',
      returnObject: false,
    }
    const retry = (): void => {
      ledger.end(entry, 'unknown')
      world.timeline.after(500, 'final write', () => this.#write(key, waiting, 'again'))
    }
    this.#caller.write(this.#prng.pick(world.hosts), fields, {
      timeoutMs: 5_000,
      answered: (outcome) => {
        // TOO_MANY_SIBLINGS is the right answer for a key at its limit.
        if (outcome.status === 'error' && outcome.code !== 'TOO_MANY_SIBLINGS') return retry()
        ledger.end(entry, outcome.status === 'ok' ? 'acked' : 'refused')
        if (outcome.status === 'ok') check.acknowledged(entry, begunAtMs)
        waiting.delete(key)
      },
      silence: retry,
    })
  }

  /** All targets are up, so every hint must be replayed, unless its record is damaged. */
  #awaitHintReplay(): boolean {
    const { world, violations } = this.#deps
    const left = (): string[] =>
      world.hosts.flatMap(({ name, disk }) =>
        disk
          .keys()
          .filter((key) => {
            const rowKey = hintOf(key)?.rowKey ?? rowKeyOfFallback(key)
            return rowKey !== undefined && !disk.damaged.has(key) && !disk.damaged.has(fallbackKey(rowKey))
          })
          .map(() => name),
      )
    if (this.#within(SERVE_MS, () => left().length === 0)) return true
    if (!violations.any)
      violations.add('A8', `${SERVE_MS} ms after the cluster was whole hints are left on ${left()}`)
    return false
  }

  /** Anti-entropy alone, without reads, must bring all owners to the same bytes. */
  #awaitAntiEntropy(): boolean {
    const { ledger, violations, world } = this.#deps
    if (world.config.exchangeEveryMs === 0) return true
    const keys = [...ledger.keys.keys()]
    if (this.#within(CONVERGE_MS, () => this.#differences(keys).next().done === true)) return true
    if (violations.any) return false
    for (const difference of this.#differences(keys))
      violations.add('A4', `${CONVERGE_MS} ms after the last write, and without a read, ${difference}`)
    return false
  }

  /** Reads every key at r=all, each round through other nodes, until all owners hold the same bytes. */
  #readUntilConverged(): boolean {
    const { ledger, violations } = this.#deps
    const keys = [...ledger.keys.keys()]
    for (let round = 1; round <= ROUNDS; round += 1) {
      const waiting = new Set(keys)
      for (const key of keys) this.#readAll(key, waiting)
      if (!this.#within(SERVE_MS, () => waiting.size === 0)) {
        this.#notServed(`keys ${[...waiting].join(', ')} cannot be read at r=all`, SERVE_MS)
        return false
      }
      if (this.#within(ROUND_MS, () => this.#differences(keys).next().done === true)) return true
      if (violations.any) return false
    }
    for (const difference of this.#differences(keys))
      violations.add('A4', `after ${ROUNDS} rounds of reads at r=all, ${difference}`)
    return false
  }

  /** Deletes every second key and waits for its rows to be collected. */
  #awaitTombstoneGc(): boolean {
    const { ledger, violations, world } = this.#deps
    if (world.config.gcEveryMs === 0) return true
    const keys = [...ledger.keys.keys()].filter((_, index) => index % 2 === 0)
    const waiting = new Set(keys)
    for (const key of keys) this.#deletes.begin(key, () => waiting.delete(key))
    if (!this.#within(SERVE_MS, () => waiting.size === 0)) {
      this.#notServed(`keys ${[...waiting].join(', ')} cannot be deleted`, SERVE_MS)
      return false
    }
    // Damaged rows stop tombstone GC. The deletes must still reach all owners before the trees are checked.
    if (world.hosts.some(({ disk }) => disk.damaged.size > 0)) return this.#awaitAntiEntropy()
    const left = (): string[] =>
      world.hosts.flatMap((host) => {
        const rows = keys.filter((key) => readable(host, engineKeyOf(key)) !== undefined)
        // Those of atomic keys rest for minutes by default.
        const isCounted = world.collectsSoon && rows.length === 0
        const counted = isCounted ? (host.node?.measurements().get('tombstones') ?? 0) : 0
        return rows.length + counted > 0 ? [`${host.name}: ${rows.join(' ') || `it counts ${counted}`}`] : []
      })
    if (this.#within(GC_MS, () => left().length === 0)) return true
    if (!violations.any)
      violations.add('reaping', `${GC_MS} ms after their delete tombstones are left on ${left().join('; ')}`)
    return false
  }

  /** Restores the backups, which must not resurrect deleted values, and waits for replicas to agree again. */
  #restore(): boolean {
    const { backups, histories } = this.#backupScenario
    if (backups.length === 0) return true
    const restores = new FinalRestores(this.#deps, this.#prng.split('restores'), histories)
    restores.begin(backups)
    if (this.#within(SERVE_MS, () => restores.left === 0)) return this.#readUntilConverged()
    this.#notServed(`${restores.left} backups cannot be brought back`, SERVE_MS)
    return false
  }

  /** Version vectors of idle keys must shrink to the entries of their siblings plus the allowed spare ones (A11). */
  #awaitPruning(): boolean {
    const { ledger, violations, world, book } = this.#deps
    const { unusedEntries } = world.config
    if (!world.collectsSoon) return true
    const crowded = (): string[] =>
      [...ledger.keys.keys()].flatMap((key) =>
        this.#rows(key).flatMap(({ node, row }) => {
          const spare = row === undefined ? 0 : spareActors(book.parse(row).object).length
          return spare > unusedEntries ? [`${node} keeps ${spare} spare entries of ${key}`] : []
        }),
      )
    if (this.#within(GC_MS, () => crowded().length === 0)) return true
    if (!violations.any) violations.add('A11', `after ${GC_MS} ms at rest ${crowded().join('; ')}`)
    return false
  }

  *#differences(keys: readonly string[]): Generator<string> {
    for (const key of keys) {
      const difference = this.#final.difference(key, this.#rows(key))
      if (difference !== undefined) yield difference
    }
  }

  /** What was written to the bucket reaches all owners, also those in other sites, without a read. */
  #awaitBucket(bucket: string): boolean {
    const { world, violations } = this.#deps
    if (world.config.exchangeEveryMs === 0 || !world.hosts.every(hasNoDamage)) return true
    const unsettled = () => new Holdings(world, bucket).unsettled
    for (let waitedMs = 0; unsettled().length > 0 && !violations.any; waitedMs += LOOK_MS) {
      if (waitedMs > BUCKET_MS) violations.add('A4', `the owners of ${bucket} still differ in ${unsettled()}`)
      else this.#within(LOOK_MS, () => false)
    }
    return !violations.any
  }

  /** Every tree is what a scan gives, and comparing them once more repairs nothing (A14). */
  #treesAreRight(): boolean {
    const { world, violations, book } = this.#deps
    const faults = (): string[] =>
      world.hosts.filter(hasNoDamage).flatMap((host) => treeFault(host, book) ?? [])
    if (!this.#within(TREES_MS, () => faults().length === 0)) {
      if (!violations.any) for (const fault of faults()) violations.add('A4', fault)
      return false
    }
    // Chains, and seeds with atomic keys or documents, skip the quiet time, to stay cheap. Expired rows must have left before it.
    const { sessions, sharesKeys, atomicClients, documentClients, asShipped, backups, chain } = world.config
    if (chain !== undefined) return true
    if (
      !world.hosts.every(hasNoDamage) ||
      sharesKeys ||
      atomicClients + documentClients + world.config.updateClients + world.config.transactionClients > 0
    )
      return true
    if (sessions && (asShipped || backups > 0)) return true
    // An exchange that started before the replicas agreed may still send rows.
    const exchanging = (): number => sumOf(this.#measured('exchanges_in_flight').values())
    this.#within(TREES_MS, () => exchanging() === 0)
    // So may a former owner, which can be the only one to have a write that was not acknowledged.
    const wasHandingOver = world.hosts.some(hasUnownedRows)
    const ring = this.#rings()
    const before = this.#measured('exchange_keys_repaired_total')
    const reaped = () => sumOf([...this.#measured('tombstones_reaped_total').values()])
    const reapedBefore = reaped()
    this.#within(QUIET_MS, () => false)
    // A change that was asked for in the last moment was recorded only now: rows have gone to other owners.
    if (this.#rings() !== ring && !violations.any) return this.#treesAreRight()
    const after = this.#measured('exchange_keys_repaired_total')
    const haveRepaired = [...after].some(([host, count]) => count !== before.get(host))
    if (haveRepaired && wasHandingOver && !world.hosts.some(hasUnownedRows)) return this.#treesAreRight()
    // Tombstone GC reaches the owners one after the other, so they differ for a moment.
    if (haveRepaired && reaped() > reapedBefore && !violations.any) return this.#treesAreRight()
    if (haveRepaired && !violations.any)
      violations.add('A14', 'an exchange sent rows, though all replicas were alike')
    return !violations.any
  }

  #rings(): string {
    return this.#deps.world.hosts.map((host) => host.node?.cluster().ringDigest ?? 'none').join(' ')
  }

  /** For each host, over all labels. */
  #measured(metric: string): Map<SimHost, number> {
    const counts = ({ node }: SimHost) =>
      [...(node?.measurements() ?? [])].flatMap(([name, count]) => (name.startsWith(metric) ? [count] : []))
    return new Map(this.#deps.world.hosts.map((host) => [host, sumOf(counts(host))]))
  }

  #readAll(key: string, waiting: Set<string>): void {
    const reader = { deps: this.#deps, prng: this.#prng, caller: this.#caller }
    readFully(reader, { key, event: 'final read', what: 'the final read' }, () => waiting.delete(key))
  }

  /** All nodes compute the same placement. */
  #agree(): boolean {
    const { violations } = this.#deps
    const same = (): boolean => new Set(this.#rings().split(' ')).size === 1
    if (this.#within(ROUND_MS, same)) return this.#hasAllInRing() && this.#isOfTheRightN()
    violations.add('A4', `the nodes have different rings: ${this.#rings()}`)
    return false
  }

  /** A member that is not in the ring owns nothing. */
  #hasAllInRing(): boolean {
    const { world, violations } = this.#deps
    const names = world.hosts[0]?.node?.ring().members.map(({ name }) => name) ?? []
    const missing = world.hosts.filter(({ name }) => !names.includes(name))
    for (const { name } of missing) violations.add('A4', `${name} is a member, and is not in the ring`)
    return missing.length === 0
  }

  /** As many owners as were asked for last; where two N were recorded, the second may not have known of the first. */
  #isOfTheRightN(): boolean {
    const { world, violations } = this.#deps
    if (world.copiesRecorded.length === 0) return true
    const wanted = [...world.copiesRecorded.map(({ copies }) => copies), ...world.copiesInDoubt]
    // A removal voids the changes of the removed that its author has not heard of, which takes a further fault.
    const mayBeVoid = world.config.faults.size > 0 || world.config.islands
    if (mayBeVoid && world.copiesRecorded.every(({ by }) => world.deadHosts.hasDied(by)))
      wanted.push(world.config.n)
    const lists = world.hosts[0]?.node?.ring().owners ?? []
    const isWanted = wanted.some((n) =>
      lists.every((owners) => owners.length === Math.min(n, this.#members())),
    )
    if (!isWanted)
      violations.add('A4', `keys have ${lists[0]?.length} owners, and N was to be ${wanted.join(' or ')}`)
    return isWanted
  }

  /** Through any node the listing shows the keys with a live version, page after page. */
  #list(): boolean {
    const { world, violations, ledger } = this.#deps
    const live = [...ledger.keys.keys()].filter((key) => this.#final.isLive(this.#rows(key))).sort()
    const waiting = new Set(this.#prng.shuffled(world.hosts).slice(0, 3))
    for (const host of waiting) {
      // The first lists the whole bucket.
      const isFirst = host === [...waiting][0]
      const drawn = drawRange(this.#prng, world.config.keys)
      const range = isFirst ? { ...drawn, prefix: '', start: '', end: '' } : drawn
      const expected = inRange(live, range)
      this.#page(host, range, undefined, [], (keys) => {
        waiting.delete(host)
        if (keys.join() !== expected.join())
          violations.add('listing', `${host.name} lists [${keys}], and live are [${expected}]`)
      })
    }
    if (this.#within(SERVE_MS, () => waiting.size === 0)) return true
    this.#notServed(`${[...waiting].map((host) => host.name)} cannot list the keys`, SERVE_MS)
    return false
  }

  #page(
    host: SimHost,
    range: SimRange,
    after: string | undefined,
    listed: readonly string[],
    done: (keys: readonly string[]) => void,
  ): void {
    const limit = this.#prng.whole(1, 4)
    const again = (): void => {
      this.#deps.world.timeline.after(300, 'final listing', () =>
        this.#page(host, range, after, listed, done),
      )
    }
    this.#caller.list(host, requestOf(range, after, limit), {
      timeoutMs: 5_000,
      answered: (outcome) => {
        if (outcome.status === 'error') return again()
        const keys = [...listed, ...outcome.keys.map(textOf)]
        if (outcome.next === undefined) done(keys)
        else this.#page(host, range, textOf(outcome.next), keys, done)
      },
      silence: again,
    })
  }

  #judge(): void {
    const keys = [...this.#deps.ledger.keys.keys()]
    // In short seeds the cleanup after the last move may still run.
    const isClean = (key: string) => this.#rows(key).every(({ owner, row }) => owner || row === undefined)
    if (!keys.every(isClean)) this.#within(SERVE_MS, () => keys.every(isClean))
    for (const key of keys) this.#final.key(key, this.#rows(key))
  }

  #rows(key: string): FinalRow[] {
    const { world } = this.#deps
    const ring = world.hosts[0]?.node?.ring()
    if (ring === undefined) return []
    return world.hosts.map((host) => ({
      node: host.name,
      row: readable(host, engineKeyOf(key)),
      owner: isOwner(host, ring, engineKeyOf(key)),
    }))
  }

  #within(ms: number, done: () => boolean): boolean {
    return this.#runUntil(this.#deps.world.timeline.nowMs + ms, done)
  }
}

/** No row of it has gone bad without being noticed. */
function hasNoDamage(host: SimHost): boolean {
  return ![...host.disk.damaged.keys()].some((name) => name.startsWith('d'))
}

function sumOf(counts: Iterable<number>): number {
  return [...counts].reduce((sum, count) => sum + count, 0)
}
