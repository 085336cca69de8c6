/**
 * Forwards a request to an owner of its key. It picks the order in which owners are tried. forward-handler.ts is the
 * other end.
 */

import type { Clock } from '../../ports/clock.js'
import type { Random } from '../../ports/random.js'
import {
  type ForwardAnswer,
  type ForwardBody,
  type ForwardedWrite,
  ForwardMachine,
  forwardedChoice,
  isOrdered,
} from '../../protocol/coordinator/forward.js'
import { withinZone } from '../../protocol/coordinator/quorum.js'
import type { CoordinatedWrite } from '../../protocol/coordinator/write-plan.js'
import type { Placement } from '../../protocol/effects.js'
import { unless } from '../../protocol/liveness/member-health.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { encodeBlindTimes } from '../../wire/forwarding.js'
import type { ForwardAtomicDone, ForwardWriteDone } from '../../wire/messages.js'
import { WIRE_NEEDED } from '../../wire/versions.js'
import type { Counts } from '../1-base/metrics.js'
import type { Conversations } from '../2-local/peers/conversations.js'
import type { Peers } from '../2-local/peers/peers.js'
import type { VersionNegotiation } from '../2-local/peers/version-negotiation.js'
import type { CoordinatedRead, ReadDone, WriteDone } from './coordinated.js'

export interface ForwarderDeps {
  readonly clock: Clock
  readonly random: Random
  readonly membership: Membership
  readonly peers: Peers
  readonly conversations: Conversations
  readonly counts: Pick<Counts, 'coordinatedAsFallback'>
  /** Services that are created later. */
  readonly node: {
    readonly membershipService: { readonly versions: Pick<VersionNegotiation, 'wireWith'> }
  }
}

/** Runs if no owner begins the request. Without one, the request fails. */
type Fallback = (() => void) | undefined

/** An owner that has refused a forwarded write, or let an exact update time out, is avoided at least this long. */
const REFUSED_MS = 1_000
const OPERATION_BYTES = 8
/** Prefix of the operation ids that this node generates. No client's id starts with it, so the two cannot be confused. */
const UNNAMED = Uint8Array.of(0)

export class Forwarder {
  readonly #deps: ForwarderDeps

  constructor(deps: ForwarderDeps) {
    this.#deps = deps
  }

  read(read: CoordinatedRead, placement: Placement, done: ReadDone, fallback: Fallback): void {
    const { rowKey, sloppy, deadlineMs } = read
    const r = forwardedChoice(read.r)
    const body = { type: 'forwardRead', r, strict: !sloppy, rowKey } as const
    this.#forward(body, withinZone(placement, read.zone), { deadlineMs }, done, fallback)
  }

  write(write: CoordinatedWrite, placement: Placement, done: WriteDone, fallback: Fallback): void {
    this.#forward(forwardBody(write), withinZone(placement, write.zone), write, done, fallback)
  }

  /**
   * For an ordered write at an owner. It runs here only if no owner that comes before this one begins it. Links break and
   * come back one by one, so an earlier owner that is out of reach from here may be ordering the writes of others. A
   * later owner then relays the write to it.
   */
  toEarlierOwner(write: CoordinatedWrite, placement: Placement, done: WriteDone, runHere: () => void): void {
    const { membership, peers } = this.#deps
    const { owners } = withinZone(placement, write.zone)
    const orderers = this.#orderers(owners, write.isExact)
    const place = orderers.indexOf(membership.self)
    const isOther = (owner: string) => owner !== membership.self && owner !== write.sender
    const earlier = (place < 0 ? orderers : orderers.slice(0, place)).filter(isOther)
    if (earlier.length > 0) return this.#forwardOrdered(write, earlier, done, runHere)
    const isLost = (owner: string) => !peers.isUp(owner) && peers.absenceOf(owner) !== 'stopped'
    const canRelay = (owner: string) => isOther(owner) && !peers.health.isSick(owner)
    const relays = this.#preferredTo(membership.self, owners).some(isLost) ? orderers.filter(canRelay) : []
    if (relays.length === 0) runHere()
    else this.#forwardOrdered(write, relays, done, runHere, true)
  }

  /** Passes an ordered write on to an owner that is preferred to its sender. Without one it is refused, and not begun. */
  relay(write: CoordinatedWrite, placement: Placement, done: WriteDone): void {
    const { owners } = withinZone(placement, write.zone)
    const orderers = this.#orderers(owners, write.isExact)
    const earlier = this.#preferredTo(write.sender!, owners).filter((owner) => orderers.includes(owner))
    this.#forwardOrdered(write, earlier, done, undefined)
  }

  /** The owners that would order writes rather than `owner`: the earlier ones, and if it is failing, those that are not. */
  #preferredTo(owner: string, owners: readonly string[]): readonly string[] {
    const isFailing = (one: string) => this.#deps.peers.health.of(one).saysFailing
    const place = owners.indexOf(owner)
    return owners.filter((one, at) => at < place || (isFailing(owner) && !isFailing(one)))
  }

  #forwardOrdered(
    write: CoordinatedWrite,
    owners: readonly string[],
    done: WriteDone,
    fallback: Fallback,
    isRelayed = false,
  ): void {
    const body = { ...forwardBody(this.withOperationId(write)), isRelayed }
    this.#forward(body, { owners }, write, done, fallback)
  }

  /**
   * True if this node has told the others to pass it over, and a forwarded ordered write has another owner to go to.
   * An exact update goes back to the owner that has sent it as soon as this node's disk is late.
   */
  isPassedOver({ zone, isExact, sender }: CoordinatedWrite, placement: Placement): boolean {
    const { peers, membership } = this.#deps
    if (isExact && peers.health.isLateAlone(membership.self) && placement.owners.includes(sender!))
      return true
    if (!peers.health.of(membership.self).saysFailing) return false
    const orderers = this.#orderers(withinZone(placement, zone).owners)
    return orderers.length > 0 && !orderers.includes(membership.self)
  }

  /** Notes an owner that refused a forwarded write, so that others are tried first. Unasked, it says that it stops. */
  writeDone(from: string, { id, outcome }: ForwardWriteDone | ForwardAtomicDone): void {
    if (outcome.status !== 'error' || outcome.code !== 'NOT_READY' || outcome.begun) return
    const { peers, clock } = this.#deps
    if (id === 0) peers.noteStopping(from)
    else peers.health.doubt(from, clock.monotonicMs(), REFUSED_MS)
  }

  /**
   * Gives a write an operation id before it is forwarded, unless it has one. A duplicated frame is then still one
   * write. A change gets none, since it would take the place of a client's name in the document.
   */
  withOperationId(write: CoordinatedWrite): CoordinatedWrite {
    if (write.operation.length > 0 || write.kind === 'change') return write
    const operation = Buffer.concat([UNNAMED, this.#deps.random.bytes(OPERATION_BYTES)])
    return { ...write, operation, operationIsClients: true }
  }

  /** In the order of the preference list. An owner that stops could close its connection on a write, and leave it in doubt. */
  #orderers(owners: readonly string[], isExact = false): readonly string[] {
    const { peers, membership } = this.#deps
    const isThere = (owner: string) =>
      !peers.isStopping(owner) && (owner === membership.self || peers.isUp(owner))
    const orderers = peers.health.orderers(owners.filter(isThere))
    // An exact update does not need all nodes to agree on its coordinator.
    const isLate = (owner: string) =>
      owner !== membership.self &&
      (peers.health.isSick(owner) || peers.health.isLateAlone(owner) || peers.isSilent(owner))
    return isExact ? unless(isLate, orderers) : orderers
  }

  #forward<Body extends ForwardBody>(
    body: Body,
    placement: Pick<Placement, 'owners'>,
    { preferred = '', deadlineMs, isExact, pauseMark }: Partial<CoordinatedWrite> & { deadlineMs: number },
    done: (outcome: ForwardAnswer<Body>) => void,
    fallback: Fallback,
  ): void {
    const { conversations, peers, clock, random } = this.#deps
    const nowMs = clock.monotonicMs()
    const id = conversations.nextId()
    const up = placement.owners.filter((owner) => peers.isUp(owner))
    const willing = unless((owner) => peers.isStopping(owner), up)
    // A write cannot be hedged, so it rather goes far than to an owner that may have just frozen.
    const isAwaited = (owner: string) => body.type === 'forwardWrite' && peers.health.of(owner).isAwaited
    const near = peers.near(unless(isAwaited, unless(peers.health.isSick, willing)))
    // The changes of a document still meet at one owner if the preferred one is passed over.
    const turn = body.type === 'forwardWrite' && body.kind === 'change' ? 0 : random.below(near.length || 1)
    const first = near.includes(preferred) ? preferred : near[turn]
    const order = first === undefined ? [] : [...new Set([first, ...near, ...willing, ...up])]
    const chosen = isOrdered(body) ? this.#orderers(up, isExact) : order
    // Without a fallback, failing owners are the only chance.
    const owners = chosen.length > 0 || fallback ? chosen : up.filter((owner) => !peers.isStopping(owner))
    const targets = owners.map((owner) => ({
      id: owner,
      fresh: peers.isFresh(owner, nowMs),
      lateAfterMs: peers.lateAfterMs(owner),
    }))
    // The links decide: they know of a downgrade before the version in use falls.
    const { versions } = this.#deps.node.membershipService
    const isOld = (owner: string) => versions.wireWith(owner) < WIRE_NEEDED.updateNames
    const sent = body.type === 'forwardWrite' && owners.some(isOld) ? { ...body, isWire20: true } : body
    const machine = new ForwardMachine(id, sent, targets, placement.owners.length, deadlineMs, pauseMark)
    conversations.begin(machine, nowMs, (outcome) => {
      const code = outcome.status === 'error' && isOrdered(body) ? outcome.code : ''
      if (/^(TIMEOUT|QUORUM_UNMET|STORAGE_FULL)$/.test(code))
        for (const owner of machine.awaited)
          peers.health.failed(owner, clock.monotonicMs(), code === 'TIMEOUT' ? deadlineMs - nowMs : undefined)
      // The client's retry must not wait for the same owner.
      if (isExact && code === 'TIMEOUT')
        for (const owner of machine.awaited) peers.health.doubt(owner, clock.monotonicMs(), REFUSED_MS)
      if (outcome.status !== 'unreached') done(outcome)
      else if (fallback === undefined) done(outcome.failure)
      else {
        const { ring, self } = this.#deps.membership
        // An owner that takes over an ordered write is no fallback.
        if (!isOrdered(body) || !ring.ownersOf(body.rowKey).includes(self))
          this.#deps.counts.coordinatedAsFallback++
        fallback()
      }
    })
  }
}

function forwardBody(write: CoordinatedWrite): ForwardedWrite {
  const { rowKey, kind, wallMs, expiryMs = 0, operation, attributes, value, context, returnObject } = write
  const blind = context === undefined
  return {
    type: 'forwardWrite',
    kind,
    wallMs,
    expiryMs,
    operation,
    content: write.content,
    attributes,
    value,
    rowKey,
    w: forwardedChoice(write.w),
    blind,
    isOrdered: write.isOrdered,
    isExact: write.isExact,
    mustExist: write.mustExist,
    keepsExpiry: write.keepsExpiry,
    isRepeat: write.ifUnchanged && write.isRepeat,
    ageMs: write.ifUnchanged ? write.ageMs : undefined,
    returnObject,
    strict: !write.sloppy,
    context: context ?? encodeBlindTimes(write),
  }
}
