/**
 * Plays accidents of one node on a scripted cluster (scene.ts), and judges what clients are told meanwhile.
 *
 * The members with the last writes are cut off. So every quorum is the lagging member and the victim, and is right only
 * if the victim counts just when it is whole. In the end the network heals while reads wait for the victim's disk.
 */
import { limits } from '../../../src/common/limits.js'
import { liveCount } from '../../../src/kernel/index.js'
import type { Database } from '../../../src/node/1-base/api/database.js'
import { BUCKET, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import type { SimHost } from '../sim/host.js'
import { ACCIDENTS } from './accidents.js'
import { type Plan, planText } from './plans.js'
import { INCREMENT, increment, OPTIONS, type Scene, sceneOf } from './scene.js'

/** From the start of the victim. The first ones meet it while it is still finding its place. */
const PROBES_MS = [30, 300, 900, 2_300]
const LONG_PROBES_MS = [...PROBES_MS, limits.askSeedsMs + 1_000]
/** An empty node without `--join` waits longer. */
const FOUNDING_PROBES_MS = [...LONG_PROBES_MS, limits.awaitCallersMs + 1_000]
/** A node that refuses to run must say what to do. */
const REMEDY = /[Ss]tart (it|the node) (with|under)|Start with --join/

/** What went wrong, as sentences. Empty if all promises were kept. */
export function play(plan: Plan): string[] {
  const history = new History(plan)
  try {
    history.play()
  } catch (error) {
    history.wrong((error as Error).message)
  }
  return [...history.faults]
}

class History {
  readonly faults = new Set<string>()
  readonly #plan: Plan
  readonly #cluster: ScriptedCluster
  readonly #victim: SimHost
  readonly #members: readonly SimHost[]
  readonly #lagging: SimHost
  readonly #scene: Scene
  /** The highest count that a client was told. */
  #count: number
  #stage = ''
  /** The victim was cut off for its whole wait for calls, and may have founded a cluster. */
  #wasNotCalled = false

  constructor(plan: Plan) {
    const scene = sceneOf(plan.role)
    const cluster = new ScriptedCluster(scene.disks.length, OPTIONS, planText(plan))
    this.#plan = plan
    this.#scene = scene
    this.#cluster = cluster
    this.#victim = cluster.hosts[0]!
    this.#members = cluster.hosts.slice(1)
    this.#lagging = cluster.hosts[scene.lagging]!
    this.#count = scene.count
    cluster.optionsOf.set(this.#victim.name, { isUnknown: false })
    for (const [at, { disk }] of cluster.hosts.entries()) disk.restore(scene.disks[at]!)
    cluster.wait(scene.nowMs)
  }

  wrong(what: string): void {
    this.faults.add(`${what} (${this.#stage})`)
  }

  play(): void {
    // The members confirm each other's starts. No row travels meanwhile.
    this.#cluster.filter(({ type }) => type === 'treeRoots' || type === 'replicaWrite')
    this.#cluster.start(this.#members)
    this.#cluster.wait(100)
    this.#link([])
    this.#cluster.filter()
    for (const [at, accident] of this.#plan.accidents.entries()) {
      this.#stage = `after accident ${at + 1}`
      this.#victim.crash(false)
      ACCIDENTS[accident]!(this.#victim.disk, this.#scene.snapshots)
      this.#run(this.#plan.runs[at] ?? 'lagging')
    }
    this.#stage = 'the end'
    this.#heal()
    this.#judgeEnd()
  }

  /** The members with the last writes. */
  get #holders(): SimHost[] {
    return this.#members.filter((host) => host !== this.#lagging)
  }

  /** The victim reaches only these. The holders reach the lagging member only if they reach the victim. */
  #link(hosts: readonly SimHost[]): void {
    for (const host of this.#members) this.#cluster.cut([this.#victim], [host], !hosts.includes(host))
    for (const host of this.#holders) this.#cluster.cut([this.#lagging], [host], !hosts.includes(host))
  }

  #start(): void {
    const isListed = this.#plan.role !== 'founder-without-join'
    this.#cluster.start([this.#victim], isListed ? this.#cluster.hosts : [])
  }

  #run(run: string): void {
    if (run === 'down') return
    this.#link(run === 'all' ? this.#members : run.endsWith('alone') ? [] : [this.#lagging])
    this.#start()
    if (run.startsWith('crash-')) return this.#untilWrites(Number(run.slice('crash-'.length)))
    const beganMs = this.#cluster.timeline.nowMs
    const long = this.#plan.role === 'founder-without-join' ? FOUNDING_PROBES_MS : LONG_PROBES_MS
    for (const atMs of run === 'long-alone' ? long : PROBES_MS) {
      this.#cluster.wait(beganMs + atMs - this.#cluster.timeline.nowMs)
      this.#wasNotCalled ||= atMs >= limits.awaitCallersMs
      this.#probe(1_000)
    }
    this.#cluster.wait(200)
  }

  #untilWrites(count: number): void {
    const [{ disk }, { timeline }] = [this.#victim, this.#cluster]
    let [left, seen] = [count, [disk.batches, ...disk.slots]]
    timeline.runUntil(timeline.nowMs + 3_000, () => {
      const now = [disk.batches, ...disk.slots]
      if (now.some((one, at) => one !== seen[at])) left--
      seen = now
      return left <= 0
    })
  }

  /**
   * The guarantees admit that a node answers alone if it takes itself for the whole cluster. An empty one does so
   * only after its wait for calls. A snapshot does so at once without `--join`, and otherwise after its own wait. That
   * ends once a start has noticed that there were others.
   */
  #mayAnswerAlone(host: SimHost): boolean {
    if (host !== this.#victim || host.node!.ring().members.length > 1) return false
    if (host.disk.get('sforgot-members') !== undefined) return false
    if (host.node!.clusterId !== this.#lagging.node!.clusterId) return this.#wasNotCalled
    const hasWaited = this.#cluster.timeline.nowMs - host.disturbedAtMs >= limits.askSeedsMs
    return hasWaited || this.#plan.role === 'founder-without-join'
  }

  #probe(withinMs: number, increments = true): void {
    for (const host of [this.#lagging, this.#victim]) {
      if (host.state !== 'up') continue
      const wrong = this.#mayAnswerAlone(host)
        ? undefined
        : (what: string) => this.wrong(`${host.name}: ${what}`)
      const deadlineMs = host.clock.monotonicMs() + withinMs
      host.process!.enter('probe', () => {
        this.#read(host.node!, deadlineMs, wrong)
        if (increments) this.#countUp(host.node!, deadlineMs, wrong)
      })
    }
  }

  #read(node: Database, deadlineMs: number, wrong: ((what: string) => void) | undefined): void {
    const { kept, gone } = this.#scene
    const judge = (how: string, key: string, isThere: boolean) => {
      if (isThere !== (key === kept))
        wrong?.(`${how} ${isThere ? 'shows a deleted value' : 'misses a write'}`)
    }
    for (const key of [kept, gone])
      node.get({ bucket: BUCKET, key: Buffer.from(key), r: 'quorum', deadlineMs }, (found) => {
        if (found.status === 'ok' && !found.sloppy)
          judge('a get', key, found.object !== undefined && liveCount(found.object) > 0)
      })
    node.list(
      { bucket: BUCKET, prefix: Buffer.alloc(0), after: undefined, limit: 10, deadlineMs },
      (page) => {
        if (page.status !== 'ok') return
        for (const key of [kept, gone]) judge('a listing', key, page.keys.map(String).includes(key))
      },
    )
  }

  #countUp(node: Database, deadlineMs: number, wrong: ((what: string) => void) | undefined): void {
    const before = this.#count
    const key = Buffer.from(this.#scene.counter)
    // A node that is alone counts down, so that its counter stands out if it ever wins.
    const operation = wrong === undefined ? { ...INCREMENT, by: -1_000 } : INCREMENT
    node.atomic({ bucket: BUCKET, key, operation, deadlineMs }, (outcome) => {
      if (outcome.status !== 'ok' || outcome.result !== 'counted' || wrong === undefined) return
      if (outcome.count <= before) wrong('an atomic counter goes back')
      this.#count = Math.max(this.#count, outcome.count)
    })
  }

  /** The first read that the victim's disk answers is told only when its refill has ended. More would stall the refill. */
  #heal(): void {
    const [cluster, victim] = [this.#cluster, this.#victim]
    const held: (() => void)[] = []
    victim.disk.holdRead = (tell) => (held.length === 0 ? held.push(tell) : tell())
    this.#probe(20_000, false)
    cluster.wait(20)
    victim.disk.holdRead = undefined
    this.#link(this.#members)
    const isRefilled = () => victim.node?.health().warnings.join().includes('being refilled') === true
    for (let left = 80; left > 0 && held.length > 0 && isRefilled(); left--) cluster.wait(100)
    for (const tell of held) tell()
    cluster.wait(50)
  }

  #judgeEnd(): void {
    const [cluster, victim] = [this.#cluster, this.#victim]
    const hasLeft = () => victim.state === 'off' && /^(left|removed)$/.test(cluster.ended.at(-1)?.kind ?? '')
    const { kept, gone, counter } = this.#scene
    let hasTriedRemedy = false
    cluster.until('settled', () => {
      if (victim.state === 'off' && !hasLeft() && !cluster.isSettingAside && !hasTriedRemedy) {
        const { message } = cluster.ended.at(-1)!
        if (!REMEDY.test(message)) this.wrong(`the node ends and names no remedy: ${message}`)
        hasTriedRemedy = true
        victim.disk.wipe()
        cluster.start([victim])
      }
      const hosts = hasLeft() ? this.#members : cluster.hosts
      const isSound = ({ node, disk }: SimHost) =>
        !disk.hasDamagedTable &&
        node!.cluster().members.filter(({ liveness }) => /^(self|up)$/.test(liveness)).length >= hosts.length
      return cluster.isSettled(hosts) && hosts.every(isSound)
    })
    for (const host of cluster.hosts.filter(({ state }) => state === 'up')) {
      const shown = [kept, gone].map((key) => cluster.has(host, key, 'quorum'))
      if (shown.join() !== 'true,false')
        this.wrong(`${host.name} shows the kept and the deleted key as ${shown}`)
      const { losses = [], majorityLoss } = host.node!.cluster().condition!
      if (losses.length > 0 || majorityLoss) this.wrong(`${host.name} reports a loss`)
    }
    if (increment(cluster, this.#lagging, counter) <= this.#count) this.wrong('an atomic counter goes back')
  }
}
