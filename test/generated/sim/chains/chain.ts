/** Plays the plan of a chain (plan.ts), in the place of a seed's clients, operators and nemesis. */
import { BUCKET, type ClientWorld } from '../caller.js'
import { engineKeyOf } from '../check/final-check.js'
import { Client } from '../client.js'
import type { DiskImage } from '../disk.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import { WATERMARK_MS } from '../nemesis.js'
import { Prng } from '../prng.js'
import { insist, type Request } from '../resting-keys.js'
import type { CompactionScenario } from '../scenarios/compactions.js'
import type { DeadNodeScenario } from '../scenarios/dead-node.js'
import { ask, type JoinLeaveScenario } from '../scenarios/join-leave.js'
import type { ReplicationFactorScenario } from '../scenarios/replication-factor.js'
import type { RingSplitScenario } from '../scenarios/ring-split.js'
import { loseData } from './losses.js'
import { beginOutage } from './outages.js'
import { type Act, isOneOf, LOSSES, OUTAGES, type Plan, type Step } from './plan.js'

export interface Operators {
  readonly changes: JoinLeaveScenario
  readonly deaths: DeadNodeScenario
  readonly splits: RingSplitScenario
  readonly copies: ReplicationFactorScenario
  readonly compactions: CompactionScenario
}

/** `k1` is left out: it takes deletes without a context, which weaken its checks. */
const KEYS = ['k0', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7', 'k8']
const CALM_MS = 10_000
/** The members tell each other their progress within this time. */
const GOSSIP_MS = 3_000
const SERVE_MS = 40_000

export class Chain {
  readonly #deps: ClientWorld
  readonly #plan: Plan
  readonly #operators: Operators
  readonly #runUntil: RunUntil
  readonly #client: Client
  #prng: Prng
  #outages: { readonly lastStep: number; readonly end: () => void }[] = []
  #snapshot: DiskImage | undefined
  #joins = 0
  #hasDied = false
  #hasOtherN = false

  constructor(deps: ClientWorld, plan: Plan, prng: Prng, operators: Operators, runUntil: RunUntil) {
    this.#deps = deps
    this.#plan = plan
    this.#prng = prng
    this.#operators = operators
    this.#runUntil = runUntil
    this.#client = new Client('c1', deps, prng.split('client'), () => true)
    this.#client.stop()
  }

  get #victim(): SimHost {
    return this.#deps.world.lossyHost
  }

  play(): void {
    const { world, violations } = this.#deps
    const { steps, staysDown } = this.#plan
    for (const key of KEYS.slice(0, 6)) this.#request('put', key)
    const losesTail = steps.some(({ act }) => act === 'tail')
    this.#run(losesTail ? WATERMARK_MS + 100 : this.#prng.pick([300, 1_200]))
    for (const [at, step] of steps.entries()) if (!violations.any) this.#playStep(step, at)
    // The operator takes some seconds to remove a dead member.
    this.#run(this.#hasDied ? 4_000 : 500)
    this.#read()
    this.#run(50)
    this.#endOutages()
    for (const operator of Object.values(this.#operators)) operator.stop()
    if (staysDown && !violations.any) this.#serveWithoutVictim()
    for (const host of world.hosts) world.startLater(host, 10)
  }

  #playStep(step: Step, at: number): void {
    const { act, writes, until } = step
    const { world, counters } = this.#deps
    this.#prng = new Prng(`step ${step.salt}`)
    // A loss that follows another should meet the node as it recovers.
    if (isOneOf(LOSSES, act)) this.#run(400, () => this.#victim.state !== 'off')
    for (const host of this.#targets(step)) {
      this.#tell(`step ${at + 1}: ${act} ${host.name}`)
      counters.count(`chain ${act}`)
      if (!isOneOf(OUTAGES, act)) this.#act(act, host)
      else {
        const relent = beginOutage(act, host, world, this.#prng)
        const end = () => {
          this.#tell(`end of ${act} ${host.name}`)
          relent()
        }
        this.#outages.push({ lastStep: at + step.lasts, end })
      }
    }
    for (let left = writes; left > 0; left--)
      world.timeline.after(this.#prng.between(5, 12 * writes), 'write', () =>
        this.#request(this.#prng.chance(0.3) ? 'delete' : 'put', this.#prng.pick(KEYS)),
      )
    // The longer time lets writes time out, and leave hints.
    if (writes > 0 && isOneOf(OUTAGES, act)) this.#run(this.#prng.pick([100, 1_300]))
    this.#endOutages(at)
    if (typeof until === 'number') this.#run(until)
    else if (until === 'ready') this.#run(3_000, () => this.#victim.node?.health().ready === true)
    else this.#awaitMilestone(until === 'own milestone' ? this.#victim : undefined)
    this.#read()
    if (typeof until === 'number' || until === 'ready') this.#run(30)
  }

  #targets({ act, target }: Step): SimHost[] {
    const { hosts, reserve, config } = this.#deps.world
    const victim = this.#victim
    if (act === 'join') return this.#joins < config.changes ? reserve.slice(0, 1) : []
    const others = hosts.filter((host) => host !== victim)
    if (target !== 'victim') return target === 'all others' ? others : [others[target % others.length]!]
    const isOver = isOneOf(LOSSES, act) && (this.#hasDied || (act === 'die' && victim.ups === 0))
    return hosts.includes(victim) && !isOver ? [victim] : []
  }

  #act(act: Exclude<Act, (typeof OUTAGES)[number]>, host: SimHost): void {
    const { world } = this.#deps
    const { changes, deaths, splits, copies, compactions } = this.#operators
    switch (act) {
      case 'join':
        this.#joins++
        return changes.join(host)
      case 'leave':
        return changes.staying().length > world.n ? changes.leave(host) : undefined
      case 'cancel':
        for (const leaver of world.leaving) changes.cancel(leaver)
        return
      case 'weight':
        return this.#reweigh(host)
      case 'split':
        return splits.split(0)
      case 'copies':
        if (!this.#hasOtherN) for (const n of world.config.copies) copies.ask(n, [])
        this.#hasOtherN = true
        return
      case 'compact':
        return compactions.compact()
      case 'die':
        this.#hasDied = true
        return deaths.strike()
      case 'snapshot':
        this.#snapshot = this.#victim.state === 'up' ? this.#victim.disk.snapshot() : undefined
        return
      case 'revert':
        return this.#revert()
      case 'next-victim':
        return this.#changeVictim()
      default:
        return loseData(act, host, world, this.#prng)
    }
  }

  #reweigh({ name }: SimHost): void {
    const [asked, weight] = [this.#entry(), this.#prng.pick([0.3, 3])]
    if (asked !== undefined) ask(this.#deps.world, asked, { kind: 'weight', member: name, weight }, () => {})
  }

  /** A revert can be noticed only if the others have heard of later writes. */
  #revert(): void {
    const { world } = this.#deps
    const [victim, snapshot] = [this.#victim, this.#snapshot]
    if (snapshot === undefined) return
    this.#endOutages()
    const areReady = () => world.hosts.every(({ state, node }) => state === 'up' && node!.health().ready)
    if (!this.#run(CALM_MS, areReady)) return
    const { rows } = victim.disk.snapshot()
    for (const key of KEYS.slice(0, 4)) this.#request(this.#prng.pick(['put', 'delete'] as const), key)
    this.#run(GOSSIP_MS)
    const isNew = (key: string) => key.startsWith('d') && victim.disk.get(key) !== rows.get(key)
    if (!areReady() || !world.hosts.includes(victim) || !victim.disk.keys().some(isNew)) return
    this.#tell('  the snapshot is restored')
    victim.crash(false)
    victim.restore(snapshot)
    world.startLater(victim, this.#prng.pick([10, 300]))
  }

  /** Any number of disks may be lost in turn, if all members are settled in between. */
  #changeVictim(): void {
    const { world } = this.#deps
    if (this.#hasDied) return
    this.#endOutages()
    this.#run(400)
    const isSettled = ({ state, node, disk, mayShowOldCopy }: SimHost) =>
      state === 'up' &&
      !mayShowOldCopy &&
      disk.damaged.size === 0 &&
      !disk.hasDamagedTable &&
      node!.unsettled().length === 0
    if (!this.#run(CALM_MS, () => world.hosts.every(isSettled))) return
    world.lossyHost = this.#prng.pick(world.hosts.filter((host) => host !== this.#victim))
    this.#snapshot = undefined
    this.#tell(`  all are settled, and ${this.#victim.name} is the victim`)
  }

  #endOutages(step = Number.POSITIVE_INFINITY): void {
    for (const { lastStep, end } of this.#outages) if (lastStep <= step) end()
    this.#outages = this.#outages.filter(({ lastStep }) => lastStep > step)
  }

  /** Ends right after the event of a drawn milestone: of this host, or else of any. */
  #awaitMilestone(of: SimHost | undefined): void {
    const { world, violations } = this.#deps
    let left = this.#prng.whole(1, of === undefined ? 30 : 12)
    world.onMilestone = (host) => {
      if (of === undefined || host === of) left--
    }
    world.timeline.runUntil(world.timeline.nowMs + 2_000, () => left <= 0 || violations.any)
    world.onMilestone = () => {}
  }

  /** Only a key on which the disks differ can be answered wrongly. */
  #read(): void {
    const { world, book } = this.#deps
    const differs = (key: string) => {
      const rows = world.hosts.flatMap(({ disk }) => disk.get(engineKeyOf(key)) ?? [])
      const clocks = new Set(rows.map((row) => book.parse(row).object.clockBytes.join()))
      return rows.length < this.#plan.n || clocks.size > 1
    }
    for (const key of this.#prng.shuffled(KEYS).filter(differs).slice(0, this.#plan.reads))
      this.#request('read', key)
  }

  /** With three copies, the loss of one node must leave a quorum that counts, whatever came before. */
  #serveWithoutVictim(): void {
    const { world, violations } = this.#deps
    if (this.#hasDied || world.replicationFactors.least < 3 || world.isBuffered) return
    this.#tell(`${this.#victim.name} stays down`)
    const end = beginOutage('kill', this.#victim, world, this.#prng)
    world.heal(this.#prng)
    const readOf = (key: string): Request<true> => {
      const request = { bucket: Buffer.from(BUCKET), key: Buffer.from(key), sloppy: false }
      return (node, deadlineMs, done) =>
        node.get({ ...request, deadlineMs }, ({ status }) => done(status === 'ok' || undefined))
    }
    const served = insist(world, this.#runUntil, SERVE_MS, new Map(KEYS.map((key) => [key, readOf(key)])))
    if (served.size < KEYS.length && !violations.any)
      violations.add('A5', `with one node down, quorum reads fail: ${world.whyNotHealthy()}`)
    end()
  }

  #request(kind: 'read' | 'put' | 'delete', key: string): void {
    const host = this.#entry()
    if (host !== undefined) this.#client.request(kind, key, host)
  }

  /** The node that a request goes to. */
  #entry(): SimHost | undefined {
    const up = this.#deps.world.up()
    return up.includes(this.#victim) && this.#prng.chance(0.4) ? this.#victim : this.#prng.shuffled(up)[0]
  }

  #run(ms: number, done: () => boolean = () => false): boolean {
    return this.#runUntil(this.#deps.world.timeline.nowMs + ms, done)
  }

  #tell(line: string): void {
    const { timeline } = this.#deps.world
    timeline.trace.act(timeline.nowMs, line)
  }
}
