/**
 * Holds a node's word that rows were copied against all disks, as it is given. Otherwise the other owners and
 * anti-entropy would make up for a row that was left out, before any client could miss it.
 *
 * - A partition is transferred: each new owner has every version that this node has had since before the move.
 * - A refill is complete: the node has every version that a majority of the other owners must have shown it.
 * - A compaction is complete: the node's rows have no value that a majority of the owners had replaced when it began.
 */

import type { TransferRecord } from '../../../../src/protocol/membership/moves.js'
import type { Counters } from '../counters.js'
import type { SimHost } from '../host.js'
import type { World } from '../world.js'
import { isOwner, membershipIn, ownersIn } from './copies.js'
import { partitionOfRow, rowNameOf } from './row-book.js'
import type { Violations } from './violation.js'

type Version = readonly [row: string, dot: string]

interface Snapshot {
  readonly atMs: number
  readonly rows: ReadonlyMap<string, Uint8Array>
}

export class CopyCheck {
  readonly #world: World
  readonly #violations: Violations
  readonly #counters: Counters
  /** Each host's disk when its node last knew of no move. */
  readonly #beforeMove = new Map<SimHost, Snapshot>()
  /** For each host that is being refilled, all disks when that began. */
  readonly #beforeRefill = new Map<SimHost, ReadonlyMap<SimHost, Snapshot>>()
  /** For each host that compacts, all disks and its ring when that began. */
  readonly #beforeCompaction = new Map<SimHost, { disks: ReadonlyMap<SimHost, Snapshot>; ring: string }>()
  /** What a host's disk lacked when its refill ended. */
  readonly #owed = new Map<SimHost, readonly Version[]>()
  readonly #checked = new Set<string>()

  constructor(world: World, violations: Violations, counters: Counters) {
    this.#world = world
    this.#violations = violations
    this.#counters = counters
  }

  /** A node saves a membership before it adopts it, or tells of it. */
  membershipSaved(host: SimHost, record: Uint8Array): void {
    if (host.state !== 'up') return void this.#owed.delete(host)
    const { self, transfers } = host.node!.cluster()
    if (
      this.#owed.has(host) &&
      membershipIn(record).facts.some(({ id, incomplete }) => id === self && !incomplete)
    )
      this.#completionSaved(host)
    if (transfers === 0) return void this.#beforeMove.set(host, this.#snapshot(host))
    const { moves, facts } = membershipIn(record)
    for (const own of moves?.transfers.filter(({ by }) => by === self) ?? [])
      for (const [partition, list] of this.#unchecked(own, moves!.current.length)) {
        const isNew = (id: string) => id !== self && !moves!.current[partition]!.list.includes(id)
        const members = facts.filter(({ id }) => list.includes(id) && isNew(id))
        for (const owner of this.#world.copies.hostsOf(members))
          this.#transferred(host, owner, (row) => partitionOfRow(row, moves!.current.length) === partition)
      }
  }

  refillBegun(host: SimHost): void {
    this.#owed.delete(host)
    // A refill that is begun again keeps what it has copied.
    if ((this.#beforeRefill.get(host)?.get(host)?.atMs ?? Number.NEGATIVE_INFINITY) > host.lostSomethingAtMs)
      return
    this.#beforeRefill.set(host, this.#snapshots())
  }

  refillComplete(host: SimHost): void {
    const before = this.#beforeRefill.get(host)
    this.#beforeRefill.delete(host)
    if (before === undefined || host.lostSomethingAtMs > before.get(host)!.atMs) return
    const ring = host.node!.ring()
    const owed: Version[] = []
    for (const row of new Set([...before.values()].flatMap(({ rows }) => [...rows.keys()]))) {
      if (!isOwner(host, ring, row)) continue
      const list = ownersIn(ring, row)
      const others = this.#world.copies.sources(host, ring, row).filter((other) => other !== host)
      const dots = others.flatMap((other) => this.#keptSince(before.get(other)!, other, row))
      const isOwed = (dot: string) => 2 * dots.filter((one) => one === dot).length >= list.length - 1
      this.#counters.count('claims checked: refilled rows')
      for (const dot of dots) if (this.#lacks(host, row, dot) && isOwed(dot)) owed.push([row, dot])
    }
    if (owed.length > 0) this.#owed.set(host, owed)
  }

  compactionBegun(host: SimHost): void {
    this.#beforeCompaction.set(host, { disks: this.#snapshots(), ring: host.node!.ring().ringDigest })
  }

  compactionComplete(host: SimHost): void {
    const before = this.#beforeCompaction.get(host)
    const ring = host.node!.ring()
    if (before?.ring !== ring.ringDigest) return
    const { rows } = this.#world
    for (const [row, stored] of this.#snapshot(host).rows) {
      const sources = this.#world.copies.sources(host, ring, row)
      const hadReplaced = (owner: SimHost, dot: string) => {
        const { rows: then, atMs } = before.disks.get(owner)!
        return (
          !this.#world.copies.hasLostSince(owner, atMs) &&
          [then.get(row), owner.disk.get(row)].every((bytes) => rows.hasReplaced(row, bytes, dot))
        )
      }
      this.#counters.count('claims checked: compacted rows')
      for (const { dot, tombstone } of rows.objectIn(row, stored)?.siblings ?? [])
        if (
          !tombstone &&
          2 * sources.filter((one) => hadReplaced(one, dot)).length > ownersIn(ring, row).length
        )
          this.#violations.add(
            'claims',
            `${host.name} calls its compaction complete, and has an old value of ${rowNameOf(row)!.key}`,
          )
    }
  }

  /** In the buffered modes, the last rows reach the disk only just before the record that calls the node complete. */
  #completionSaved(host: SimHost): void {
    for (const [row, dot] of this.#owed.get(host)!)
      if (!this.#world.rows.has(row, host.disk.get(row), dot))
        this.#violations.add(
          'claims',
          `${host.name} calls its refill complete, and lacks a version of ${rowNameOf(row)!.key}`,
        )
    this.#owed.delete(host)
  }

  #unchecked({ by, table, transferred }: TransferRecord, partitions: number) {
    return [...transferred].filter(([partition]) => {
      const name = `${by} ${table} ${partition}/${partitions}`
      return !this.#checked.has(name) && this.#checked.add(name)
    })
  }

  #transferred(host: SimHost, owner: SimHost, isInPartition: (row: string) => boolean): void {
    const before = this.#beforeMove.get(host)
    if (before === undefined || this.#world.copies.hasLostSince(owner, before.atMs)) return
    for (const row of [...before.rows.keys()].filter(isInPartition)) {
      this.#counters.count('claims checked: transferred rows')
      if (this.#keptSince(before, host, row).some((dot) => this.#lacks(owner, row, dot)))
        this.#violations.add(
          'claims',
          `${host.name} calls the partition of ${rowNameOf(row)!.key} transferred, and ${owner.name} lacks a version of it`,
        )
    }
  }

  /** The dots of the versions in the snapshot that the host could give to others all the time since. */
  #keptSince({ rows: then, atMs }: Snapshot, host: SimHost, row: string): string[] {
    const { rows } = this.#world
    if (this.#world.copies.hasLostSince(host, atMs)) return []
    const dots = rows.objectIn(row, then.get(row))?.siblings.map(({ dot }) => dot) ?? []
    return dots.filter((dot) => rows.has(row, host.disk.get(row), dot))
  }

  #lacks(host: SimHost, row: string, dot: string): boolean {
    const { rows } = this.#world
    return !rows.has(row, this.#world.copies.durable(host, row), dot) && !rows.wasCollected(row, dot)
  }

  #snapshots(): Map<SimHost, Snapshot> {
    return new Map(this.#world.allHosts.map((host) => [host, this.#snapshot(host)]))
  }

  #snapshot({ disk }: SimHost): Snapshot {
    const rows = [...disk.image().rows].filter(([key]) => key[0] === 'd' && !disk.damaged.has(key))
    return { atMs: this.#world.timeline.nowMs, rows: new Map(rows) }
  }
}
