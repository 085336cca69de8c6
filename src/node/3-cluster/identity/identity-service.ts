/**
 * Runs the identity rules (protocol/identity/identity.ts) on a node. It supplies their part of a handshake, looks for
 * removed members that still serve, and words the conflicts for the operator.
 */

import { hostName, isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import { primaryAddress } from '../../../common/network/core-address.js'
import type { ClusterSummary, Hello } from '../../../common/network/hello.js'
import type { RefusedNode } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { NamedPeer, Network } from '../../../ports/network.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { HandshakeAction, IdentityFacts } from '../../../protocol/identity/handshake-cases.js'
import { type IdentityEffect, IdentityGuard } from '../../../protocol/identity/identity.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import {
  factsOf,
  isSoleMember,
  type MemberFacts,
  presentMembers,
  removedBy,
} from '../../../protocol/membership/state.js'
import { speaksOf } from '../../../protocol/membership/versions.js'
import type { StartFailure } from '../../1-base/options.js'
import { encodeIdentity, RECORDS } from '../../1-base/records.js'
import type { Service } from '../../1-base/service.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { Started } from '../../2-local/startup.js'

/** Removed members are probed this often at first, and while a split lasts. Later, once a minute. */
const PROBE_MS = 5_000
const SLOW_PROBE_MS = 60_000
const SLOW_AFTER_MS = 3_600_000

/** A split is reported this long after the last contact with the other side. */
const SPLIT_MS = 30_000

/** A node that has lost its disk is a stranger for a moment, until it finds its way back. */
const STRANGER_MS = 10_000

/** Limits the names in a summary, which must fit a handshake. */
const SUMMARY_NAMES_BYTES = 160

interface IdentityServiceDeps {
  readonly clock: Clock
  readonly log: Log
  readonly network: Network
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly trees: Trees
  readonly started: Pick<Started, 'starts' | 'forgotOthers'>
  challenge(peer: string, number: number): void
  /** Takes this boot count. A clone may have acknowledged writes as this member, so the replica is refilled. */
  reclaim(boot: number): void
  fatal(failure: StartFailure): void
}

interface Conflict extends RefusedNode {
  readonly untilMs: number
}

export class IdentityService implements Service {
  readonly #deps: IdentityServiceDeps
  readonly #guard: IdentityGuard
  /** By node id, the latest last. */
  readonly #conflicts = new Map<string, Conflict>()
  /** When each stranger was first and last met, the latest last. */
  readonly #strangers = new Map<string, { readonly firstMs: number; readonly lastMs: number }>()
  #removed: readonly NamedPeer[] = []
  #removalSeenMs = 0
  #probedMs = Number.NEGATIVE_INFINITY

  constructor(deps: IdentityServiceDeps) {
    this.#deps = deps
    const { membership, peers, started, clock } = deps
    this.#guard = new IdentityGuard(
      membership,
      peers,
      started.starts,
      limits.hearMembersMs,
      clock.monotonicMs(),
    )
    this.#findRemoved()
  }

  /** Clones that were refused lately, and nodes of a second cluster. */
  get conflicts(): readonly RefusedNode[] {
    const nowMs = this.#deps.clock.monotonicMs()
    return [...this.#conflicts.values()]
      .filter(({ untilMs }) => nowMs < untilMs)
      .map(({ untilMs: _, ...conflict }) => conflict)
  }

  get isSplit(): boolean {
    return this.#conflicts.size > 0 && this.conflicts.some(({ why }) => why === 'split')
  }

  /** True if this node is established, and has heard a majority of the members after this time. */
  hasMajority(heardAfterMs?: number): boolean {
    return this.#guard.isEstablished && this.#guard.hasMajority(heardAfterMs)
  }

  /** Why this node must not serve clients now, if a member objects to it. */
  get doubt(): string | undefined {
    const { doubt } = this.#guard
    if (doubt === undefined) return undefined
    const { name } = doubt.hello
    if (doubt.claim === 'removed') return `${name} says that this node was removed`
    if (doubt.claim === 'later') return `${name} knows a later start of this node`
    return `${name} is still connected to another process of this member`
  }

  /** This node's part of a handshake with `peerId`. */
  introduce(peerId: string, theirs: Hello | undefined): Partial<Hello> {
    const view = this.#guard.viewOf(peerId, theirs)
    const isContested = this.isSplit || view.claim !== 'none' || view.isApart
    return {
      session: this.#deps.membership.own.session,
      view,
      ...(this.#guard.isEstablished && { isEstablished: true }),
      ...(isContested && { summary: this.#summary() }),
    }
  }

  establish(): void {
    this.#guard.establish(this.#deps.clock.monotonicMs())
  }

  factsAbout(hello: Hello, isDialled: boolean): IdentityFacts {
    return this.#guard.factsAbout(hello, isDialled, this.#deps.clock.monotonicMs())
  }

  perform(action: HandshakeAction, hello: Hello): void {
    this.#run((nowMs, out) => this.#guard.perform(action, hello, nowMs, out))
  }

  /**
   * A dial to a member's address or a listed one, by this node or the other, has reached an unexpected node. That belongs
   * to a second cluster if it has another cluster id, or stays unknown here.
   */
  metStranger(hello: Hello): void {
    const { nodeId, clusterId, name, peerAddress } = hello
    const { latest } = this.#deps.membership
    const hasOwnId = clusterId !== latest.birth.clusterId
    if (clusterId === '' || (!hasOwnId && factsOf(latest, nodeId) !== undefined)) return
    const nowMs = this.#deps.clock.monotonicMs()
    const met = this.#strangers.get(nodeId)
    const firstMs = met !== undefined && nowMs - met.lastMs < SPLIT_MS ? met.firstMs : nowMs
    this.#strangers.delete(nodeId)
    this.#strangers.set(nodeId, { firstMs, lastMs: nowMs })
    if (this.#strangers.size > limits.members) this.#strangers.delete(this.#strangers.keys().next().value!)
    if (nowMs - firstMs < STRANGER_MS) return
    const what = hasOwnId
      ? "share a secret, and one has the other's addresses"
      : "have one id, and do not know each other's members"
    const text = `Two clusters ${what}. This one has ${summaryText(this.#summary())}. The other, at ${peerAddress}, has ${name}`
    this.#report(hello, 'split', text)
  }

  overtaken(from: string, rival: MemberFacts): void {
    this.#run((nowMs, out) => this.#guard.overtaken(from, rival, nowMs, out))
  }

  dialFailed(peer: string): void {
    this.#guard.unreachable(peer)
  }

  peerUp(_: string, hello: Hello): void {
    this.#guard.linked(hello)
  }

  adopted(ringChanged: boolean): void {
    if (ringChanged) this.#findRemoved()
  }

  tick(nowMs: number): void {
    this.#run((_, out) => this.#guard.tick(nowMs, out))
    if (this.#removed.length === 0 || nowMs - this.#probedMs < this.#probeEveryMs(nowMs)) return
    this.#probedMs = nowMs
    for (const peer of this.#removed) this.#deps.network.probe(peer)
  }

  /** An objection waits only a moment for the answers of removed members. */
  #probeEveryMs(nowMs: number): number {
    if (this.isSplit) return PROBE_MS
    if (this.#guard.hasObjections) return PROBE_MS / 10
    return nowMs - this.#removalSeenMs < SLOW_AFTER_MS ? PROBE_MS : SLOW_PROBE_MS
  }

  /** Nothing else dials a removed member. If it has removed this node too, it does not call either. */
  #findRemoved(): void {
    const { membership, clock } = this.#deps
    const { state } = membership
    const present = new Set(presentMembers(state).map(({ peerAddress }) => peerAddress))
    const sinceMs = clock.wallMs() - limits.removedProbedMs
    const found = state.changes
      .filter(({ atMs }) => atMs >= sinceMs)
      .flatMap((change) => factsOf(state, removedBy(change) ?? '') ?? [])
      .filter(({ peerAddress }) => peerAddress !== '' && !present.has(peerAddress))
      .slice(-limits.removedProbed)
      .map(({ id, peerAddress }) => ({ id, address: peerAddress }))
    if (found.at(-1)?.id !== this.#removed.at(-1)?.id) this.#removalSeenMs = clock.monotonicMs()
    this.#removed = found
  }

  #run(step: (nowMs: number, out: IdentityEffect[]) => void): void {
    const out: IdentityEffect[] = []
    step(this.#deps.clock.monotonicMs(), out)
    for (const effect of out) this.#perform(effect)
  }

  #perform(effect: IdentityEffect): void {
    const { membership, network, challenge, fatal } = this.#deps
    switch (effect.kind) {
      case 'challenge':
        return challenge(effect.peer, effect.number)
      case 'clone-refused':
        return this.#report(effect.hello, 'clone', this.#cloneText(effect.hello))
      case 'unverified':
        return this.#report(effect.hello, 'clone', this.#unverifiedText(effect.hello))
      case 'split':
        return this.#report(effect.hello, 'split', this.#splitText(effect.hello, effect.cause))
      case 'refute':
        return this.#refute(effect.boot)
      case 'unlink':
        return network.drop(effect.peer, 'it knows a later start of this node')
      case 'is-clone':
        return fatal({
          kind: 'clone',
          message: cloneMessage(hostName(membership.own.name), effect.wasEstablished),
        })
      case 'is-outdated':
        return this.#outdated(effect.boot, effect.hello)
      default:
        effect satisfies never
    }
  }

  #report({ nodeId: id, name, peerAddress, build }: Hello, why: 'clone' | 'split', reason: string): void {
    const { clock, log } = this.#deps
    const nowMs = clock.monotonicMs()
    const known = this.conflicts
    // A cluster of many processes would flood the log otherwise.
    const isNew =
      why === 'split'
        ? !this.isSplit
        : known.length < limits.refusedNodes && known.every((one) => one.id !== id)
    const untilMs = nowMs + (why === 'split' ? SPLIT_MS : limits.refusedNodeMs)
    this.#conflicts.delete(id)
    this.#conflicts.set(id, { id, name, peerAddress, build, why, reason, untilMs })
    if (this.#conflicts.size > limits.refusedNodes)
      this.#conflicts.delete(this.#conflicts.keys().next().value!)
    if (isNew && why === 'split') log.error('cluster-split', { reason, peer: id })
    else if (isNew) log.warn('clone-refused', { reason, peer: id })
  }

  #cloneText({ name, peerAddress }: Hello): string {
    return `A second process of ${name} was started at ${peerAddress}, from a copy of its data directory or on a host that was replaced, and was refused`
  }

  #unverifiedText({ name, peerAddress }: Hello): string {
    const own = hostName(this.#deps.membership.own.name)
    return `A process of ${name} at ${peerAddress} was refused: it remembers a run of ${own} that never took place here, so it may belong to a copy of this cluster. If ${name} has moved there, restart ${own} with --join ${peerAddress}`
  }

  #splitText({ name, peerAddress, summary }: Hello, cause: 'removal' | 'copy'): string {
    const why =
      cause === 'removal'
        ? 'members were removed while they still served'
        : "one of them runs on copies of the other's data directories"
    const other = summary === undefined ? name : summaryText(summary)
    return `Two clusters have one id, because ${why}. This one has ${summaryText(this.#summary())}. The other, at ${peerAddress}, has ${other}`
  }

  /** The keys are estimated from the partitions that this process holds. */
  #summary(): ClusterSummary {
    const { membership, trees } = this.#deps
    const { state, ring, self } = membership
    const held = ring.owners.flatMap((owners, partition) =>
      owners.includes(self) && trees.isReady(partition) ? [trees.rowsOf(partition)] : [],
    )
    const rows = held.reduce((sum, count) => sum + count, 0)
    const names = presentMembers(state).flatMap(({ name }) => (isCoreName(name) ? [] : [name]))
    const keys = Math.round((rows * ring.partitions) / Math.max(1, held.length))
    return { members: shortList(names.sort()), keys }
  }

  /** The count is saved first. Otherwise the next start would seem older than this one. */
  #refute(boot: number): void {
    const { membership, guard, log, reclaim } = this.#deps
    const { own, self } = membership
    const identity = {
      nodeId: self,
      name: own.name,
      bootBase: boot - guard.boot,
      storage: speaksOf(own).storage.min,
    }
    guard.write([{ type: 'system', name: RECORDS.identity, value: encodeIdentity(identity) }], (fault) => {
      this.#guard.refuted(fault === undefined)
      if (fault !== undefined) return
      log.warn('identity-reclaimed', { boot })
      reclaim(boot)
    })
  }

  #outdated(boot: number, objector: Hello | undefined): void {
    const message = `This node has since run on another data directory (its start number ${boot}): this one is an old copy, or its host was replaced.`
    this.#deps.fatal(oldCopyFailure(this.#deps, message, objector))
  }
}

export interface OldCopy {
  readonly membership: Pick<Membership, 'state' | 'self' | 'own'>
  readonly guard: Pick<StorageGuard, 'stats'>
  readonly started: Pick<Started, 'forgotOthers'>
}

/** True for the first process of a member that takes itself for the whole cluster. */
export function runsAlone({ membership: { state, self, own }, started }: OldCopy): boolean {
  return !started.forgotOthers && !isCoreName(own.name) && isSoleMember(state, self)
}

/** Has the directory set aside. The node then joins through the members that it knows, and the one that has objected. */
export function oldCopyFailure(copy: OldCopy, message: string, objector: Hello | undefined): StartFailure {
  const { state, self, own } = copy.membership
  const others = [...presentMembers(state).filter(({ id }) => id !== self), ...(objector ? [objector] : [])]
  const addresses = new Set(others.map(({ peerAddress }) => primaryAddress(peerAddress)))
  const join = [...addresses].filter((address) => address !== '' && address !== own.peerAddress)
  // It may hold writes with `w=one`, and hints. No node can tell whether the others have them.
  if (!runsAlone(copy)) return { kind: 'superseded', message, join, unmerged: 'old-copy' }
  const hasRunUnseen = own.boot - 1 > (objector?.view?.boot ?? 0)
  const hasWritten = hasRunUnseen || copy.guard.stats.rowsWritten > 0
  return { kind: 'superseded', message, join, withWorkers: true, ...(hasWritten && { unmerged: 'snapshot' }) }
}

function cloneMessage(name: string, wasEstablished: boolean): string {
  if (wasEstablished)
    return `Another process runs as ${name}, and the members have admitted it in the place of this one. Keep this data directory, which may hold writes that the cluster lacks: "rotunda backup --data DIR OUT" reads them, and "rotunda restore OUT" merges them.`
  return `Another process runs as ${name}, so this node serves nothing. Its data directory is a copy, or its host was replaced. To add this host again, start it under another --name with an empty directory. For a staging cluster, run "rotunda backup --data DIR OUT", and "rotunda restore OUT" into new nodes with empty directories and a secret of their own.`
}

function summaryText({ members, keys }: ClusterSummary): string {
  return `${members} with about ${keys.toLocaleString('en-US')} ${keys === 1 ? 'key' : 'keys'}`
}

function shortList(names: readonly string[]): string {
  let shown = names.length
  while (shown > 0 && Buffer.byteLength(names.slice(0, shown).join(', ')) > SUMMARY_NAMES_BYTES) shown >>= 1
  if (shown === 0) return `${names.length} members`
  const list = names.slice(0, shown).join(', ')
  return shown === names.length ? list : `${list} and ${names.length - shown} more`
}
