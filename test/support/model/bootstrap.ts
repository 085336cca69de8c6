/**
 * A model of hosts that bootstrap a cluster. Events happen one at a time, in any order: dials, frames, broken links
 * that each side notices separately, crashes, lost disks and network partitions.
 */
import { Bootstrap, type BootstrapEffect } from '../../../src/protocol/joining/bootstrap.js'
import type { BootstrapMessage } from '../../../src/wire/messages.js'
import type { Prng } from '../../generated/sim/prng.js'

interface Host {
  readonly name: string
  readonly address: string
  readonly list: readonly string[]
  /** The cluster that its directory belongs to. */
  disk: string | undefined
  process: Process | undefined
}

interface Process {
  readonly id: string
  readonly host: Host
  /** While it has no cluster. */
  readonly birth: Bootstrap
  cluster: string | undefined
  /** It has decided to begin, and its disk does not have that yet. */
  isBeginning: boolean
  /** Links as this side sees them, by peer. */
  readonly links: Map<string, End>
}

interface End {
  readonly peer: Process
  /** Whether the peer had a cluster when the link was made. */
  readonly peerHasCluster: boolean
  readonly inbox: BootstrapMessage[]
  other: End | undefined
  isBroken: boolean
}

export interface BirthWish {
  /** Each host's list, of addresses `m0`, `m1` …. `any` leads to a random host, and `alias0` to the first. */
  readonly lists: readonly (readonly string[])[]
  /** Nothing outlives its process. */
  readonly inMemory: boolean
}

export class BootstrapModel {
  readonly hosts: readonly Host[]
  readonly #prng: Prng
  readonly #inMemory: boolean
  readonly #cut = new Set<string>()
  #isCalm = false
  #nowMs = 0
  #ids = 0
  /** How often a cluster was begun. */
  begun = 0

  constructor(wish: BirthWish, prng: Prng) {
    this.#prng = prng
    this.#inMemory = wish.inMemory
    this.hosts = wish.lists.map((list, at) => ({
      ...{ name: `n${at}`, address: `m${at}`, list, disk: undefined, process: undefined },
    }))
  }

  /** All clusters that some disk or process knows of. */
  get clusters(): string[] {
    const known = this.hosts.flatMap(({ disk, process }) => [disk, process?.cluster])
    return [...new Set(known)].filter((one) => one !== undefined)
  }

  get isWhole(): boolean {
    const clusters = this.hosts.map(({ process }) => process?.cluster)
    return clusters[0] !== undefined && clusters.every((one) => one === clusters[0])
  }

  step(): void {
    this.#nowMs += this.#prng.below(200)
    const host = this.#prng.pick(this.hosts)
    const { process } = host
    if (process === undefined) return this.#start(host)
    const chance = this.#prng.below(100)
    if (chance < 2 && !this.#isCalm) this.#crash(host)
    else if (chance < 4 && !this.#isCalm) this.#break(process)
    else if (chance < 6 && !this.#isCalm) this.#toggleCut()
    else if (chance < 30) this.#dial(process)
    else if (chance < 40) this.#notice(process)
    else if (chance < 50) this.#goOn(process)
    else this.#hear(process)
  }

  /** Nothing goes wrong any more. */
  calm(): void {
    this.#isCalm = true
    this.#cut.clear()
  }

  #start(host: Host): void {
    if (!this.#isCalm && this.#prng.chance(0.5)) return
    const id = `${this.#prng.below(1000)}-${this.#ids++}`
    const birth = new Bootstrap({
      self: id,
      ownAddress: host.address,
      list: host.list,
      unfit: undefined,
    })
    const { disk: cluster } = host
    host.process = { id, host, birth, cluster, isBeginning: false, links: new Map() }
  }

  #crash(host: Host): void {
    const process = host.process!
    // The disk may have it although the process has not heard so.
    if (process.isBeginning && this.#prng.chance(0.5)) host.disk = this.#newCluster()
    if (this.#inMemory) host.disk = undefined
    host.process = undefined
    for (const end of process.links.values()) end.isBroken = true
    for (const end of process.links.values()) if (end.other !== undefined) end.other.isBroken = true
  }

  #newCluster(): string {
    this.begun++
    return `cluster ${this.begun}`
  }

  #break({ links }: Process): void {
    if (links.size === 0) return
    const end = this.#prng.pick([...links.values()])
    end.isBroken = true
    if (end.other !== undefined) end.other.isBroken = true
  }

  #toggleCut(): void {
    const way = [this.#prng.pick(this.hosts).name, this.#prng.pick(this.hosts).name].sort().join()
    if (!this.#cut.delete(way)) this.#cut.add(way)
  }

  #dial(process: Process): void {
    const address = this.#prng.pick(process.host.list)
    const target =
      address === 'any'
        ? this.#prng.pick(this.hosts)
        : this.hosts.find((host) => host.address === address.replace('alias', 'm'))
    const peer = target?.process
    if (process.cluster !== undefined || process.birth.isOwn(address)) return
    if (peer === process) return process.birth.reached(address, process.id)
    const way = [process.host.name, target?.name].sort().join()
    if (peer === undefined || this.#cut.has(way)) return process.birth.failed(address, 'unreachable')
    const held = process.links.get(peer.id)
    if (held === undefined) this.#connect(process, peer)
    if (process.links.get(peer.id)?.isBroken === false) process.birth.reached(address, peer.id)
  }

  #connect(one: Process, other: Process): void {
    const [here, there] = [endWith(other), endWith(one)]
    here.other = there
    there.other = here
    for (const [process, end] of [
      [other, there],
      [one, here],
    ] as const) {
      if (process.links.has(end.peer.id)) process.birth.peerDown(end.peer.id)
      process.links.set(end.peer.id, end)
      if (process.cluster !== undefined) continue
      if (end.peerHasCluster) process.birth.memberUp(end.peer.id)
      else this.#perform(process, (out) => process.birth.newcomerUp(end.peer.id, newcomer(end.peer), out))
    }
  }

  /** The process notices a broken link. */
  #notice(process: Process): void {
    const broken = [...process.links.values()].filter(({ isBroken }) => isBroken)
    if (broken.length === 0) return
    const { peer } = this.#prng.pick(broken)
    process.links.delete(peer.id)
    process.birth.peerDown(peer.id)
  }

  /** The process founds or joins the cluster, as it has decided. */
  #goOn(process: Process): void {
    if (process.isBeginning) return this.#enter(process, this.#newCluster())
    if (process.cluster !== undefined) return
    const members = [...process.links.values()].filter((end) => end.peerHasCluster && !end.isBroken)
    if (members.length > 0) this.#enter(process, this.#prng.pick(members).peer.cluster!)
    else this.#perform(process, (out) => process.birth.tick(this.#nowMs, out))
  }

  /** Its links were made under the name of a node without a cluster, and end. */
  #enter(process: Process, cluster: string): void {
    process.isBeginning = false
    process.cluster = cluster
    process.host.disk = cluster
    for (const end of process.links.values()) if (end.other !== undefined) end.other.isBroken = true
    process.links.clear()
  }

  #hear(process: Process): void {
    const waiting = [...process.links.values()].filter((end) => end.inbox.length > 0)
    if (waiting.length === 0) return
    const end = this.#prng.pick(waiting)
    const message = end.inbox.shift()!
    if (process.cluster === undefined && !process.isBeginning)
      this.#perform(process, (out) => process.birth.hear(end.peer.id, message, out))
  }

  #perform(process: Process, step: (out: BootstrapEffect[]) => void): void {
    if (process.isBeginning) return
    const out: BootstrapEffect[] = []
    step(out)
    for (const effect of out) {
      const end = effect.kind === 'tell' ? process.links.get(effect.to) : undefined
      if (effect.kind === 'begin') process.isBeginning = true
      else if (end?.isBroken === false) end.other?.inbox.push(effect.message)
    }
  }
}

function endWith(peer: Process): End {
  return {
    peer,
    peerHasCluster: peer.cluster !== undefined,
    inbox: [],
    other: undefined,
    isBroken: false,
  }
}

function newcomer({ host }: Process) {
  return { name: host.name, peerAddress: host.address }
}
