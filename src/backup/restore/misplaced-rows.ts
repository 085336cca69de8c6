/**
 * The rows of a bucket that is grouped in the cluster and not in the backup, or the reverse. A merge compares rows
 * range by range, so these are set aside under the cluster's row keys, and sorted anew.
 */

import { isUtf8 } from 'node:buffer'
import { latin1 } from '../../common/encoding/bytes.js'
import { isGroupedBucket } from '../../common/groups.js'
import type { CopiedRow } from '../../formats/backup-rows.js'
import { makeRowKey, splitRowKey } from '../../kernel/index.js'
import { atomicBucketName, isAtomicBucket } from '../../protocol/atomic/key-space.js'
import type { Members } from '../members.js'
import { inFullPages, type Page, type Pages, RowSorter } from '../sorted-rows.js'

export class MisplacedRows {
  readonly #sorter = new RowSorter()
  readonly #members: Members
  /** By stored name. */
  readonly #isGrouped = new Map<string, Promise<boolean>>()
  /** The sorter takes one page at a time. */
  #adding = Promise.resolve()

  constructor(members: Members) {
    this.#members = members
  }

  /** Returns the other rows. */
  async setAside(rows: Page): Promise<Page> {
    const [placed, misplaced]: [CopiedRow[], CopiedRow[]] = [[], []]
    for (const row of rows) {
      const { bucket, key } = splitRowKey(row.rowKey)
      const rowKey = isAsked(bucket) && makeRowKey(bucket, key, await this.#placesByGroup(bucket))
      if (!rowKey || rowKey.equals(row.rowKey)) placed.push(row)
      else misplaced.push({ rowKey, object: row.object })
    }
    this.#adding = this.#adding.then(() => this.#sorter.add(misplaced))
    await this.#adding
    return placed
  }

  sorted(): Pages {
    return inFullPages(this.#sorter.sorted())
  }

  close(): Promise<void> {
    return this.#sorter.close()
  }

  #placesByGroup(bucket: Uint8Array): Promise<boolean> {
    const name = latin1(bucket)
    return this.#isGrouped.getOrInsertComputed(name, () => this.#ask(bucket))
  }

  async #ask(stored: Uint8Array): Promise<boolean> {
    const answer = await this.#members.askAny({
      method: 'GET',
      path: `/v1/explain/${encodeURIComponent(Buffer.from(nameOf(stored)).toString())}/a%2F`,
      query: { atomic: isAtomicBucket(stored) ? 'true' : undefined },
    })
    return 'group' in this.#members.json(answer, [])
  }
}

function nameOf(stored: Uint8Array): Uint8Array {
  return isAtomicBucket(stored) ? atomicBucketName(stored) : stored
}

/** `explain` takes only names in UTF-8. The nodes still store the rows of other buckets in the right place. */
function isAsked(stored: Uint8Array): boolean {
  return isGroupedBucket(stored) && isUtf8(nameOf(stored))
}
