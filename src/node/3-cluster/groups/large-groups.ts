/**
 * Finds the groups that are too large, for the doctor. All rows of a group lie in one range of 16 bits, whose rows and
 * bytes the hash trees count anyway. A range beyond a limit is read until one group has filled a part of that limit,
 * which gives the name. The size is that of the range, so it includes the few other keys with the same 16 bits.
 */
import { compareShort } from '../../../common/encoding/bytes.js'
import { groupOfKey } from '../../../common/groups.js'
import { limits } from '../../../common/limits.js'
import type { LargeGroupJson } from '../../../common/status/cluster-json.js'
import { splitRowKey } from '../../../kernel/index.js'
import { startOfRange, type Trees } from '../../../protocol/anti-entropy/trees.js'
import { bucketNameJson } from '../../../protocol/atomic/key-space.js'
import { placesByGroup, usesGroups } from '../../../protocol/groups/layout.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { Service } from '../../1-base/service.js'
import type { ScanPage, StorageGuard } from '../../1-base/storage/index.js'

export interface LargeGroupsDeps {
  readonly guard: Pick<StorageGuard, 'scan'>
  readonly membership: Membership
  readonly trees: Trees
}

type Name = NonNullable<LargeGroupJson['name']>
type Held = ReturnType<Trees['rangesOf']>[number]

/** The search for the name of a range's large group. */
interface Search {
  /** Undefined when it has ended. */
  from: Uint8Array | undefined
  /** The group that is being read: what its row keys begin with, and how much of it was met. */
  run?: { readonly head: Uint8Array; rows: number; bytes: number }
  name?: Name
}

const LOOK_EVERY_MS = 5_000
/** A tick looks into this many large trees. */
const TREES_PER_TICK = 4
/** A group that fills this part of a limit is taken for the large one. */
const TELLING_SHARE = 1 / 16

function shareOfLimit({ rows, bytes }: Pick<Held, 'rows' | 'bytes'>): number {
  return Math.max(rows / limits.groupKeys, bytes / limits.groupBytes)
}

export class LargeGroups implements Service {
  readonly #deps: LargeGroupsDeps
  /** The largest first. */
  #ranges: readonly (Held & { readonly search: Search })[] = []
  /** The present pass over the trees. */
  #pass = { partition: 0, found: [] as Held[], dueMs: 0 }
  #isReading = false

  constructor(deps: LargeGroupsDeps) {
    this.#deps = deps
  }

  get found(): (LargeGroupJson & { readonly name: Name })[] {
    return this.#ranges.flatMap(({ range, rows: keys, bytes, search: { name } }) =>
      name === undefined ? [] : { id: range, keys, bytes, name },
    )
  }

  tick(nowMs: number): void {
    if (nowMs >= this.#pass.dueMs) this.#look(nowMs)
    const { range, search } = this.#ranges.find((one) => one.search.from !== undefined) ?? {}
    if (search?.from === undefined || this.#isReading) return
    this.#isReading = true
    const to = startOfRange(range! + 1)
    const size = { maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    this.#deps.guard.scan({ from: search.from, ...(to && { to }), ...size }, (page) => {
      this.#isReading = false
      if (!page.failed) this.#read(search, page)
    })
  }

  #look(nowMs: number): void {
    const { trees, membership } = this.#deps
    const pass = this.#pass
    const end = usesGroups(membership.state) ? trees.shape.partitions : 0
    for (let left = TREES_PER_TICK; pass.partition < end; pass.partition++) {
      const { partition } = pass
      if (shareOfLimit({ rows: trees.rowsOf(partition), bytes: trees.bytesOf(partition) }) <= 1) continue
      if (left-- === 0) return
      pass.found = [...pass.found, ...trees.rangesOf(partition).filter((held) => shareOfLimit(held) > 1)]
        .sort((one, other) => shareOfLimit(other) - shareOfLimit(one))
        .slice(0, limits.largeGroups)
    }
    const searches = new Map(this.#ranges.map(({ range, search }) => [range, search]))
    this.#ranges = pass.found.map((held) => ({
      ...held,
      search: searches.get(held.range) ?? { from: startOfRange(held.range) },
    }))
    this.#pass = { partition: 0, found: [], dueMs: nowMs + LOOK_EVERY_MS }
  }

  #read(search: Search, { rows, next }: ScanPage): void {
    search.from = next
    for (const { rowKey, row } of rows) {
      if (row === 'unreadable') continue
      const { bucket, key } = splitRowKey(rowKey)
      const group = placesByGroup(this.#deps.membership, bucket) ? groupOfKey(key) : undefined
      if (group === undefined) continue
      const head = rowKey.subarray(0, rowKey.length - key.length + group.length)
      if (search.run === undefined || compareShort(search.run.head, head) !== 0)
        search.run = { head: Uint8Array.from(head), rows: 0, bytes: 0 }
      search.run.rows++
      search.run.bytes += row.length
      if (shareOfLimit(search.run) < TELLING_SHARE) continue
      search.name = { ...bucketNameJson(bucket), group: Buffer.from(group).toString() }
      search.from = undefined
      return
    }
  }
}
