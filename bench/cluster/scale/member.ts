/**
 * One simulated member, with the real membership, failure detection, outbox and codecs. Storage is only a write delay,
 * and there are no requests.
 */

import { Services } from '../../../src/node/1-base/service.js'
import type { StorageGuard } from '../../../src/node/1-base/storage/index.js'
import { Outbox } from '../../../src/node/2-local/peers/outbox.js'
import { PeerMonitor, Peers } from '../../../src/node/2-local/peers/peers.js'
import type { Replica } from '../../../src/node/2-local/replica/replica.js'
import { MembershipService } from '../../../src/node/3-cluster/membership/membership-service.js'
import type { Hello } from '../../../src/ports/network.js'
import { Membership } from '../../../src/protocol/membership/membership.js'
import { type ClusterState, factsOf } from '../../../src/protocol/membership/state.js'
import { decodeBatch, type Message } from '../../../src/wire/messages.js'
import { announced, SPEAKS } from '../../../src/wire/versions.js'
import type { Prng } from '../../../test/generated/sim/prng.js'
import type { Timeline } from '../../../test/generated/sim/timeline.js'
import type { Mesh } from './mesh.js'

/** The tick interval of an idle node (src/node/7-assembly/running.ts). */
const TICK_MS = 250
const TURN_MS = 0.2
/** A write with a sync. */
const DISK_LEAST_MS = 1
const DISK_MEAN_MS = 1

const QUIET_LOG = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

export class Member {
  readonly id: string
  readonly membership: Membership
  readonly peers = new Peers()
  readonly counts = { suspicions: 0, probes: 0, pauses: 0 }
  /** The process is stalled, but its connections stay open. */
  frozen = false
  /** The gossip hops of the last saved change, including this member. 0 if it started here. */
  hops = 0
  readonly membershipService: MembershipService
  readonly #timeline: Timeline
  readonly #prng: Prng
  readonly #peerMonitor: PeerMonitor
  readonly #services: Services
  readonly #outbox: Outbox
  readonly #membersById: ReadonlyMap<string, Member>
  #hearing: Member | undefined
  #woken = false

  constructor(
    id: string,
    state: ClusterState,
    timeline: Timeline,
    mesh: Mesh,
    prng: Prng,
    membersById: ReadonlyMap<string, Member>,
  ) {
    this.id = id
    this.#timeline = timeline
    this.#prng = prng
    this.#membersById = membersById
    this.membership = new Membership(state, factsOf(state, id)!)
    const network = mesh.join(id, (from, _, frame) => this.#frame(from, frame))
    this.#outbox = new Outbox({
      network,
      scheduler: this.#scheduler(),
      unsent: () => {},
      isOpen: () => true,
      wake: () => {},
    })
    const { membership, peers, counts } = this
    const clock = { monotonicMs: () => timeline.nowMs, wallMs: () => 1 + Math.floor(timeline.nowMs) }
    const tell = (to: string, message: Message) => this.#tell(to, message)
    this.#peerMonitor = new PeerMonitor({
      ...{ clock, random: prng, log: QUIET_LOG, peers, counts },
      ...{ probe: tell, reply: tell, paused: () => {}, suspected: () => {} },
    })
    this.membershipService = new MembershipService({
      moveBlockers: () => [],
      shortageOf: () => undefined,
      ...{ clock, random: prng, log: QUIET_LOG, network, membership, peers, outbox: this.#outbox },
      ...{ scheduler: this.#scheduler(), guard: this.#guard(), replica: EMPTY, speaks: SPEAKS },
      ...{ seeds: [], seedsAfterMs: undefined, cores: undefined, coresChanged: () => {} },
      startupMembers: { isTooSmall: false },
      ...{ wake: () => this.#wake(), adopted: () => {}, confirmed: () => {}, overtaken: () => {} },
      accepting: () => {},
      isStarting: () => false,
      lacksMembership: () => false,
      fatal: ({ message }) => {
        throw new Error(`${id}: ${message}`)
      },
    })
    this.#services = new Services({ run: (_, slice) => slice() }, [this.#peerMonitor, this.membershipService])
  }

  /** Connected with all others, and known to them. */
  begin(hellos: readonly Hello[]): void {
    for (const hello of hellos)
      if (hello.nodeId !== this.id) this.peers.connected(hello, this.#timeline.nowMs)
    this.membershipService.begin(true)
    this.#timeline.after(this.#prng.between(0, TICK_MS), 'tick', () => this.#tick())
  }

  #tick(): void {
    if (!this.frozen) {
      const nowMs = this.#peerMonitor.enter(this.#timeline.nowMs)
      this.#services.tick(nowMs, 0)
    }
    this.#timeline.after(TICK_MS + this.#prng.exponential(0.3), 'tick', () => this.#tick())
  }

  #frame(from: string, frame: Uint8Array): void {
    if (this.frozen) return
    const nowMs = this.#peerMonitor.enter(this.#timeline.nowMs)
    this.peers.heard(from, nowMs)
    this.#hearing = this.#membersById.get(from)
    decodeBatch(frame, (message) => this.#take(from, message, nowMs))
    this.#hearing = undefined
  }

  #take(from: string, message: Message, nowMs: number): void {
    if (message.type === 'ping') this.#tell(from, { type: 'pong', id: message.id })
    else {
      const taker = this.#services.routeOf(message.type)
      taker?.handle(from, message)
      if (taker?.isAnswer) this.#peerMonitor.answered(from, nowMs)
    }
  }

  #tell(to: string, message: Message): void {
    this.#outbox.post(to, 'control', message)
    this.#wake()
  }

  #wake(): void {
    if (this.#woken) return
    this.#woken = true
    this.#timeline.after(this.#prng.between(0, TURN_MS), 'turn', () => {
      this.#woken = false
      if (!this.frozen) this.#outbox.flush()
    })
  }

  #scheduler() {
    return {
      afterTurn: (run: () => void) => this.#timeline.after(0, 'turn', run),
      after: (delayMs: number, run: () => void) => {
        const event = this.#timeline.after(delayMs, 'timer', run)
        return () => {
          event.run = undefined
        }
      },
    }
  }

  /** All that membership asks of storage: that a state is written before it is adopted. */
  #guard(): StorageGuard {
    const write = (_: unknown, done: () => void): void => {
      const hops = this.#hearing === undefined ? 0 : this.#hearing.hops + 1
      this.#timeline.after(DISK_LEAST_MS + this.#prng.exponential(DISK_MEAN_MS), 'disk', () => {
        this.hops = hops
        done()
      })
    }
    const guard = { write, sharedWithOthers: () => {}, lossRecorded: () => {}, boot: 1 }
    return guard as unknown as StorageGuard
  }
}

const EMPTY = { isEmpty: true } as unknown as Replica

export function helloOf(state: ClusterState, id: string): Hello {
  const { name, peerAddress, boot, incarnation, speaks } = factsOf(state, id)!
  const { clusterId } = state.birth
  return {
    nodeId: id,
    clusterId,
    name,
    peerAddress,
    boot,
    incarnation,
    build: '',
    ...announced(speaks ?? SPEAKS),
  }
}
