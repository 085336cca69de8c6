/**
 * What holds after any number of disks have lost data. With all members up, no repair waits for ever, and every row
 * that a member has becomes readable. Lost keys are reported by all members, and no loss is reported that was none.
 */

import type { ClientWorld } from '../caller.js'
import type { RunUntil } from '../final-phase.js'
import { insist, type Request } from '../resting-keys.js'
import type { DiskLossScenario } from '../scenarios/disk-losses.js'
import { losesData } from '../swarm.js'
import { ATOMIC_BUCKET, isAtomic } from './atomic-check.js'
import { readable } from './copies.js'
import { rowNameOf } from './row-book.js'
import { atomicNameOf, isOfTransactions } from './transaction-check.js'

/** A second repair of a table waits a minute, and a third two. */
const REPAIR_MS = 240_000
const READ_MS = 40_000
const SPREAD_MS = 30_000
const LOOK_MS = 500

export class RepairCheck {
  readonly #deps: ClientWorld
  readonly #runUntil: RunUntil

  constructor(deps: ClientWorld, runUntil: RunUntil) {
    this.#deps = deps
    this.#runUntil = runUntil
  }

  /** Call after the faults. */
  judge(scenario: DiskLossScenario | undefined): void {
    const { world, violations, counters } = this.#deps
    if (scenario === undefined) {
      if (losesData(world.config)) this.#checkRows()
      return this.#checkNoLoss()
    }
    const isWhole = this.#within(REPAIR_MS, () => world.isWhole() || !this.#areAllUp())
    // Other checks say why a node does not come back. Without a fault budget it need not.
    if (violations.any || !this.#areAllUp()) return
    if (!isWhole) return violations.add('repairs', `all members are up, but ${world.whyNotHealthy()}`)
    this.#checkRows()
    if (violations.any || scenario.clusterId !== world.hosts[0]!.node!.cluster().clusterId) return
    counters.count('repairs judged')
    this.#checkResting(scenario)
  }

  /** All hosts run, and each sees exactly the others as members that it reaches. */
  #areAllUp(): boolean {
    const { hosts } = this.#deps.world
    return (
      hosts.length > 0 &&
      hosts.every(({ state, node }) => {
        if (state !== 'up' || !node!.health().ready) return false
        const present = node!.cluster().members.filter(({ status }) => status !== 'removed')
        return (
          present.length === hosts.length && present.every(({ liveness }) => /^(self|up)$/.test(liveness))
        )
      })
    )
  }

  /** The keys that clients have worked on, of which some member has an intact row. */
  #checkRows(): void {
    const { world, violations } = this.#deps
    const reads = new Map<string, Request<true>>()
    for (const host of world.hosts)
      for (const row of host.disk.keys()) {
        const name = readable(host, row) && rowNameOf(row)
        if (name !== undefined && !name.bucket.includes('at-rest')) reads.set(row, readOf(row, name))
      }
    const read = insist(world, this.#runUntil, READ_MS, reads)
    const keys = [...reads.keys()].filter((row) => !read.has(row)).map((row) => rowNameOf(row)!.key)
    if (keys.length > 0 && !violations.any)
      violations.add('repairs', `all members are up, but these keys cannot be read: ${keys.slice(0, 9)}`)
  }

  #checkResting({ resting, endangered }: DiskLossScenario): void {
    const { world, violations, counters } = this.#deps
    const exists = (key: string) => world.hosts.some((host) => resting.isOn(host, key))
    let found = resting.read(READ_MS)
    // Read repair and anti-entropy may have yet to spread a row that one owner has.
    if (found.missing.some(exists) && world.config.exchangeEveryMs > 0) {
      this.#within(3 * world.config.exchangeEveryMs + SPREAD_MS, () => false)
      found = resting.read(READ_MS)
    }
    const hidden = [...found.unreadable, ...(world.config.exchangeEveryMs > 0 ? found.missing : [])].filter(
      exists,
    )
    if (hidden.length > 0)
      return violations.add(
        'repairs',
        `all members are up, and one has ${hidden.slice(0, 9)}, but reads do not`,
      )
    const { partitions } = world.hosts[0]!.node!.ring()
    const partitionsOf = (keys: readonly string[]) =>
      new Set(keys.map((key) => resting.partitionOf(key, partitions)))
    const gone = found.missing.filter((key) => !exists(key))
    const lost = partitionsOf(gone).size
    // A report that only warns is not enough for a key that every owner had.
    const lostByAll = partitionsOf(gone.filter((key) => !resting.onMajority.has(key))).size
    counters.count('partitions with lost keys', lost)
    // A move that leaves unreadable rows behind has an alert of its own, on the node that keeps their bytes.
    const leftBehind = counters.counts.get('log rows-left-behind') ?? 0
    const silent = () =>
      this.#reports().filter(
        ({ all, byMajority }) => all + leftBehind < Math.max(lostByAll, lost - byMajority),
      )
    if (this.#tellsOfLosses() && !this.#within(SPREAD_MS, () => silent().length === 0))
      for (const { name, all } of silent())
        violations.add('losses', `${lost} partitions have lost keys, and ${name} reports ${all}`)
    const doubtful = partitionsOf([...endangered])
    const safe = [...partitionsOf(resting.keys)].filter((partition) => !doubtful.has(partition)).length
    for (const { name, byDisks } of this.#reports())
      if (byDisks > partitions - safe && this.#tellsOfLosses())
        violations.add(
          'losses',
          `${name} reports ${byDisks} of ${partitions} partitions lost, but ${safe} always had a copy`,
        )
  }

  /** One disk lost data at most, or none. A clone takes writes that its original never gets. */
  #checkNoLoss(): void {
    const { world, violations } = this.#deps
    // An unreadable row may have been the one disk of a write that the other owners lost from memory. No node can tell.
    const { counts } = this.#deps.counters
    const mayLackWrite = world.copies.mayHaveLostWrite() && counts.has('log storage-row-unreadable')
    // Nor can it tell whether a row that it removes or leaves behind, since no other owner has it, was acknowledged.
    // Each such row accounts for one partition, and for those that it was split into.
    const givenUp = (counts.get('log row-given-up') ?? 0) + (counts.get('log rows-left-behind') ?? 0)
    const splitInto = Math.max(
      1,
      ...world.up().map(({ node }) => node!.ring().partitions / world.config.partitions),
    )
    const mayBeDamaged =
      mayLackWrite || world.config.clones !== 'none' ? Number.POSITIVE_INFINITY : givenUp * splitInto
    for (const { name, byDisks, byDamage } of this.#reports())
      if ((byDisks > 0 && !world.hasLostJoin) || byDamage > mayBeDamaged)
        violations.add(
          'losses',
          `${name} reports ${byDisks} lost and ${byDamage} damaged partitions, and none is`,
        )
  }

  /** No node reports a loss by disks where a crash may take acknowledged writes. */
  #tellsOfLosses(): boolean {
    const { durability, faults } = this.#deps.world.config
    const losesLogs = ['lost-tail', 'old-copy', 'power-cut', 'blackout'] as const
    return durability === 'fsync' || !losesLogs.some((fault) => faults.has(fault))
  }

  /** For each running node, in partitions of the present ring. */
  #reports(): { name: string; all: number; byDisks: number; byDamage: number; byMajority: number }[] {
    return this.#deps.world.up().map(({ name, node }) => {
      const { losses: certain, majorityLoss } = node!.cluster().condition ?? {}
      const losses = [...(certain ?? []), ...(majorityLoss ? [{ ...majorityLoss, cause: 'majority' }] : [])]
      const by = (...causes: string[]) =>
        losses
          .filter(({ cause }) => causes.includes(cause))
          .reduce((sum, { partitions, of }) => sum + (partitions * node!.ring().partitions) / of, 0)
      return {
        name,
        all: by('removal', 'disks', 'damage'),
        byDisks: by('disks'),
        byDamage: by('damage'),
        byMajority: by('majority'),
      }
    })
  }

  #within(ms: number, done: () => boolean): boolean {
    const { world, violations } = this.#deps
    for (let waitedMs = 0; waitedMs < ms && !violations.any && !done(); waitedMs += LOOK_MS)
      this.#runUntil(world.timeline.nowMs + LOOK_MS, () => false)
    return done()
  }
}

function readOf(row: string, name: { readonly bucket: string; readonly key: string }): Request<true> {
  const [bucket, key] = [Buffer.from(name.bucket, 'latin1'), Buffer.from(name.key, 'latin1')]
  return (node, deadlineMs, done) => {
    const answered = ({ status }: { readonly status: string }) => done(status === 'ok' || undefined)
    const operation = { kind: 'get' } as const
    if (isOfTransactions(row)) node.atomic({ ...atomicNameOf(row), operation, deadlineMs }, answered)
    else if (isAtomic(row))
      node.atomic({ bucket: Buffer.from(ATOMIC_BUCKET), key, operation, deadlineMs }, answered)
    else node.get({ bucket, key, r: 'quorum', sloppy: false, deadlineMs }, answered)
  }
}
