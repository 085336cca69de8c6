/**
 * One seed, from the first node's start to the last check.
 *
 *   form      the nodes start and find each other
 *   safety    clients write and read while faults are injected
 *   liveness  all faults end; every node must return, and every key take a quorum write, within a deadline
 *   quiesce   the owners of every key converge without reads (by reads at r=all if anti-entropy is off)
 *   judge     the final state is checked against the ledger
 *
 * A small seed ends after the second phase. In a chain, a plan takes the place of that phase.
 */

import type { ClientWorld } from './caller.js'
import { Chain } from './chains/chain.js'
import { describePlan, type Plan } from './chains/plan.js'
import { AnswerCheck } from './check/answer-check.js'
import { BoundsCheck } from './check/bounds-check.js'
import { checkDistinctHosts } from './check/distinct-hosts-check.js'
import { engineKeyOf } from './check/final-check.js'
import { GcHistoryCheck } from './check/gc-history-check.js'
import { RepairCheck } from './check/repair-check.js'
import { RowBook } from './check/row-book.js'
import { type HasWrite, Spread } from './check/spread.js'
import { type Violation, Violations, WITHOUT_BUDGET } from './check/violation.js'
import { Client } from './client.js'
import { Counters } from './counters.js'
import { DISASTERS, type Fault } from './faults.js'
import { FinalPhase } from './final-phase.js'
import { Ledger } from './ledger.js'
import { MemoryLosses } from './memory-losses.js'
import { Nemesis } from './nemesis.js'
import { makeNode } from './node-maker.js'
import { Prng } from './prng.js'
import { RequestBurst } from './request-burst.js'
import { AddressChangeScenario } from './scenarios/address-change.js'
import { AtomicScenario } from './scenarios/atomic.js'
import { BackupScenario } from './scenarios/backups.js'
import { CloneScenario } from './scenarios/clones.js'
import { CompactionScenario } from './scenarios/compactions.js'
import { CoresScenario } from './scenarios/cores.js'
import { DeadNodeScenario } from './scenarios/dead-node.js'
import { DiskLossScenario } from './scenarios/disk-losses.js'
import { DocumentScenario } from './scenarios/documents.js'
import { ExpiryScenario } from './scenarios/expiry.js'
import { IndexScenario } from './scenarios/indexes.js'
import { JoinLeaveScenario } from './scenarios/join-leave.js'
import { ListingScenario } from './scenarios/listings.js'
import { loseFounders } from './scenarios/lost-founders.js'
import { MinorityRemovalScenario } from './scenarios/minority-removal.js'
import { PaceScenario } from './scenarios/paces.js'
import { ReplicationFactorScenario } from './scenarios/replication-factor.js'
import { ReweightScenario } from './scenarios/reweight.js'
import { RingSplitScenario } from './scenarios/ring-split.js'
import { SharedKeyScenario } from './scenarios/shared-keys.js'
import { SiteScenario } from './scenarios/sites.js'
import { TenantScenario } from './scenarios/tenants.js'
import { TransactionScenario } from './scenarios/transactions.js'
import { TwoHistories } from './scenarios/two-histories.js'
import { UpdateScenario } from './scenarios/updates.js'
import { WatchScenario } from './scenarios/watches.js'
import { type Config, losesData } from './swarm.js'
import { Timeline } from './timeline.js'
import { Trace } from './trace.js'
import { World } from './world.js'

export interface Verdict {
  readonly config: Config
  readonly violations: readonly Violation[]
  readonly traceHash: string
  readonly counts: ReadonlyMap<string, number>
  readonly events: number
  readonly virtualMs: number
  readonly writes: number
  readonly transcript: readonly string[]
}

/** A seed with more events than this is stuck in a feedback loop. */
const MAX_EVENTS = 1_500_000
const FORM_MS = 120_000
const ROUGH_MS = 8_000
const SAFETY_MS = 120_000
/** After the last write, faults go on for a while. */
const AFTERMATH_MS = 2_000
const WAVES = 6

export class Simulation {
  readonly #config: Config
  readonly #timeline: Timeline
  readonly #violations: Violations
  readonly #counters = new Counters()
  readonly #ledger = new Ledger()
  readonly #world: World
  readonly #deps: ClientWorld
  readonly #bounds: BoundsCheck
  readonly #backupScenario: BackupScenario
  readonly #prng: Prng
  readonly #sessions: ExpiryScenario | undefined
  readonly #watches: WatchScenario | undefined
  readonly #clones: CloneScenario | undefined
  readonly #atomic: AtomicScenario | undefined
  readonly #transactions: TransactionScenario | undefined
  readonly #documents: DocumentScenario | undefined
  readonly #updates: UpdateScenario | undefined
  readonly #shared: SharedKeyScenario | undefined
  readonly #indexes: IndexScenario | undefined
  readonly #tenants: TenantScenario
  readonly #sites: SiteScenario | undefined
  readonly #diskLosses: DiskLossScenario | undefined

  constructor(config: Config, keepTranscript = false) {
    this.#config = config
    const make = makeNode(config, (event) => this.#counters.count(event))
    this.#prng = new Prng(`seed ${config.seed}`)
    this.#timeline = new Timeline(this.#prng.split('timeline'), new Trace(keepTranscript))
    const asked = config.unbudgeted ? WITHOUT_BUDGET : undefined
    this.#violations = new Violations(() => this.#timeline.nowMs, asked, config.outlastsClaims)
    const book = new RowBook(this.#ledger, this.#violations)
    const world = this.#prng.split('world')
    this.#world = new World(config, this.#timeline, world, make, book, this.#violations, this.#counters)
    const durableCopies = config.durability === 'buffered' && config.nodes > 1 ? 1 : 0
    const replicas = {
      credits: (key: string, sinceMs: number) => this.#world.copies.credits(engineKeyOf(key), sinceMs),
      promised: (w: number) => this.#world.replicationFactors.promised(w),
      follow: (key: string, hasWrite: HasWrite) => new Spread(this.#world, engineKeyOf(key), hasWrite),
      ...(this.#world.isBuffered ? { durableCopies } : {}),
    }
    const check = new AnswerCheck(this.#ledger, book, this.#violations, replicas, this.#world.n)
    this.#excuseLosses(check)
    const histories = new GcHistoryCheck(this.#world, book, this.#violations)
    const backupScenario = this.#prng.split('archivist')
    this.#backupScenario = new BackupScenario(this.#world, backupScenario, this.#counters, histories)
    this.#bounds = new BoundsCheck(this.#world, book, this.#violations)
    this.#deps = {
      world: this.#world,
      ledger: this.#ledger,
      book,
      check,
      violations: this.#violations,
      counters: this.#counters,
    }
    this.#sessions = config.sessions
      ? new ExpiryScenario(this.#deps, this.#prng.split('sessions'))
      : undefined
    this.#clones =
      config.clones === 'none' ? undefined : new CloneScenario(this.#deps, this.#prng.split('clones'), make)
    this.#documents =
      config.documentClients > 0 ? new DocumentScenario(this.#deps, this.#prng.split('documents')) : undefined
    this.#updates =
      config.updateClients > 0 ? new UpdateScenario(this.#deps, this.#prng.split('updates')) : undefined
    this.#atomic =
      config.atomicClients > 0 ? new AtomicScenario(this.#deps, this.#prng.split('atomic')) : undefined
    this.#transactions =
      config.transactionClients > 0
        ? new TransactionScenario(this.#deps, this.#prng.split('transactions'))
        : undefined
    this.#shared = config.sharesKeys
      ? new SharedKeyScenario(this.#deps, this.#prng.split('shared'))
      : undefined
    this.#indexes = config.indexes ? new IndexScenario(this.#deps, this.#prng.split('indexes')) : undefined
    this.#tenants = new TenantScenario(this.#deps, this.#prng.split('tenants'))
    this.#sites = config.sites > 0 ? new SiteScenario(this.#deps, this.#prng.split('sites')) : undefined
    const expiring = [...(this.#sessions?.histories ?? []), ...(this.#shared ? [this.#shared.history] : [])]
    this.#diskLosses = config.unbudgeted
      ? new DiskLossScenario(this.#deps, this.#prng.split('disk losses'), (untilMs, done) =>
          this.#runUntil(untilMs, done),
        )
      : undefined
    this.#watches =
      config.watchers > 0 ? new WatchScenario(this.#deps, this.#prng.split('watches'), expiring) : undefined
  }

  /** Tells the ledger of the losses that docs/reference/guarantees.md allows. */
  #excuseLosses(check: AnswerCheck): void {
    const [world, ledger, config] = [this.#world, this.#ledger, this.#config]
    const frail = losesData(config) ? world.lossyHost.name : undefined
    const losses = new MemoryLosses({
      ledger,
      isKept: (entry) => check.isKept(entry, frail),
      promised: (w) => world.replicationFactors.promised(w),
    })
    world.onDataLost = ({ name }) => {
      if (world.isBuffered) ledger.memoryLost(name)
      if (world.isBuffered || config.weakWrites) losses.ended(name)
    }
    if (!world.isBuffered) return
    world.onMemoryLost = ({ name }) => {
      ledger.memoryLost(name)
      if (config.durability === 'memory' || frail !== undefined) losses.ended(name)
    }
  }

  run(): Verdict {
    this.#timeline.trace.act(0, describe(this.#config))
    if (this.#config.names.has('small-limits'))
      this.#timeline.trace.act(0, `limits: ${JSON.stringify(this.#config.limits)}`)
    if (this.#config.isSmall) {
      if (this.#form()) this.#safety()
      this.#atomic?.judge()
      this.#transactions?.judge()
      return this.#verdict()
    }
    const outlasts = () =>
      this.#sessions?.outlastAbsence((untilMs, done) => this.#runUntil(untilMs, done)) ?? true
    const { chain } = this.#config
    if (this.#form() && (chain ? this.#chain(chain) : this.#safety()) && outlasts())
      new FinalPhase(this.#deps, this.#prng.split('ending'), this.#backupScenario, (untilMs, done) =>
        this.#runUntil(untilMs, done),
      ).run(
        this.#sessions,
        { watches: this.#watches, windows: this.#indexes?.windows },
        { atomic: this.#atomic, transactions: this.#transactions },
        this.#documents,
        this.#shared,
      )
    this.#atomic?.judge()
    this.#transactions?.judge()
    if (!this.#violations.any) this.#updates?.finish((untilMs, done) => this.#runUntil(untilMs, done))
    if (!this.#violations.any) this.#tenants.judge((untilMs, done) => this.#runUntil(untilMs, done))
    if (!this.#violations.any)
      new RepairCheck(this.#deps, (untilMs, done) => this.#runUntil(untilMs, done)).judge(this.#diskLosses)
    if (!this.#violations.any) this.#bounds.atRest()
    if (!this.#violations.any) this.#indexes?.finish((untilMs, done) => this.#runUntil(untilMs, done))
    checkDistinctHosts(this.#world.hosts, this.#violations)
    if (!this.#violations.any && !chain)
      this.#clones?.finish((untilMs, done) => this.#runUntil(untilMs, done))
    if (!this.#violations.any && this.#config.names.has('lost-founders'))
      loseFounders(this.#deps, this.#prng.split('founders'), (untilMs, done) => this.#runUntil(untilMs, done))
    if (!this.#violations.any && this.#config.names.has('two-histories'))
      new TwoHistories(this.#deps, this.#prng.split('histories'), (untilMs, done) =>
        this.#runUntil(untilMs, done),
      ).run()
    return this.#verdict()
  }

  #form(): boolean {
    const prng = this.#prng.split('form')
    this.#world.hosts.forEach((host, index) => {
      this.#world.startLater(host, index === 0 ? 0 : prng.between(1, 200 * index))
    })
    if (this.#config.roughStart) this.#roughStart(prng)
    if (this.#runUntil(this.#timeline.nowMs + FORM_MS, () => this.#world.isWhole())) {
      this.#world.formed()
      this.#timeline.trace.act(this.#timeline.nowMs, `the cluster of ${this.#config.nodes} has formed`)
      return true
    }
    if (!this.#violations.any)
      this.#violations.add('A4', `the cluster did not form: ${this.#world.whyNotHealthy()}`)
    return false
  }

  /** Faults while the cluster forms. No client data can be lost yet, but a join may be interrupted half way. */
  #roughStart(prng: Prng): void {
    // These faults meet no client, so they count for no pair.
    const counters = new Counters()
    const nemesis = new Nemesis(this.#world, prng.split('nemesis'), counters, [
      ...DISASTERS,
      'long-pause',
      'wrong-clock',
    ])
    nemesis.start()
    this.#runUntil(ROUGH_MS)
    nemesis.stop()
    this.#counters.count('rough starts', Math.sign(counters.counts.size))
    this.#world.heal(prng)
  }

  #safety(): boolean {
    const prng = this.#prng.split('workload')
    const sessions = this.#sessions
    sessions?.prepare((untilMs, done) => this.#runUntil(untilMs, done))
    this.#diskLosses?.prepare()
    const { writes, spanMs } = this.#config
    let begunMs = Number.POSITIVE_INFINITY
    // In waves, or fast clients would be done before most faults.
    let firstWaves = 1
    const wave = () =>
      Math.min(
        WAVES,
        firstWaves + Math.max(0, Math.floor((WAVES * (this.#timeline.nowMs - begunMs)) / spanMs)),
      )
    const mayWrite = (): boolean => this.#ledger.size < (writes * wave()) / WAVES
    const clients: Client[] = []
    for (let number = 1; number <= this.#config.clients; number += 1) {
      clients.push(new Client(`c${number}`, this.#deps, prng.split(`client ${number}`), mayWrite))
    }
    const crowd = new RequestBurst(this.#deps, prng.split('crowd'))
    const nemesis = new Nemesis(this.#world, this.#prng.split('nemesis'), this.#counters, [], crowd)
    const operators = Object.values(this.#operators())
    for (const client of clients) client.start()
    const remover = this.#config.removesMinority
      ? new MinorityRemovalScenario(this.#deps, this.#prng.split('remover'))
      : undefined
    const lasting = [
      sessions,
      this.#watches,
      this.#atomic,
      this.#transactions,
      this.#documents,
      this.#updates,
      this.#shared,
      this.#indexes,
      this.#sites,
      this.#diskLosses,
      remover,
    ].filter((scenario) => scenario !== undefined)
    const others = [
      nemesis,
      ...operators,
      new PaceScenario(this.#world, this.#prng.split('pacer'), this.#counters),
      ...(this.#config.lists ? [new ListingScenario(this.#deps, this.#prng.split('listings'))] : []),
      ...lasting,
    ]
    const clones = this.#clones
    clones?.start()
    if (clones !== undefined) this.#runUntil(this.#timeline.nowMs + SAFETY_MS, () => !clones.needsCalm)
    nemesis.prepare()
    if (nemesis.needsCalm) firstWaves++
    this.#runUntil(this.#timeline.nowMs + SAFETY_MS, () => !nemesis.needsCalm)
    begunMs = this.#timeline.nowMs
    for (const other of others) other.start()
    const isWritten = () => this.#ledger.size >= writes && lasting.every(({ isDone }) => isDone)
    // Clients that wait for timeouts would take minutes. A script has no span, and is played to its end.
    const lateMs = begunMs + (writes > 0 ? 1.5 * spanMs : SAFETY_MS)
    const isOver = () =>
      nemesis.isDone && clones?.isDone !== false && (this.#timeline.nowMs > lateMs || isWritten())
    this.#runUntil(begunMs + SAFETY_MS, isOver)
    if (!this.#config.isSmall) this.#runUntil(this.#timeline.nowMs + AFTERMATH_MS)
    for (const other of others) other.stop()
    clones?.stop()
    for (const client of clients) client.stop()
    return !this.#violations.any
  }

  #chain(plan: Plan): boolean {
    const runUntil = (untilMs: number, done: () => boolean) => this.#runUntil(untilMs, done)
    const scenarios = [
      this.#sessions,
      this.#watches,
      this.#atomic,
      this.#transactions,
      this.#documents,
      this.#updates,
      this.#indexes,
    ]
    const lasting = [...scenarios, this.#backupScenario].filter((scenario) => scenario !== undefined)
    this.#timeline.trace.act(this.#timeline.nowMs, describePlan(plan))
    const clones = this.#clones
    clones?.start()
    if (clones !== undefined) runUntil(this.#timeline.nowMs + SAFETY_MS, () => clones.haveMet)
    this.#sessions?.prepare(runUntil)
    for (const scenario of lasting) scenario.start()
    new Chain(this.#deps, plan, this.#prng.split('chain'), this.#operators(), runUntil).play()
    for (const scenario of lasting) scenario.stop()
    clones?.stop()
    return !this.#violations.any
  }

  /** The scenarios that do what an operator does, in the order in which they start. */
  #operators() {
    const [world, prng, counters] = [this.#world, this.#prng, this.#counters]
    return {
      changes: new JoinLeaveScenario(world, prng.split('operator'), counters, this.#violations),
      deaths: new DeadNodeScenario(world, prng.split('undertaker'), counters),
      weights: new ReweightScenario(world, prng.split('reshaper'), counters),
      tenants: this.#tenants,
      splits: new RingSplitScenario(world, prng.split('splitter'), counters),
      copies: new ReplicationFactorScenario(world, prng.split('copier'), counters),
      addresses: new AddressChangeScenario(world, prng.split('mover'), counters),
      cores: new CoresScenario(world, prng.split('divider'), counters),
      compactions: new CompactionScenario(world, prng.split('compactor')),
      backups: this.#backupScenario,
    }
  }

  /** Runs until the condition holds (true), virtual time is up, or something was found wrong. */
  #runUntil(untilMs: number, done: () => boolean = () => false): boolean {
    let held = false
    const first = this.#timeline.ran
    let nextLook = first
    this.#timeline.runUntil(untilMs, () => {
      this.#bounds.afterEvent()
      if (this.#timeline.ran > MAX_EVENTS && !this.#violations.any)
        this.#violations.add('A11', `more than ${MAX_EVENTS} events: the cluster talks to itself`)
      if (this.#violations.any) return true
      const { ran } = this.#timeline
      if (held || ran < nextLook) return held
      // A condition may cost as much as a hundred events, so a long wait looks less often.
      nextLook = ran + Math.min(8 + Math.floor((ran - first) / 32), 128)
      held = done()
      return held
    })
    return held || (!this.#violations.any && done())
  }

  #verdict(): Verdict {
    const { trace, ran, nowMs } = this.#timeline
    this.#world.measure()
    for (const [name, count] of this.#violations.falsified.counts) this.#counters.count(name, count)
    if (this.#config.unbudgeted) this.#counters.count('unbudgeted runs')
    if (this.#config.names.has('small-limits')) this.#counters.count('runs with small limits')
    if (this.#config.asShipped) this.#counters.count('runs as shipped')
    if (this.#config.faults.has('harsh-network')) this.#counters.count('harsh network')
    this.#counters.count('unacknowledged writes shown once and not again', this.#deps.check.wentBack)
    const { asked, values } = this.#backupScenario.histories
    if (values > 0) this.#counters.count('values of backups let go of', values)
    if (asked > 0) this.#counters.count('histories held against what went', asked)
    this.#counters.count('virtual seconds', Math.round(nowMs / 1000))
    for (const violation of this.#violations.found)
      trace.act(violation.timeMs, `${violation.invariant}: ${violation.sentence}`)
    return {
      config: this.#config,
      violations: this.#violations.found,
      traceHash: trace.hash,
      counts: this.#counters.counts,
      events: ran,
      virtualMs: nowMs,
      writes: this.#ledger.size,
      transcript: trace.transcript(),
    }
  }
}

function describe(config: Config): string {
  const { nodes, n, copies, partitions, durability, clients, writes, keys, names, faults } = config
  const features = [...names].filter((name) => !faults.has(name as Fault))
  const cluster = `${nodes} nodes, N=${[n, ...copies].join(', then ')}, Q=${partitions}, ${durability}`
  const load = `${clients} clients, ${writes} writes on ${keys} keys`
  return `${cluster}; ${load}; features: ${features.sort().join(',') || 'none'}; faults: ${[...faults].join(',') || 'none'}`
}
