/** Has hosts join and leave while clients work, also with disks that are too small for it, and takes leaves back. */

import type { ErrorCode } from '../../../../src/common/errors.js'
import type { ChangeRequest, ClusterChangeRequest } from '../../../../src/node/1-base/api/administration.js'
import type { MemberView } from '../../../../src/node/1-base/api/cluster-view.js'
import type { Violations } from '../check/violation.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import { FLOOR_BYTES } from '../node-maker.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import { ScenarioScheduler } from './scheduler.js'

/** The delay before a refused or unanswered request is retried. */
const AGAIN_MS = 400
const PATIENCE_MS = 4_000
/** How long the disks stay small: time for a move to stall, and for a new node to help. */
const SMALL_MS = 8_000

/** A change to ask for; `ask` says until when. */
type Wanted<Request = ChangeRequest | ClusterChangeRequest> = Request extends unknown
  ? Omit<Request, 'deadlineMs'>
  : never

/** Asks a node to record a change. `done` once: whether it did, or the code of its refusal; false as well where no answer comes. */
export function ask(
  world: World,
  host: SimHost,
  change: Wanted,
  done: (isRecorded: boolean, code?: ErrorCode, warning?: string) => void,
): void {
  const { timeline } = world
  const of = 'member' in change ? ` of ${change.member}` : ''
  let isOver = false
  const end: typeof done = (...outcome) => {
    if (isOver) return
    isOver = true
    world.changesAsked--
    done(...outcome)
  }
  world.changesAsked++
  host.process?.enter(change.kind, () => {
    // The scenarios remove only hosts that are gone for good, also while other owners are out of reach.
    const request = { ...change, loseData: true, deadlineMs: host.clock.monotonicMs() + PATIENCE_MS }
    host.node?.change(request, (outcome) => {
      const isRecorded = outcome.status === 'ok'
      const said = isRecorded ? 'recorded' : (outcome.message ?? outcome.code)
      timeline.trace.act(timeline.nowMs, `${change.kind}${of}, asked of ${host.name}: ${said}`)
      if (isRecorded) end(true, undefined, outcome.warning)
      else end(false, outcome.code)
    })
  })
  timeline.after(PATIENCE_MS, 'operator', () => end(false))
}

/**
 * Follows the advice of `rotunda doctor` for two members with one name: removes the one that is down. A host that
 * changed address does not do that itself. The other one may have left meanwhile.
 */
export function removeNamesakes(world: World): void {
  const asked = world.up()[0]
  const all = asked?.node?.cluster().members ?? []
  const isThere = ({ liveness }: MemberView) => liveness === 'self' || liveness === 'up'
  const members = all.filter(({ status }) => status !== 'removed')
  const taken = new Set(
    [...members.filter(isThere), ...all.filter(({ hasLeft }) => hasLeft)].map(({ name }) => name),
  )
  for (const member of members)
    if (!isThere(member) && taken.has(member.name))
      ask(world, asked!, { kind: 'remove', member: member.id, force: true }, () => {})
}

/** A member, and no further process of one. */
export function isHostPresent({ name, status }: MemberView): boolean {
  return status === 'member' && !name.includes('/')
}

export class JoinLeaveScenario {
  readonly #world: World
  readonly #prng: Prng
  readonly #counters: Counters
  readonly #violations: Violations
  /** Hosts for which a node may have recorded a leave without saying so. A cancel that missed it does not undo it. */
  readonly #inDoubt = new Set<SimHost>()
  /** Hosts that were told to leave, whether or not that was recorded. */
  readonly #asked = new Set<SimHost>()
  readonly #scheduler: ScenarioScheduler

  constructor(world: World, prng: Prng, counters: Counters, violations: Violations) {
    this.#violations = violations
    this.#world = world
    this.#prng = prng
    this.#counters = counters
    this.#scheduler = new ScenarioScheduler(world.timeline, 'operator')
  }

  start(): void {
    const { changes, smallDisks, cancels } = this.#world.config
    // A leave is refused while partitions move, so one that is to be cancelled comes before most other changes.
    const shareOf = (number: number) => (cancels && number === 0 ? 0.2 : 1)
    for (let number = 0; number < changes; number += 1)
      this.#scheduler.later(shareOf(number) * this.#world.sometime(this.#prng), () =>
        smallDisks && number === 0 ? this.#limitDisks() : this.#act(),
      )
  }

  stop(): void {
    this.#scheduler.stop()
  }

  /** Some disks are full at once, some have room for clients alone, and some fill up later. */
  #limitDisks(): void {
    const world = this.#world
    const hosts = world.hosts.filter((_, at) => at === 0 || this.#prng.chance(0.7))
    for (const { disk, name } of hosts) {
      disk.sizeBytes = FLOOR_BYTES + Math.round(disk.usedBytes * this.#prng.pick([0.95, 1.02, 1.1, 1.5]))
      this.#scheduler.tell(`the disk of ${name} holds ${disk.sizeBytes} bytes`)
    }
    this.#counters.count('disks limited')
    // Nodes measure their disks once a second.
    this.#scheduler.later(this.#prng.whole(1_000, 1_500), () => this.#act())
    this.#helpStalledMove()
    this.#scheduler.later(SMALL_MS, () => {
      this.#scheduler.tell('the disks are enlarged')
      for (const { disk } of hosts) disk.sizeBytes = Number.POSITIVE_INFINITY
    })
  }

  #helpStalledMove(): void {
    const world = this.#world
    const isStalled = world.up().some(({ node }) => node?.cluster().stalls.some(({ job }) => job === 'move'))
    if (!isStalled) return this.#scheduler.later(AGAIN_MS, () => this.#helpStalledMove())
    const newcomer = world.reserve.at(0)
    if (newcomer === undefined) return
    this.#counters.count('joins during a stall')
    this.join(newcomer)
  }

  /** The hosts that may be asked to leave. */
  staying(): SimHost[] {
    const world = this.#world
    const isStaying = (host: SimHost) =>
      world.isMainProcess(host) &&
      !world.cores.has(host) &&
      !world.leaving.has(host) &&
      !this.#asked.has(host) &&
      !world.deadHosts.isBeingRemoved(host)
    return world.hosts.filter(isStaying)
  }

  #act(): void {
    const world = this.#world
    const staying = this.staying()
    const newcomer = world.reserve.at(0)
    const mayLeave = staying.length > world.n
    const joins = world.config.cancels && this.#asked.size === 0 ? 0 : world.config.smallDisks ? 0.2 : 0.5
    if (newcomer !== undefined && (!mayLeave || this.#prng.chance(joins))) this.join(newcomer)
    else if (mayLeave) this.leave(this.#prng.pick(staying))
  }

  join(host: SimHost): void {
    this.#counters.count('change join')
    this.#scheduler.tell(`${host.name} is to join`)
    this.#world.enlist(host)
    this.#world.start(host)
  }

  /** Asked of any node, until one has recorded it. */
  leave(host: SimHost): void {
    const world = this.#world
    this.#asked.add(host)
    if (this.#scheduler.isOver || world.leaving.has(host) || !world.hosts.includes(host)) return
    if (world.deadHosts.isBeingRemoved(host)) return
    const asked = this.#prng.pick(world.hosts)
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.leave(host))
    if (asked.node === undefined || asked.state !== 'up' || asked.isStopped) return again()
    // A joining node may not be a member yet, the asked node may not know of a removal, and enough must remain for N.
    const removed = world.deadHosts.liveRemoved.map(({ name }) => name)
    const members = asked.node.cluster().members.filter(isHostPresent)
    if (members.filter(({ name }) => !removed.includes(name)).length <= world.n) return again()
    this.#scheduler.tell(`${host.name} is to leave, says ${asked.name}`)
    ask(
      world,
      asked,
      { kind: 'leave', member: host.name, force: world.config.smallDisks },
      (isRecorded, code) => {
        if (!isRecorded && (code === undefined || code === 'TIMEOUT')) this.#inDoubt.add(host)
        // NOT_FOUND means that it has left already.
        if (!isRecorded && code !== 'NOT_FOUND') return again()
        this.#counters.count('change leave')
        world.leaving.add(host)
        if (world.config.cancels)
          this.#scheduler.later(
            this.#prng.whole(
              0,
              this.#prng.pick(world.config.smallDisks ? [300, 1_500, SMALL_MS] : [300, 1_000, 2_500]),
            ),
            () => this.cancel(host, this.#prng.chance(0.5) ? asked : undefined),
          )
      },
    )
  }

  /** The host still counts as leaving, because it may have left before it hears of the cancel. */
  cancel(host: SimHost, asked = this.#prng.pick(this.#world.hosts)): void {
    const again = (): void => this.#scheduler.later(AGAIN_MS, () => this.cancel(host))
    if (asked.node === undefined || asked.state !== 'up' || asked.isStopped) return again()
    this.#scheduler.tell(`${host.name} is to stay, says ${asked.name}`)
    ask(this.#world, asked, { kind: 'leave', member: host.name, cancel: true }, (isRecorded, code) => {
      if (isRecorded) this.#cancelled(host, asked)
      else if (code === 'BAD_PARAM' || code === 'NOT_FOUND') this.#counters.count('cancels refused')
      else again()
    })
  }

  #cancelled(host: SimHost, asked: SimHost): void {
    this.#counters.count('leaves cancelled')
    const named = asked.node!.cluster().members.filter(({ name }) => name === host.name)
    if (named.every(({ status }) => status === 'leaving') && !this.#inDoubt.has(host))
      this.#violations.add(
        'claims',
        `${asked.name} has cancelled the leave of ${host.name}, which is still leaving`,
      )
  }
}
