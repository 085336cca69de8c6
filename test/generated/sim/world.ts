/** A whole cluster: hosts, wires, and the operator who starts nodes again. */

import type { Found } from '../../../src/node/1-base/api/requests.js'
import type { StartFailure } from '../../../src/node/1-base/options.js'
import { BUCKET } from './caller.js'
import { AckCheck } from './check/ack-check.js'
import { isAtomic } from './check/atomic-check.js'
import { Copies, hasEverLost } from './check/copies.js'
import { CopyCheck } from './check/copy-check.js'
import { isDocumentRow } from './check/document-check.js'
import type { Excuse } from './check/excuses.js'
import { isExpiring } from './check/expiry-check.js'
import { HintCheck } from './check/hint-check.js'
import { isIndexed } from './check/index-check.js'
import { JoinCheck } from './check/join-check.js'
import { type RowBook, rowNameOf } from './check/row-book.js'
import { checkRowBounds } from './check/row-bounds-check.js'
import { RowHistory } from './check/row-history.js'
import { isShared } from './check/shared-key-check.js'
import { isOfSites } from './check/site-check.js'
import { TimeCheck } from './check/time-check.js'
import { TombstoneGcCheck } from './check/tombstone-gc-check.js'
import { isOfTransactions } from './check/transaction-check.js'
import type { Violations } from './check/violation.js'
import { drawColdKeys } from './cold-keys.js'
import type { Counters } from './counters.js'
import { DeadHosts } from './dead-hosts.js'
import type { SimDisk } from './disk.js'
import type { DiskWatcher } from './engine.js'
import { Fabric, type FabricSizes } from './fabric.js'
import { type HostWatcher, type NodeMaker, SimHost } from './host.js'
import type { LogLine } from './node-ports.js'
import type { Prng } from './prng.js'
import { isQuiet } from './quiet-keys.js'
import { Removals } from './removals.js'
import { ReplicationFactors } from './replication-factors.js'
import type { Config } from './swarm.js'
import type { Timeline } from './timeline.js'

/** The last lines of all nodes' logs, for the transcript of a failing seed. */
const LOG_LINES = 400
/** An operator looks, thinks, and starts the node again. */
const OPERATOR_MS = 1_500
/** The number of failed starts after which a node's directory is given up. */
const PATIENT_STARTS = 6
const ROUTINE_EVENTS = /exchange|reap|scrub|condition|unclean/
const MILESTONE_KEYS = /^(h|s(?!commit|progress|reaped|scrub))/

export class World {
  readonly timeline: Timeline
  readonly config: Config
  readonly fabric: Fabric
  /** Hosts whose nodes are members or are joining. */
  readonly hosts: SimHost[]
  /** Hosts that wait to join. */
  readonly reserve: SimHost[]
  /** The simulated hosts of each member's extra processes. */
  readonly cores: ReadonlyMap<SimHost, readonly SimHost[]>
  /** Includes former members and the reserve. */
  readonly allHosts: readonly SimHost[]
  /** Hosts that are known to be leaving. */
  readonly leaving = new Set<SimHost>()
  readonly deadHosts: DeadHosts
  /** The member that each replacement asks to replace. */
  readonly places = new Map<SimHost, string>()
  /** The seeds of hosts that are not given all addresses. */
  readonly seeds = new Map<SimHost, readonly SimHost[]>()
  /** The one host whose disk may lose what was durable; others may not, or A1 could not be asked for. */
  lossyHost: SimHost
  /** Each N that the cluster has in its time. */
  readonly replicationFactors: ReplicationFactors
  /** Changes of N that were recorded while clients worked, each with the host that answered. */
  readonly copiesRecorded: { readonly copies: number; readonly by: SimHost }[] = []
  /** Changes of N whose outcome is unknown. */
  readonly copiesInDoubt: number[] = []
  readonly logLines: LogLine[] = []
  readonly coldKeys: readonly string[]
  readonly rows: RowHistory
  readonly copies = new Copies(this)
  readonly copyCheck: CopyCheck
  readonly gcCheck: TombstoneGcCheck
  readonly time: TimeCheck
  readonly removals: Removals
  /** The process on this host has ended otherwise than by a stop that wrote everything out: what was in its memory is gone. */
  onMemoryLost: (host: SimHost) => void = () => {}
  /** This host has lost something durable, or is no member any more. */
  onDataLost: (host: SimHost) => void = () => {}
  /** Called for writes of expiring keys, which the other checkers do not see. */
  onExpiringRow: (host: SimHost, engineKey: string, before?: Uint8Array, after?: Uint8Array) => void =
    () => {}
  /** The same for atomic keys. */
  onAtomicRow: World['onExpiringRow'] = () => {}
  /** The same for the keys and records of transactions. */
  onTransactionRow: World['onExpiringRow'] = () => {}
  /** This host has logged a line, or written a hint or one of its own records. Its routine work does not count. */
  onMilestone: (host: SimHost) => void = () => {}
  /** The host for which `replace` may have reserved a place, until it starts. */
  awaitedHost: SimHost | undefined
  /** Members that are not started, however long that takes. */
  readonly keptOff = new Set<SimHost>()
  /** The member that stays away, or restarts all the time, for most of the run. */
  absentHost: SimHost | undefined
  /** With N=1, a node was admitted and died before it had saved that. It came back as a member that has lost its disk. */
  hasLostJoin = false
  /** A member was asked to change its zone, or has taken a place in another. */
  hasOtherZones = false
  /** The operator's changes of the cluster that await their answers. */
  changesAsked = 0
  /** Replaces the operator, who would start the node again. */
  onEnded: ((host: SimHost, failure: StartFailure) => void) | undefined
  readonly #violations: Violations
  readonly #counters: Counters
  readonly #acks: AckCheck
  readonly #prng: Prng
  readonly #failedStarts = new Map<string, number>()
  #wrongHost: SimHost | undefined
  #founded = false
  /** Some node goes by another ring than the one that was there when the cluster had formed. */
  #hasChanged = false
  #tended = true
  #sound = false

  constructor(
    config: Config,
    timeline: Timeline,
    prng: Prng,
    make: NodeMaker,
    book: RowBook,
    violations: Violations,
    counters: Counters,
  ) {
    this.config = config
    const mostNodes = (n: number): number => Math.min(n, config.nodes)
    this.replicationFactors = new ReplicationFactors([config.n, ...config.copies].map(mostNodes))
    this.timeline = timeline
    this.#violations = violations
    this.#counters = counters
    this.#prng = prng.split('clocks')
    this.removals = new Removals(timeline, this.isBuffered)
    this.time = new TimeCheck(this, violations)
    this.#acks = new AckCheck(this, violations, counters)
    this.gcCheck = new TombstoneGcCheck(this, book, violations, this.#acks)
    book.onPruned = (node, engineKey, key, gone) => this.gcCheck.pruned(node, engineKey, key, gone)
    this.fabric = new Fabric(timeline, prng.split('network'), fabricSizes(config))
    this.coldKeys = drawColdKeys(prng.split('cold keys'), BUCKET, config.coldKeys)
    this.rows = new RowHistory(book)
    this.copyCheck = new CopyCheck(this, violations, counters)
    this.fabric.onSent = (frame, sender, from, to) => this.#acks.sent(frame, sender, from, to)
    this.fabric.onRepeated = (frame, sender, from, to) => this.#acks.repeated(frame, sender, from, to)
    const watcher = this.#watcher(book)
    const hosts: SimHost[] = []
    for (
      let number = 1;
      number <= config.nodes + config.changes + Number(config.smallDisks) + (config.death ? 1 : 0);
      number += 1
    ) {
      const name = `n${number}`
      const identity = { name, address: `${name}:7400`, peerAddress: `${name}:7500` }
      hosts.push(new SimHost(identity, this.fabric, prng.split(`host ${name}`), watcher, make))
    }
    this.hosts = hosts.slice(0, config.nodes)
    this.reserve = hosts.slice(config.nodes)
    this.deadHosts = new DeadHosts(
      () => this.hosts,
      () => timeline.nowMs,
    )
    this.lossyHost = config.chain ? hosts[config.chain.victim]! : prng.split('frail').pick(this.hosts)
    const divided = this.hosts.filter((host) => host !== this.lossyHost).slice(0, config.cores)
    const coreOf = ({ name }: SimHost, number: number) => {
      const where = `${name}-core${number}`
      const identity = { name: `${name}/${number}`, address: `${where}:7400`, peerAddress: `${where}:7500` }
      return new SimHost(identity, this.fabric, prng.split(`host ${identity.name}`), watcher, make)
    }
    this.cores = new Map(divided.map((host) => [host, [coreOf(host, 2), coreOf(host, 3)]]))
    this.allHosts = [...hosts, ...[...this.cores.values()].flat()]
    this.setClocks(0, config.clocksApartMs)
    if (new Set(this.hosts.map(({ clock }) => clock.wallMs())).size > 1) counters.count('clocks apart')
  }

  /** Sets all clocks forward, to `aheadMs` after the latest time that any has shown and up to `apartMs` more. */
  setClocks(aheadMs: number, apartMs = 0): void {
    const clocks = this.allHosts.map(({ clock }) => clock)
    const wallMs = Math.max(...clocks.map((clock) => clock.latestWallMs)) + aheadMs
    const shares = new Map(this.allHosts.map((host) => [host, this.#prng.pick([0, 0.5, 1])]))
    for (const host of this.allHosts) {
      const { clock } = host
      clock.setWrong(0)
      clock.jump(wallMs + shares.get(this.#processesWith(host)[0]!)! * apartMs - clock.wallMs())
    }
    this.time.note()
  }

  /** Moves the wall clock of this process's machine. */
  jumpClock(host: SimHost, byMs: number): void {
    for (const { clock } of this.#processesWith(host)) clock.jump(byMs)
    this.time.note()
  }

  /** All processes of its machine, the main one first. They share a wall clock, and the cluster's time relies on that. */
  #processesWith(host: SimHost): SimHost[] {
    const machines = [...this.cores].map(([main, others]) => [main, ...others])
    return machines.find((processes) => processes.includes(host)) ?? [host]
  }

  /** Sets the clock of one member, in all its processes, this far from the right time. Always the same member's. */
  setWrongClock(prng: Prng, byMs: number): SimHost {
    this.#wrongHost ??= prng.pick(this.hosts.filter(({ name }) => !name.includes('/')))
    const host = this.#wrongHost
    for (const { clock } of this.#processesWith(host)) clock.setWrong(byMs)
    this.time.note()
    return host
  }

  /** The delay of an operator's act. There is time left to play it out. */
  sometime(prng: Prng): number {
    return prng.between(0, 0.7 * this.config.spanMs)
  }

  /** Starts a host as its operator would: the first one founds the cluster, the others join through any of the rest. */
  start(host: SimHost): void {
    if (host.state !== 'off' || this.deadHosts.isDead(host) || this.keptOff.has(host)) return
    // A founder that died before it was up may have founded nothing; if it did, it comes back as itself.
    const founds = host === this.hosts[0] && !this.#founded
    const isNewcomer = this.isNewcomer(host)
    if (isNewcomer) this.deadHosts.beginsAnew(host)
    const told = isNewcomer ? undefined : this.seeds.get(host)
    const seeds = told ?? this.hosts.filter((other) => other !== host)
    const others = seeds.map((other) => other.identity.peerAddress)
    host.start(founds ? [] : others, this.places.get(host))
  }

  /** A node that is started there joins; it does not come back. */
  isNewcomer(host: SimHost): boolean {
    return hasNoIdentity(host.disk)
  }

  /** The host is no longer a member, and is not waited for. */
  markRemoved(host: SimHost): void {
    this.deadHosts.removed(host)
    this.#dataLost(host)
    if (this.hosts.includes(host)) this.hosts.splice(this.hosts.indexOf(host), 1)
  }

  /** Moves a host from the reserve into the cluster. */
  enlist(host: SimHost): void {
    this.reserve.splice(this.reserve.indexOf(host), 1)
    this.hosts.push(host)
  }

  /** Not a further process of another member. */
  isMainProcess({ name }: SimHost): boolean {
    return !name.includes('/')
  }

  startLater(host: SimHost, delayMs: number): void {
    this.timeline.after(delayMs, `start ${host.name}`, () => {
      if (this.#tended && this.hosts.includes(host)) this.start(host)
    })
  }

  up(): SimHost[] {
    return this.hosts.filter((host) => host.state === 'up' && !host.isStopped)
  }

  /**
   * The cluster has formed, and directories hold data from now on. No host founds another cluster or gives up its
   * directory for earlier failures.
   */
  formed(): void {
    this.#founded = true
    this.hasLostJoin = this.config.n === 1 && this.#counters.counts.has('log partitions-lost')
    this.#failedStarts.clear()
  }

  /** True when every node is up, ready, complete, and sees all the others as members. */
  isWhole(): boolean {
    return this.hosts.every((host) => {
      const node = host.state === 'up' && !host.isStopped ? host.node : undefined
      if (node === undefined || !node.health().ready) return false
      const { members, transfers } = node.cluster()
      const present = members.filter((member) => member.status !== 'removed')
      const isStable = transfers === 0 && present.every((member) => member.status === 'member')
      if (!isStable || present.length !== this.hosts.length) return false
      // A join is void if its sponsor was removed meanwhile. The node is then outside the ring until it renews the join.
      return present.every((one) => !one.incomplete) && node.ring().members.length >= present.length
    })
  }

  /** Explains why `isWhole` is false. */
  whyNotHealthy(): string {
    const complaints = this.hosts.flatMap((host) => {
      const node = host.state === 'up' ? host.node : undefined
      if (node === undefined) return [`${host.name} is ${host.state}`]
      const { ready, reasons } = node.health()
      if (!ready) return [`${host.name} is not ready: ${reasons.join(', ')}`]
      const { transfers, toHandOver } = node.cluster()
      if (transfers > 0) return [`${host.name} sees ${transfers} transfers, ${toHandOver} its own`]
      const members = node.cluster().members.filter((member) => member.status !== 'removed')
      const changing = members.filter((member) => member.status !== 'member')
      if (changing.length > 0)
        return [`${host.name} sees ${changing.map(({ name, status }) => `${name} ${status}`).join(', ')}`]
      if (members.length !== this.hosts.length) return [`${host.name} sees ${members.length} members`]
      if (node.ring().members.length < members.length) return [`${host.name} sees a member outside the ring`]
      const incomplete = members.filter((member) => member.incomplete).map((member) => member.name)
      return incomplete.length === 0 ? [] : [`${host.name} takes ${incomplete.join(', ')} for incomplete`]
    })
    return complaints.join('; ')
  }

  /** The ring is no longer the one that the cluster formed with. */
  get hasChanged(): boolean {
    return this.#hasChanged
  }

  /** The largest, where there are several. */
  get n(): number {
    return this.replicationFactors.most
  }

  /** The number of hosts that are members, were, or are joining. A reserved place is a member before its host starts. */
  get everMembers(): number {
    return this.allHosts.length - this.reserve.filter((host) => host !== this.awaitedHost).length
  }

  /** Adds up what the nodes have counted in all their lives. */
  measure(): void {
    this.#counters.count('damaged frames', this.fabric.damagedFrames)
    for (const host of this.allHosts) {
      for (const [name, count] of [...host.earlierCounts.counts, ...(host.node?.measurements() ?? [])]) {
        if (name.includes('_total')) this.#counters.count(name, count)
      }
    }
  }

  /**
   * Why a read at `r` that begins now may be old: it is below a quorum, and an owner or the asked node runs on an old copy
   * of its directory. Or a node runs after its removal, of which the asked node does not know.
   */
  whyOutdated(r: number, asked: SimHost, engineKey: string): Excuse | undefined {
    if (2 * r > this.n) return undefined
    const owners = this.copies.listsOf(engineKey).flatMap((list) => list.map((id) => this.copies.homeOf(id)))
    const hasOldCopy = [asked, ...owners].some((host) => host?.mayShowOldCopy && host.state !== 'off')
    const mayAnswer = (removed: SimHost) =>
      removed === asked ||
      asked.node?.cluster().members.some(({ name, status }) => name === removed.name && status !== 'removed')
    return hasOldCopy || this.deadHosts.liveRemoved.some(mayAnswer) ? 'outdated node' : undefined
  }

  /** As `whyOutdated`, for a listing at `r=one`, which may ask any node. */
  get mayHaveOutdatedNode(): boolean {
    return this.deadHosts.liveRemoved.length > 0 || this.allHosts.some(({ mayShowOldCopy }) => mayShowOldCopy)
  }

  get #hasFallbacks(): boolean {
    return this.everMembers > Math.min(this.replicationFactors.least, this.config.nodes)
  }

  /** Why a write may have missed others, while no answer tells whether a fallback counted for its read. */
  whyUnansweredMisses(wasSloppyAllowed: boolean): Excuse | undefined {
    return this.whyQuorumsMiss(
      wasSloppyAllowed,
      wasSloppyAllowed && this.#hasFallbacks ? { sloppy: true } : {},
    )
  }

  /** Why a fallback may have counted for this answer. It goes by the mark, which it checks. */
  whySloppy(wasAllowed: boolean, { sloppy }: Pick<Found, 'sloppy'>): Excuse | undefined {
    const hasFallbacks = wasAllowed && this.#hasFallbacks
    if (sloppy && !hasFallbacks)
      this.#violations.add('A5', 'an answer is marked sloppy, and no fallback could count')
    return sloppy ? 'sloppy' : undefined
  }

  /** Why the quorum behind this answer may have no owner in common with another one. */
  whyQuorumsMiss(wasSloppyAllowed: boolean, answer: Pick<Found, 'sloppy'>): Excuse | undefined {
    return (
      this.whySloppy(wasSloppyAllowed, answer) ??
      (this.copies.mayMissWrite() ? 'lost from memory' : undefined)
    )
  }

  /** Tombstone GC is on, waits for seconds and not for minutes, and is not stopped by damaged rows. */
  get collectsSoon(): boolean {
    const { gcEveryMs, asShipped } = this.config
    return gcEveryMs > 0 && !asShipped && this.hosts.every(({ disk }) => disk.damaged.size === 0)
  }

  /** Rows are acknowledged from memory. */
  get isBuffered(): boolean {
    return this.config.durability === 'buffered' || this.config.durability === 'memory'
  }

  /** Cuts these hosts off from all others in both directions, or reconnects them. */
  cutOff(apart: readonly SimHost[], isCut: boolean): void {
    for (const host of this.allHosts) {
      if (apart.includes(host)) continue
      for (const one of apart) {
        this.fabric.setCut(host.identity.peerAddress, one.identity.peerAddress, isCut)
        this.fabric.setCut(one.identity.peerAddress, host.identity.peerAddress, isCut)
      }
    }
  }

  /** Everything that is wrong with wires, disks, clocks and processes ends. */
  heal(prng: Prng): void {
    this.fabric.healAll()
    // A copy, because a host that resumes may end its leave at once.
    for (const host of [...this.hosts]) {
      host.disk.full = false
      host.disk.sizeBytes = Number.POSITIVE_INFINITY
      host.disk.ioErrors = 0
      host.disk.slowMs = 0
      host.disk.slowSyncMs = 0
      host.disk.lateReadMs = 0
      host.clock.setRate(1)
      host.clock.lateMs = 0
      if (host.isStopped) host.resume()
      if (host.state === 'off') this.startLater(host, prng.between(1, 3_000))
    }
  }

  /** From now on there is no excuse for a node that does not start. */
  faultsAreOver(): void {
    this.#sound = true
  }

  /** Stops restarting nodes. */
  leaveAlone(): void {
    this.#tended = false
  }

  #watcher(book: RowBook): HostWatcher {
    const hints = new HintCheck(this, book, this.#violations, this.#counters)
    const joins = new JoinCheck(book, this.#violations)
    this.#acks.onDurable = (asker, replica, write) => hints.acknowledged(asker, replica, write)
    return {
      log: (line) => this.#log(line),
      ended: (host, failure) => this.#ended(host, failure),
      crashed: (host, reason) => this.#violations.add('crash', `${host.name}: ${reason}`),
      memoryLost: (host) => this.#memoryLost(host),
      dataLost: (host) => this.#dataLost(host),
      timeUpdated: (host) => this.time.updated(host),
      disk: (host) => {
        const { written } = watchDisk(host, book, hints, joins, this)
        return {
          written: (changes, before) => {
            written(changes, before)
            checkRowBounds(host, changes, this.#violations, this.#counters)
          },
        }
      },
    }
  }

  #memoryLost(host: SimHost): void {
    if (this.isBuffered && this.#founded) this.copies.forgot(host)
    this.onMemoryLost(host)
  }

  #dataLost(host: SimHost): void {
    if (this.isBuffered && this.#founded) this.copies.forgot(host)
    this.onDataLost(host)
  }

  #log(line: LogLine): void {
    this.timeline.trace.text(`${line.node} ${line.event}`)
    this.timeline.trace.detail(
      line.timeMs,
      () => `${line.node} ${line.level} ${line.event} ${JSON.stringify(line.fields ?? {})}`,
    )
    this.#counters.count(`log ${line.event}`)
    this.#suspicious(line)
    const host = this.allHosts.find(({ name }) => name === line.node)
    if (host !== undefined && !ROUTINE_EVENTS.test(line.event)) this.onMilestone(host)
    if (line.event === 'identity-confirmed') host?.recognised()
    if (line.event === 'storage-mended' && host !== undefined) host.lostSomethingAtMs = this.timeline.nowMs
    if (line.event === 'storage-buffer-lost' && host !== undefined) this.#memoryLost(host)
    if (line.event === 'rebuild-begun' && host !== undefined) this.copyCheck.refillBegun(host)
    if (line.event === 'rebuild-complete' && host !== undefined) this.copyCheck.refillComplete(host)
    if (line.event === 'compaction-began' && host !== undefined) this.copyCheck.compactionBegun(host)
    if (line.event === 'compaction-ended' && host !== undefined) this.copyCheck.compactionComplete(host)
    if (line.event === 'ring-changed' && this.#founded) this.#hasChanged = true
    this.logLines.push(line)
    if (this.logLines.length > 2 * LOG_LINES) this.logLines.splice(0, LOG_LINES)
  }

  /** Reports log lines that a correct node never writes unless frames are damaged. */
  #suspicious(line: LogLine): void {
    if (line.event === 'bug' || line.event === 'bad-frame')
      this.#violations.add('crash', `${line.node} logged '${line.event}': ${JSON.stringify(line.fields)}`)
  }

  /** A node that refuses to start is started again; in the end, only where losing it is allowed, its directory is set aside. */
  #ended(host: SimHost, failure: StartFailure): void {
    if (failure.kind === 'left') {
      this.timeline.trace.act(this.timeline.nowMs, `${host.name} has left`)
      this.leaving.delete(host)
      this.hosts.splice(this.hosts.indexOf(host), 1)
      return
    }
    this.timeline.trace.act(this.timeline.nowMs, `${host.name} gave up (${failure.kind}): ${failure.message}`)
    if (this.onEnded !== undefined) return this.onEnded(host, failure)
    if (failure.kind === 'clone' || (failure.kind === 'superseded' && !hasEverLost(host)))
      return this.#violations.add('identity', `${host.name} gave way: ${failure.message}`)
    const mayBeRemoved = host === this.lossyHost || this.config.removesMinority
    if (failure.kind === 'removed' && mayBeRemoved) return this.markRemoved(host)
    // A disk that is full now is no fault of the node.
    const counts = (this.#sound || !this.#founded) && !host.disk.full
    const starts = (this.#failedStarts.get(host.name) ?? 0) + (counts ? 1 : 0)
    this.#failedStarts.set(host.name, starts)
    const isFounder = !this.#founded && host === this.hosts[0]
    if (host.disk.isEmpty || isFounder || !this.#isGivenUp(failure, starts))
      this.startLater(host, OPERATOR_MS)
    else if (host === this.lossyHost || !this.#founded || this.config.unbudgeted) this.setAside(host)
    else
      this.#violations.add('crash', `${host.name} does not start on its own sound disk: ${failure.message}`)
  }

  #isGivenUp(failure: StartFailure, starts: number): boolean {
    return starts >= PATIENT_STARTS || failure.kind === 'superseded'
  }

  /** The operator puts the directory away and starts the node on an empty one. */
  setAside(host: SimHost): void {
    this.timeline.trace.act(this.timeline.nowMs, `the operator sets ${host.name}'s directory aside`)
    host.disk.wipe()
    host.recognised()
    host.lostSomethingAtMs = this.timeline.nowMs
    this.#failedStarts.delete(host.name)
    this.startLater(host, OPERATOR_MS)
  }
}

/**
 * True if the directory is as good as empty: a power cut may have lost its identity too. A node that starts there is a
 * new one.
 */
function hasNoIdentity(disk: SimDisk): boolean {
  const isKnown = disk.get('sidentity') !== undefined && disk.get('smembership') !== undefined
  return !isKnown && !disk.keys().some((key) => key.startsWith('d'))
}

function watchDisk(
  host: SimHost,
  book: RowBook,
  hints: HintCheck,
  joins: JoinCheck,
  world: World,
): DiskWatcher {
  const { gcCheck, rows } = world
  return {
    written: (changes, before) => {
      hints.written(host, changes, before)
      if (changes.some(({ key }) => MILESTONE_KEYS.test(key))) world.onMilestone(host)
      for (const { value } of changes) if (value !== undefined) world.removals.written(value)
      // One batch may drop a row and write the next one of the same key.
      const within = new Map<string, Uint8Array | undefined>()
      for (const [index, change] of changes.entries()) {
        const row = within.has(change.key) ? within.get(change.key) : before[index]
        within.set(change.key, change.value)
        rows.written(host.name, change.key, row, change.value)
        if (change.key === 'sidentity' && change.value) world.copies.identitySaved(host, change.value)
        if (change.key === 'smembership' && change.value) world.copyCheck.membershipSaved(host, change.value)
        const name = rowNameOf(change.key)
        if (name !== undefined && change.value && (isDocumentRow(change.key) || isShared(change.key)))
          joins.written(change.key, change.value)
        const isJudgedByReads = [isQuiet, isShared, isIndexed, isOfSites, isDocumentRow].some((is) =>
          is(change.key),
        )
        if (
          isJudgedByReads ||
          isExpiring(change.key) ||
          isAtomic(change.key) ||
          isOfTransactions(change.key)
        ) {
          if (name !== undefined && row !== undefined && change.value === undefined)
            gcCheck.droppedUnlisted(host, change.key, name.key, row)
          if (isJudgedByReads) continue
          if (isExpiring(change.key)) world.onExpiringRow(host, change.key, row, change.value)
          else if (isOfTransactions(change.key)) world.onTransactionRow(host, change.key, row, change.value)
          else world.onAtomicRow(host, change.key, row, change.value)
          continue
        }
        book.written(host.name, change.key, row, change.value)
        if (name === undefined) continue
        if (row === undefined && change.value !== undefined)
          gcCheck.appeared(host, change.key, name.key, change.value)
        else if (row !== undefined && change.value === undefined)
          gcCheck.dropped(host, change.key, name.key, row)
      }
    },
  }
}

function fabricSizes(config: Config): FabricSizes {
  const harsh = config.faults.has('harsh-network')
  return {
    linkProfile: {
      minMs: config.linkMs / 4,
      meanMs: config.linkMs,
      dropChance: harsh ? 0.03 : 0,
      repeatChance: harsh ? 0.05 : 0,
      overtakeChance: harsh ? 0.1 : 0,
    },
    patienceMs: 6_000,
    lingerChance: 0.7,
    dataWindowBytes: config.dataWindowBytes,
    congestedBytes: config.congestedBytes,
    controlWindowBytes: 4 * 1024 * 1024,
  }
}
