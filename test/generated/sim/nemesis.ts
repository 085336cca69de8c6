/**
 * Injects the seed's faults at random times, each for a while. It keeps to the fault budget that the guarantees need:
 * only one host's disk ever loses durable data.
 */

import { decodeBatch, type MessageType } from '../../../src/wire/messages.js'
import type { Counters } from './counters.js'
import type { DiskImage } from './disk.js'
import { DISASTERS, FAULTS, type Fault } from './faults.js'
import type { SimHost } from './host.js'
import { loseFiles } from './lost-files.js'
import { type Side, sides } from './partitions.js'
import type { Prng } from './prng.js'
import type { RequestBurst } from './request-burst.js'
import type { World } from './world.js'

/** The guard's side file follows the database by a quarter of a second of its own clock, and may wait for a slow disk. */
export const WATERMARK_MS = 2_500
const LOOK_MS = 200
const LATE_MS = 40
/** Per seed. Each burst is a thousand reads. */
const MAX_BURSTS = 1
const LONG_PAUSE_MS = 60_000
/** How long the run is kept going for an old copy that waits for calm. */
const OLD_COPY_MS = 20_000
/** The cluster must look healthy this many times in a row before an old copy is restored, so that gossip has spread. */
const QUIET_LOOKS = 12
const MAX_INTERRUPTED_COPIES = 4
const MAX_INTERRUPTED_STEPS = 4

/** Messages that are sent halfway through a job of several steps. */
const STEPS: readonly MessageType[] = [
  'gcAgree',
  'gcDrop',
  'gcDropped',
  'removalAsk',
  'joinPrepared',
  'joinAnswer',
  'saveAsk',
  'rangeRows',
  'segmentRows',
  'segmentRowsFound',
  'hintedWrite',
  'forwardAccept',
  'adoptionAnswer',
  'watchReplayed',
]
/** The faults that strike one host or link at once. */
const AIMED: readonly Fault[] = [
  'kill',
  'power-cut',
  'clean-restart',
  'pause',
  'reset',
  'clog',
  'io-error',
  'full-disk',
]

/** A partition begins at two bytes of hash, and a later page at a whole key. */
function asksForLaterPage(frame: Uint8Array): boolean {
  let asks = false
  decodeBatch(frame, (message) => {
    asks ||= message.type === 'partitionRead' && message.from.length > 2
  })
  return asks
}

export class Nemesis {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #faults: readonly Fault[]
  readonly #burst: RequestBurst | undefined
  /** Each fault strikes once before any strikes again. */
  #deck: Fault[] = []
  /** Faults that have struck. */
  readonly #struck = new Set<Fault>()
  #untilMs = Number.POSITIVE_INFINITY
  #pausedUntilMs = 0
  #restoresUntilMs = 0
  #calmUntilMs = 0
  /** Copies of a directory that are not restored yet. */
  #copies = 0
  #bursts = MAX_BURSTS
  #stopped = false
  /** The hosts that the fault being injected strikes, in place of random ones. */
  #aim: readonly [SimHost, SimHost] | undefined

  /** `spared`: faults of the seed that this nemesis leaves out. `crowd` is given only once there is something to read. */
  constructor(
    world: World,
    prng: Prng,
    counters: Counters,
    spared: readonly Fault[] = [],
    crowd: RequestBurst | undefined = undefined,
  ) {
    this.#world = world
    this.#burst = crowd
    this.#prng = prng
    this.#counters = counters
    const allowed = (fault: Fault): boolean => world.config.faults.has(fault) && !spared.includes(fault)
    this.#faults = FAULTS.filter((fault) => allowed(fault) && fault !== 'harsh-network')
  }

  /** The seed's span is over, each fault has had its turn, and the slow ones have played out. */
  get isDone(): boolean {
    return this.#isSpent && this.#world.timeline.nowMs >= Math.max(this.#pausedUntilMs, this.#restoresUntilMs)
  }

  /** Copies of a directory are on their way back, and other faults would put that off. */
  get needsCalm(): boolean {
    return this.#copies > 0 && this.#world.timeline.nowMs < this.#calmUntilMs
  }

  /**
   * A directory goes back only after some calm. So in half of the seeds that comes before `start`, and the other faults
   * meet the node as it returns. It always does where the host dies later.
   */
  prepare(): void {
    const { config, timeline } = this.#world
    if (!config.death && this.#prng.chance(0.5)) return
    this.#calmUntilMs = timeline.nowMs + OLD_COPY_MS
    for (const fault of this.#faults) if (fault === 'old-copy' || fault === 'revert') this.#strikeWith(fault)
  }

  start(): void {
    this.#untilMs = this.#world.timeline.nowMs + this.#world.config.spanMs
    this.#strikeLater()
    if (this.#faults.includes('reset') && this.#world.coldKeys.length > 0) this.#interruptCopies()
    if (this.#world.config.names.has('mid-step')) this.#interruptSteps()
  }

  stop(): void {
    this.#stopped = true
  }

  /** Faults that found their hosts down get half a span more. */
  get #isSpent(): boolean {
    const { timeline, config } = this.#world
    const moreMs = this.#struck.size < this.#faults.length ? config.spanMs / 2 : 0
    return timeline.nowMs >= this.#untilMs + moreMs
  }

  #strikeLater(): void {
    if (this.#faults.length === 0) return
    const { timeline, config } = this.#world
    timeline.after(this.#prng.exponential(config.calmMs), 'nemesis', () => {
      // While a slow fault plays out, the others rest.
      if (this.#stopped || (this.#isSpent && !this.isDone)) return
      this.#strike()
      this.#strikeLater()
    })
  }

  #strike(): void {
    if (this.#deck.length === 0) {
      const left = this.#faults.filter((fault) => !this.#struck.has(fault))
      this.#deck = this.#prng.shuffled(
        left.length > 0 ? [...left, this.#prng.pick(this.#faults)] : this.#faults,
      )
    }
    this.#strikeWith(this.#deck.pop()!)
  }

  #strikeWith(fault: Fault): void {
    const { trace } = this.#world.timeline
    const { acts } = trace
    this.#injectFault(fault)
    // A fault that finds nothing to strike tells nothing.
    if (trace.acts === acts) return this.#tryAgain(fault)
    this.#struck.add(fault)
    this.#counters.count(`fault ${fault}`)
  }

  #tryAgain(fault: Fault): void {
    this.#later(LOOK_MS, () => {
      if (!this.#stopped && !this.#isSpent && !this.#struck.has(fault)) this.#strikeWith(fault)
    })
  }

  #injectFault(fault: Fault): void {
    if (DISASTERS.includes(fault) && this.#world.deadHosts.hasDied(this.#world.lossyHost)) return
    switch (fault) {
      case 'kill':
        return this.#crash(this.#randomHost(), false)
      case 'power-cut':
        return this.#cutPower()
      case 'blackout':
        return this.#blackout()
      case 'clean-restart':
        return this.#restart(this.#randomHost())
      case 'pause':
        return this.#pause(this.#randomHost(), [50, 700, 4_000, 15_000])
      case 'long-pause':
        return this.#pauseLong(this.#randomHost())
      case 'partition-halves':
      case 'partition-single':
      case 'partition-ring':
      case 'partition-bridge':
      case 'partition-one-way':
        return this.#partition(fault)
      case 'flapping':
        return this.#flap(this.#pair(), this.#prng.whole(2, 8))
      case 'clog':
        return this.#clog(this.#pair())
      case 'reset':
        return this.#reset(this.#pair())
      case 'harsh-network':
        return
      case 'clock-jump':
        return this.#jump(this.#randomHost())
      case 'wrong-clock':
        return this.#setWrong(this.#prng.whole(1, 4))
      case 'clock-drift':
        return this.#drift(this.#randomHost())
      case 'slow-disk':
        return this.#slowDisk(this.#randomHost())
      case 'slow-sync':
        return this.#slowSyncs(this.#randomHost())
      case 'late-reads':
        return this.#lateReads(this.#randomHost())
      case 'damaged-frames':
        return this.#damageFrames(this.#pair())
      case 'crowd':
        return this.#startBurst(this.#randomHost())
      case 'full-disk':
        return this.#fillDisk(this.#randomHost())
      case 'io-error':
        return this.#failDisk(this.#randomHost())
      case 'damaged-row':
        return this.#damageRow(this.#lossyHost())
      case 'lost-tail':
      case 'wipe':
      case 'old-copy':
        return this.#loseData(fault, this.#lossyHost())
      case 'revert':
        return this.#revertLater(this.#lossyHost())
      case 'lost-files':
        return loseFiles(this.#world, this.#lossyHost(), this.#prng)
      default:
        fault satisfies never
    }
  }

  #randomHost(): SimHost {
    return this.#prng.pick(this.#aim ?? this.#world.hosts)
  }

  #lossyHost(): SimHost {
    return this.#world.config.unbudgeted ? this.#randomHost() : this.#world.lossyHost
  }

  #pair(): readonly [SimHost, SimHost] {
    if (this.#aim !== undefined) return this.#aim
    const up = this.#world.up()
    const [left, right] = this.#prng.shuffled(up.length > 1 ? up : this.#world.hosts)
    return [left as SimHost, right ?? (left as SimHost)]
  }

  #act(line: string): void {
    this.#world.timeline.trace.act(this.#world.timeline.nowMs, line)
  }

  #later(delayMs: number, run: () => void): void {
    this.#world.timeline.after(delayMs, 'nemesis relents', run)
  }

  #crash(host: SimHost, powerCut: boolean): void {
    if (host.state === 'off') return
    const lost = host.crash(powerCut)
    this.#act(
      powerCut ? `${host.name} loses power, and ${lost} unsynced batches with it` : `${host.name} is killed`,
    )
    this.#world.startLater(host, this.#prng.pick([10, 300, 3_000, 9_000]))
  }

  /** In mode `os` that loses acknowledged writes, so it strikes the lossy host. */
  #cutPower(): void {
    const world = this.#world
    if (world.config.durability !== 'os') return this.#crash(this.#randomHost(), true)
    const host = this.#lossyHost()
    if (host.state === 'off' || world.deadHosts.hasDied(host)) return
    this.#crash(host, true)
    host.lostSomethingAtMs = world.timeline.nowMs
  }

  /** Cuts the power of all hosts at once. They return one by one. */
  #blackout(): void {
    this.#act('the power fails everywhere')
    for (const host of this.#world.hosts) this.#crash(host, true)
  }

  #restart(host: SimHost): void {
    if (host.state !== 'up' || host.isStopped) return
    this.#act(`${host.name} is asked to stop`)
    const began = this.#world.timeline.nowMs
    host.stop(() => {
      this.#act(`${host.name} has stopped after ${Math.round(this.#world.timeline.nowMs - began)} ms`)
      this.#world.startLater(host, this.#prng.between(10, 2_000))
    })
  }

  /** Once in a seed, since the run waits for its end. */
  #pauseLong(host: SimHost): void {
    if (this.#pausedUntilMs > 0 || host.state !== 'up' || host.isStopped) return
    this.#pausedUntilMs = this.#world.timeline.nowMs + LONG_PAUSE_MS
    this.#pause(host, [LONG_PAUSE_MS])
  }

  #pause(host: SimHost, lengthsMs: readonly number[]): void {
    if (host.state === 'off' || host.isStopped) return
    const pauseMs = this.#prng.pick(lengthsMs)
    this.#act(`${host.name} stands still for ${pauseMs} ms`)
    const process = host.process
    host.pause()
    this.#later(pauseMs, () => {
      if (host.process === process && host.isStopped) host.resume()
    })
  }

  #partition(fault: Fault): void {
    const side = sides(fault, this.#world.hosts, this.#prng)
    this.#act(`partition (${fault.slice('partition-'.length)}): ${side.description}`)
    this.#cut(side, true)
    this.#later(this.#prng.pick([200, 1_500, 6_000, 15_000]), () => {
      this.#act('the partition is healed')
      this.#cut(side, false)
    })
  }

  #cut(side: Side, cut: boolean): void {
    // All ways are healed at the stop. Later cuts belong to a scenario.
    if (this.#stopped) return
    for (const [from, to] of side.ways) {
      this.#world.fabric.setCut(from.identity.peerAddress, to.identity.peerAddress, cut)
    }
  }

  #flap([left, right]: readonly [SimHost, SimHost], times: number): void {
    if (times === 0 || this.#stopped || left === right) return
    this.#act(`the way between ${left.name} and ${right.name} is cut for a moment`)
    const ways: Side['ways'] = [
      [left, right],
      [right, left],
    ]
    this.#cut({ ways, description: '' }, true)
    this.#later(this.#prng.between(20, 400), () => {
      this.#cut({ ways, description: '' }, false)
      if (this.#prng.chance(0.5)) this.#reset([left, right])
      this.#later(this.#prng.between(20, 600), () => this.#flap([left, right], times - 1))
    })
  }

  /** Delays one link, or all links to a host, which then acts on old information for a while. */
  #clog([from, to]: readonly [SimHost, SimHost]): void {
    const { config, fabric, hosts } = this.#world
    const clogMs = this.#prng.pick([20, 200, 1_500])
    const sources = config.clogsAll ? hosts.filter((host) => host !== to) : [from]
    const named = config.clogsAll ? 'everybody' : from.name
    this.#act(`the way from ${named} to ${to.name} takes ${clogMs} ms longer`)
    const set = (ms: number): void => {
      for (const { identity } of sources) fabric.setClog(identity.peerAddress, to.identity.peerAddress, ms)
    }
    set(clogMs)
    this.#later(this.#prng.between(500, 5_000), () => set(0))
  }

  #damageFrames([from, to]: readonly [SimHost, SimHost]): void {
    this.#act(`frames from ${from.name} to ${to.name} arrive damaged, one in four`)
    this.#world.fabric.setDamage(from.identity.peerAddress, to.identity.peerAddress, 0.25)
    this.#later(this.#prng.between(500, 4_000), () => {
      this.#world.fabric.setDamage(from.identity.peerAddress, to.identity.peerAddress, 0)
    })
  }

  /** Its loop is late, and too many clients come at once, several times. */
  #startBurst(host: SimHost): void {
    if (this.#burst === undefined || this.#bursts === 0 || host.state !== 'up') return
    this.#bursts -= 1
    this.#act(`a crowd comes to ${host.name}, whose loop is 40 ms late`)
    host.clock.lateMs = LATE_MS
    for (const delayMs of [0, 300, 400]) this.#later(delayMs, () => this.#burst?.fire(host))
    this.#later(1_000, () => {
      host.clock.lateMs = 0
    })
  }

  #reset([left, right]: readonly [SimHost, SimHost]): void {
    this.#act(`the connection between ${left.name} and ${right.name} is reset`)
    this.#world.fabric.reset(left.identity.peerAddress, right.identity.peerAddress, 'connection reset')
  }

  /** A copy takes milliseconds here and hours on a real node, so a fault at a random time would never meet one. */
  #interruptCopies(): void {
    const strikes = (frame: Uint8Array) => asksForLaterPage(frame) && !this.#prng.chance(0.5)
    this.#onFrames(MAX_INTERRUPTED_COPIES, strikes, (ends) => {
      this.#counters.count('copies interrupted')
      this.#later(0, () => this.#reset(ends))
    })
  }

  /** Each kind of step is struck once at most, or the frequent ones would use up the faults. */
  #interruptSteps(): void {
    const faults = this.#faults.filter((fault) => AIMED.includes(fault))
    if (faults.length === 0) return
    const steps = new Set(STEPS.filter(() => this.#prng.chance(0.6)))
    const strikes = (frame: Uint8Array) => {
      let isStep = false
      decodeBatch(frame, ({ type }) => {
        isStep ||= steps.has(type) && this.#prng.chance(0.3) && steps.delete(type)
      })
      return isStep
    }
    this.#onFrames(MAX_INTERRUPTED_STEPS, strikes, (ends) =>
      // Before the message arrives, or while it is handled.
      this.#later(this.#prng.exponential(this.#world.config.linkMs + 1), () => {
        if (this.#stopped || !ends.every((host) => this.#world.hosts.includes(host))) return
        this.#counters.count('steps interrupted')
        this.#aim = ends
        this.#injectFault(this.#prng.pick(faults))
        this.#aim = undefined
      }),
    )
  }

  /** Calls `strike` with the sender and receiver of the first `most` frames that `strikes` picks. */
  #onFrames(
    most: number,
    strikes: (frame: Uint8Array) => boolean,
    strike: (ends: readonly [SimHost, SimHost]) => void,
  ): void {
    const { fabric, allHosts } = this.#world
    const { onSent } = fabric
    let left = most
    fabric.onSent = (frame, process, from, to) => {
      onSent(frame, process, from, to)
      if (this.#stopped || left === 0 || !strikes(frame)) return
      const sender = allHosts.find((host) => host.process === process)
      const receiver = this.#world.up().find(({ node }) => node!.cluster().self === to)
      if (sender === undefined || receiver === undefined) return
      left--
      strike([sender, receiver])
    }
  }

  #jump(host: SimHost): void {
    const byMs = this.#prng.pick([-3_600_000, -60_000, -500, 500, 60_000, 3_600_000])
    this.#act(`${host.name}'s wall clock jumps by ${byMs} ms`)
    this.#world.jumpClock(host, byMs)
  }

  /** One member's clock jumps several times. It may be right again in between, or stay wrong. */
  #setWrong(times: number): void {
    const yearMs = 365 * 86_400_000
    const sizeMs = this.#prng.pick([5_000, 300_000, 300_000, yearMs])
    const byMs = this.#prng.pick([sizeMs, sizeMs, -sizeMs, ...(times % 2 === 0 ? [] : [0])])
    this.#act(`${this.#world.setWrongClock(this.#prng, byMs).name}'s wall clock is wrong by ${byMs} ms`)
    if (times === 1) return
    this.#later(this.#prng.between(50, 2_000), () => {
      if (!this.#stopped) this.#setWrong(times - 1)
    })
  }

  #drift(host: SimHost): void {
    const rate = this.#prng.pick([0.5, 0.9, 1, 1.1, 2, 5])
    this.#act(`${host.name}'s clocks run at ${rate} of their speed`)
    host.clock.setRate(rate)
  }

  #slowDisk(host: SimHost): void {
    const slowMs = this.#prng.pick([5, 50, 300])
    this.#act(`${host.name}'s disk takes ${slowMs} ms longer`)
    host.disk.slowMs = slowMs
    this.#later(this.#prng.between(500, 6_000), () => {
      host.disk.slowMs = 0
    })
  }

  #slowSyncs(host: SimHost): void {
    this.#act(`${host.name}'s disk takes 200 ms longer for each sync`)
    host.disk.slowSyncMs = 200
    this.#later(this.#prng.between(500, 6_000), () => {
      host.disk.slowSyncMs = 0
    })
  }

  #lateReads(host: SimHost): void {
    const lateMs = this.#prng.pick([20, 200, 1_000])
    this.#act(`what is read from ${host.name}'s disk arrives up to ${lateMs} ms late`)
    host.disk.lateReadMs = lateMs
    this.#later(this.#prng.between(500, 6_000), () => {
      host.disk.lateReadMs = 0
    })
  }

  #fillDisk(host: SimHost): void {
    this.#act(`${host.name}'s disk is full`)
    host.disk.full = true
    this.#later(this.#prng.between(500, 8_000), () => {
      host.disk.full = false
    })
  }

  #failDisk(host: SimHost): void {
    const errors = this.#prng.whole(1, 3)
    this.#act(`the next ${errors} syncs of ${host.name}'s disk fail`)
    host.disk.ioErrors = errors
  }

  #damageRow(host: SimHost): void {
    const rows = host.disk.keys().filter((key) => this.#prng.chance(0.15) || key.startsWith('d'))
    if (rows.length === 0) return
    const key = this.#prng.pick(rows)
    const damage = this.#prng.pick(['checksum', 'flip', 'misdirected'] as const)
    this.#act(`a row of ${host.name} goes bad (${damage})`)
    host.disk.damaged.set(key, damage)
    host.lostSomethingAtMs = this.#world.timeline.nowMs
  }

  /** Something happens to the directory while no process has it open. */
  #loseData(fault: 'lost-tail' | 'wipe' | 'old-copy', host: SimHost): void {
    if (host.state === 'off') return
    if (fault === 'old-copy') return this.#restoreLater(host)
    host.crash(false)
    const nowMs = this.#world.timeline.nowMs
    host.lostSomethingAtMs = nowMs
    if (fault === 'wipe') {
      this.#act(`${host.name} is killed and its directory wiped`)
      host.disk.wipe()
    } else {
      const lost = host.disk.loseTail(this.#prng, nowMs - WATERMARK_MS)
      this.#act(`${host.name} is killed, and ${lost} synced batches vanish from its log`)
    }
    this.#world.startLater(host, this.#prng.pick([300, 3_000]))
  }

  /** Peers know a later boot of this copy: the node restarts after it is taken. */
  #restoreLater(host: SimHost): void {
    const image = host.disk.image()
    const ups = host.ups
    this.#act(`somebody copies ${host.name}'s directory`)
    this.#later(this.#prng.between(200, 3_000), () => {
      if (!this.#stopped && host.ups === ups) this.#crash(host, false)
      this.#restoreOnceKnown(host, image, 'old copies restored', () => host.ups > ups)
    })
    this.#holdRun()
  }

  /** A snapshot of a running machine. Peers know only that the node has written rows since, or answered rounds. */
  #revertLater(host: SimHost): void {
    if (host.state !== 'up') return
    const image = host.disk.snapshot()
    const rowsIn = (keys: Iterable<string>) => [...keys].filter((key) => key.startsWith('d'))
    const hasWritten = () =>
      rowsIn(host.disk.keys()).some((key) => host.disk.get(key) !== image.rows.get(key))
    const hasDropped = () => rowsIn(image.rows.keys()).some((key) => host.disk.get(key) === undefined)
    this.#act(`somebody takes a snapshot of ${host.name}`)
    this.#holdRun()
    this.#restoreOnceKnown(host, image, 'snapshots restored', () => hasWritten() || hasDropped())
  }

  #holdRun(): void {
    this.#copies++
    const lastMs = Number.isFinite(this.#untilMs) ? Math.max(this.#untilMs, this.#pausedUntilMs) : 0
    this.#restoresUntilMs ||= lastMs + OLD_COPY_MS
  }

  /** Waits until the node has gone on, and all nodes have been connected long enough to hear of it. */
  #restoreOnceKnown(host: SimHost, image: DiskImage, counter: string, hasGoneOn: () => boolean): void {
    let quietLooks = 0
    const look = (): void => {
      if (this.#stopped || this.#world.deadHosts.hasDied(host)) return
      const { hosts, absentHost, fabric, timeline } = this.#world
      const up = this.#world.up()
      const quiet =
        hasGoneOn() && hosts.every((one) => one === absentHost || up.includes(one)) && fabric.isWhole
      quietLooks = quiet ? quietLooks + 1 : 0
      if (quietLooks <= QUIET_LOOKS) return this.#later(LOOK_MS, look)
      host.crash(false)
      this.#act(`${host.name} is killed, and the older copy of its directory restored`)
      host.restore(image)
      if (--this.#copies === 0 || this.#isSpent) this.#restoresUntilMs = timeline.nowMs
      this.#counters.count(counter)
      this.#world.startLater(host, this.#prng.pick([300, 3_000]))
    }
    look()
  }
}
