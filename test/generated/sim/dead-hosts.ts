/** Tracks which hosts are dead, are being removed, or are no longer members although their disks hold data. */
import type { SimHost } from './host.js'

export class DeadHosts {
  readonly #hosts: () => readonly SimHost[]
  readonly #nowMs: () => number
  /** Hosts that are not restarted: removed, or soon to be. */
  readonly #dead = new Set<SimHost>()
  /** Those whose removal or replacement is asked for, dead or not. */
  readonly #beingRemoved = new Set<SimHost>()
  /** When each of those died, or was taken for dead. */
  readonly #sinceMs = new Map<SimHost, number>()
  /** Members that were removed or replaced: what their disks hold means nothing. */
  readonly #removed = new Set<SimHost>()
  /** Hosts that were ever removed. */
  readonly #died = new Set<SimHost>()
  /** Those that lived when they were taken for dead. */
  readonly #mistaken = new Set<SimHost>()

  /** `hosts`: members, and those that are to be. */
  constructor(hosts: () => readonly SimHost[], nowMs: () => number) {
    this.#hosts = hosts
    this.#nowMs = nowMs
  }

  /** The host is not restarted any more. */
  dies(host: SimHost): void {
    this.#dead.add(host)
    this.#beingRemoved.add(host)
    this.#sinceMs.set(host, this.#nowMs())
  }

  /** The host is alive, but members that cannot reach it will remove it. */
  takenForDead(host: SimHost): void {
    this.#beingRemoved.add(host)
    this.#mistaken.add(host)
    this.#sinceMs.set(host, this.#nowMs())
  }

  /** The host is switched on again, or starts as a new node on a directory without an identity. */
  revived(host: SimHost): void {
    this.#dead.delete(host)
    this.#beingRemoved.delete(host)
  }

  removed(host: SimHost): void {
    this.#removed.add(host)
    this.#died.add(host)
  }

  /** The contents of its disk count again. */
  beginsAnew(host: SimHost): void {
    this.#removed.delete(host)
  }

  /** Revives the hosts that were not removed. */
  over(): void {
    this.#dead.clear()
    this.#beingRemoved.clear()
  }

  isDead(host: SimHost): boolean {
    return this.#dead.has(host)
  }

  isBeingRemoved(host: SimHost): boolean {
    return this.#beingRemoved.has(host)
  }

  /** It has had its disaster. */
  hasDied(host: SimHost): boolean {
    return this.#beingRemoved.has(host) || this.#died.has(host)
  }

  /** Since when the contents of its disk no longer count; undefined if they do. */
  goneSinceMs(host: SimHost): number | undefined {
    const isGone = this.#dead.has(host) || this.#removed.has(host) || this.#isReplaced(host)
    return isGone ? (this.#sinceMs.get(host) ?? 0) : undefined
  }

  /** Members that were removed while they were cut off or down, and run. They may not have heard of it. */
  get liveRemoved(): SimHost[] {
    return [...this.#mistaken, ...this.#removed].filter((host) => host.state !== 'off')
  }

  /** True if the host was replaced or removed, and has not run since to learn that. */
  #isReplaced(host: SimHost): boolean {
    if (!this.#sinceMs.has(host)) return false
    return this.#hosts().some((other) => {
      const named = (other === host ? undefined : other.node)
        ?.cluster()
        .members.filter(({ name }) => name === host.name)
      return named !== undefined && named.length > 0 && named.every(({ status }) => status === 'removed')
    })
  }
}
