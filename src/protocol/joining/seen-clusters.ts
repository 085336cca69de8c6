/**
 * The clusters that a joining node has met. One secret may serve several, and an address in `--join` may have passed to
 * a node of another. A node that meets two cannot know which one is meant, so it joins neither.
 */

import { limits } from '../../common/limits.js'
import type { Hello } from '../../common/network/hello.js'

/** A member counts this long after its link is gone. Otherwise a restart would decide which cluster is joined. */
const REMEMBER_MS = 60_000

/** Limits the nodes that the message names for each cluster. */
const NAMED = 3

interface Sighting {
  readonly hello: Hello
  isLinked: boolean
  /** An address that this node dialled leads to it. Others have only called. */
  isListed: boolean
  forgetAtMs?: number
}

export class SeenClusters {
  /** By peer address. */
  readonly #sightings = new Map<string, Sighting>()
  /** The peer address of the process that a dial has reached, by its id. */
  readonly #answeredAt = new Map<string, string>()

  met(hello: Hello): void {
    const before = this.#sightings.get(hello.peerAddress)
    const isListed = before?.isListed === true && before.hello.nodeId === hello.nodeId
    this.#sightings.delete(hello.peerAddress)
    if (hello.clusterId !== '' && this.#sightings.size < limits.members)
      this.#sightings.set(hello.peerAddress, { hello, isLinked: true, isListed })
  }

  /** This process has answered a dial. Another one with its id, which a copy has, is not listed for that. */
  answered({ nodeId, peerAddress }: Hello): void {
    const known = this.#answeredAt
    known.delete(nodeId)
    known.set(nodeId, peerAddress)
    if (known.size > limits.members) known.delete(known.keys().next().value!)
  }

  listed(peer: string): void {
    for (const sighting of this.#sightings.values()) {
      const { hello, isLinked } = sighting
      if (hello.nodeId !== peer || !isLinked) continue
      if (!this.#answeredAt.has(peer)) this.answered(hello)
      sighting.isListed = this.#answeredAt.get(peer) === hello.peerAddress
    }
  }

  /** True if an address that this node dialled leads to this peer. */
  isListed(peer: string): boolean {
    return [...this.#sightings.values()].some(
      (one) => one.isListed && one.isLinked && one.hello.nodeId === peer,
    )
  }

  /** The members that tell which cluster is meant: those of the list, or else all. */
  get #deciding(): readonly Hello[] {
    const all = [...this.#sightings.values()]
    const listed = all.filter(({ isListed }) => isListed)
    return (listed.length > 0 ? listed : all).map(({ hello }) => hello)
  }

  /** The cluster to join. Undefined if there is none, or more than one. */
  get meant(): string | undefined {
    return this.conflict === undefined ? this.#deciding[0]?.clusterId : undefined
  }

  /** True if a `conflict` can only be one between the sides of a split. */
  get hasOneId(): boolean {
    return new Set(this.#deciding.map(({ clusterId }) => clusterId)).size === 1
  }

  lost(peer: string): void {
    for (const sighting of this.#sightings.values())
      if (sighting.hello.nodeId === peer) sighting.isLinked = false
  }

  tick(nowMs: number): void {
    for (const [address, sighting] of this.#sightings) {
      if (sighting.isLinked) continue
      sighting.forgetAtMs ??= nowMs + REMEMBER_MS
      if (nowMs >= sighting.forgetAtMs) this.#sightings.delete(address)
    }
  }

  clusterOf(peer: string): string | undefined {
    return [...this.#sightings.values()].find(({ hello }) => hello.nodeId === peer)?.hello.clusterId
  }

  /** Names the clusters if there are several, as a sentence without a full stop. */
  get conflict(): string | undefined {
    const all = this.#deciding
    // The sides of a split have one id, and tell their members instead. So does a member that objects to this node.
    const sides = groupedBy(
      all.filter(({ view }) => view?.claim === 'none'),
      ({ summary }) => summary && `the side of ${summary.members}`,
    )
    const clusters = groupedBy(all, ({ clusterId }) => `cluster ${clusterId}`)
    const found = [clusters, sides].find(({ size }) => size > 1)
    if (found === undefined) return undefined
    const named = [...found].map(([title, nodes]) => {
      const some = nodes.slice(0, NAMED).map(({ name, peerAddress }) => `${name} at ${peerAddress}`)
      return `${title} (${some.join(', ')})`
    })
    return `--join leads to ${found.size} clusters, ${named.sort().join(' and ')}: start the node again with addresses of only one`
  }
}

function groupedBy(
  all: readonly Hello[],
  titleOf: (hello: Hello) => string | undefined,
): Map<string, Hello[]> {
  const groups = new Map<string, Hello[]>()
  for (const hello of all) {
    const title = titleOf(hello)
    if (title !== undefined) groups.getOrInsert(title, []).push(hello)
  }
  return groups
}
