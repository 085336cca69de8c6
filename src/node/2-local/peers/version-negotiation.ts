/** Tracks the wire and storage versions in use, and the nodes refused for their version or cluster. */

import { limits } from '../../../common/limits.js'
import type { RefusedNode } from '../../../common/status/cluster-json.js'
import type { SupportedVersions } from '../../../formats/version-ranges.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { Hello } from '../../../ports/network.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import {
  asFacts,
  isIncompatibleNode,
  readableByAll,
  speaksOf,
  type VersionsInUse,
  versionsInUse,
} from '../../../protocol/membership/versions.js'
import { highestCommon, isUnsupported } from '../../../wire/versions.js'
import type { StartFailure } from '../../1-base/options.js'
import { encodeIdentity, RECORDS } from '../../1-base/records.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import type { Peers } from './peers.js'

interface VersionNegotiationDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Log
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly peers: Peers
  readonly speaks: SupportedVersions
  /** Gossips the versions that this node supports from now on. */
  describe(speaks: SupportedVersions): void
  /** True until the node begins to serve. */
  isStarting(): boolean
  fatal(failure: StartFailure): void
}

interface Refused extends RefusedNode {
  readonly atMs: number
}

export class VersionNegotiation {
  readonly #deps: VersionNegotiationDeps
  #inUse: VersionsInUse
  /** A storage version that all members could read and that this directory has not recorded yet. */
  #next = 0
  #writing = false
  #wasHeard = false
  /** By node id, the latest last. */
  readonly #refused = new Map<string, Refused>()

  constructor(deps: VersionNegotiationDeps) {
    this.#deps = deps
    this.#inUse = versionsInUse(deps.membership.state, this.#own)
  }

  get inUse(): VersionsInUse {
    return this.#inUse
  }

  get #own(): SupportedVersions {
    return speaksOf(this.#deps.membership.own)
  }

  /** The highest wire version that both ends support, for messages that involve no third node. The lowest without a link. */
  wireWith(peer: string): number {
    const hello = this.#deps.peers.helloOf(peer)
    if (hello === undefined) return this.#own.wire.min
    const theirs = { min: hello.wireMin, max: hello.wireMax }
    return highestCommon(this.#own.wire, theirs) ?? this.#own.wire.min
  }

  adopted(): void {
    const { membership, log } = this.#deps
    const before = this.#inUse
    const now = versionsInUse(membership.state, this.#own, before)
    this.#next = readableByAll(membership.state, this.#own)
    if (now.wire === before.wire && now.storage === before.storage) return
    this.#inUse = now
    log.info('versions-in-use', { wire: now.wire, storage: now.storage })
  }

  peerUp(hello: Hello): void {
    if (hello.clusterId !== '') this.#wasHeard = true
    this.#refused.delete(hello.nodeId)
  }

  /** Records the next storage version once all other members are connected and can read it. */
  tick(): void {
    const { membership, peers, guard } = this.#deps
    const version = this.#next
    if (version <= this.#own.storage.min || this.#writing || !membership.confirmed) return
    const others = presentMembers(membership.state).filter(({ id }) => id !== membership.self)
    if (!others.every(({ id }) => (peers.helloOf(id)?.storageMax ?? 0) >= version)) return
    this.#writing = true
    const { own, self } = membership
    const identity = { nodeId: self, name: own.name, bootBase: own.boot - guard.boot, storage: version }
    guard.write([{ type: 'system', name: RECORDS.identity, value: encodeIdentity(identity) }], (fault) => {
      this.#writing = false
      if (fault === undefined) this.#recorded(version)
    })
  }

  #recorded(version: number): void {
    const { log, speaks, describe } = this.#deps
    log.info('storage-version-recorded', { storage: version })
    describe(asFacts(speaks, version).speaks)
  }

  /** Notes a refused connection with a node that knows the secret. */
  refused(hello: Hello, why: RefusedNode['why'], reason: string): void {
    const { nodeId: id, name, peerAddress, build } = hello
    this.#refused.delete(id)
    this.#refused.set(id, {
      id,
      name,
      peerAddress,
      build,
      why,
      reason,
      atMs: this.#deps.clock.monotonicMs(),
    })
    const [oldest] = this.#refused.keys()
    if (this.#refused.size > limits.refusedNodes && oldest !== undefined) this.#refused.delete(oldest)
    if (why === 'no-common-version') this.#exitIfIncompatible(hello, reason)
  }

  /** The nodes refused in the last few minutes. */
  get refusedNodes(): readonly RefusedNode[] {
    const sinceMs = this.#deps.clock.monotonicMs() - limits.refusedNodeMs
    return [...this.#refused.values()].filter(({ atMs }) => atMs >= sinceMs)
  }

  /**
   * One running member of an unsupported release ends a start: it may be linked with others, which would pass it rows
   * that it cannot read. A node that serves already ends only if it is the odd one out.
   */
  #exitIfIncompatible({ nodeId, wireMax }: Hello, reason: string): void {
    const { membership, isStarting, fatal } = this.#deps
    const others = presentMembers(membership.state).filter(({ id }) => id !== membership.self)
    if (isUnsupported(wireMax) && isStarting() && others.some(({ id }) => id === nodeId))
      return fatal({
        kind: 'fault',
        message: `${reason}. This node has stopped before it served a request, so its last release can start on the same directory.`,
      })
    const refusing = others.filter(({ id }) => this.#refused.get(id)?.why === 'no-common-version')
    if (!isIncompatibleNode(others.length, refusing.length, this.#wasHeard)) return
    const advice = isUnsupported(wireMax)
      ? 'This node may have taken writes that an older release cannot read, so do not go back with it.'
      : 'Its data directory is untouched: start it with a build that they can talk to.'
    const message = `Most members of the cluster and this node have no version in common. ${reason}. ${advice}`
    fatal({ kind: 'fault', message })
  }
}
