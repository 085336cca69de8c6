/**
 * The transactions in the directories of stopped nodes. With a majority of every partition's owners, the merged rows are
 * what those nodes could agree on after a start, records included. So a committed record counts, and the holds that it
 * names lack only their writes. With fewer, rows may be missing, and only a record that is done shows a chosen commit.
 */

import { atomicValueOf } from '../../protocol/atomic/register.js'
import { type Touch, touchesOf } from '../../protocol/backups/redo.js'
import { quorum } from '../../protocol/coordinator/quorum.js'
import { Ring } from '../../protocol/membership/ring.js'
import { type ClusterState, factsOf, mergeStates, presentMembers } from '../../protocol/membership/state.js'
import { usesTransactions } from '../../protocol/transactions/first-use.js'
import { decodeRecord, isRecordRowKey } from '../../protocol/transactions/record.js'
import type { Manifest } from '../files/manifest.js'
import type { Page, Pages } from '../sorted-rows.js'
import { RedoLog } from './redo-log.js'
import type { StoredRows } from './stored-rows.js'

type Store = Pick<StoredRows, 'state' | 'nodeId' | 'isDamaged' | 'hasAtomicKeys'>

export class StoredTransactions {
  readonly #stores: readonly Store[]
  readonly #state: ClusterState | undefined
  readonly #log = new RedoLog()
  /** Those that are committed and not done. Damage is found while rows are read, so only the end tells if they count. */
  readonly #open: Touch[][] = []
  #hasRecords = false

  constructor(stores: readonly Store[]) {
    this.#stores = stores
    const states = stores.flatMap(({ state }) => state ?? [])
    const ofFirst = states.filter(({ birth }) => birth.clusterId === states[0]!.birth.clusterId)
    this.#state = ofFirst.length === 0 ? undefined : ofFirst.reduce((all, one) => mergeStates(all, one))
  }

  /** As the manifest has it. */
  get standing(): Manifest['transactions'] {
    const state = this.#state
    if (!this.#hasRecords && !(state && usesTransactions(state))) return undefined
    return state !== undefined && areMajority(this.#stores, state) ? 'whole' : 'partial'
  }

  /** Notes the records. A restore must not get them: the sweeper would finish them before their keys are there. */
  async *withoutRecords(pages: Pages): AsyncGenerator<Page> {
    const state = this.#state
    for await (const page of pages) {
      const records = page.filter(({ rowKey }) => isRecordRowKey(rowKey))
      this.#hasRecords ||= records.length > 0
      for (const { object } of records) {
        const value = atomicValueOf(object)?.value
        const record = value && decodeRecord(value)
        // Without a membership, the row keys of grouped buckets are unknown.
        if (record === undefined || !('parts' in record) || state === undefined) continue
        if (record.state === 'done') await this.#log.add([touchesOf(record, { state })], 'taken')
        else this.#open.push(touchesOf(record, { state }))
      }
      yield records.length === 0 ? page : page.filter(({ rowKey }) => !isRecordRowKey(rowKey))
    }
  }

  /** After all rows were read. */
  async *writes(): AsyncGenerator<Page> {
    if (this.standing === 'whole') await this.#log.add(this.#open, 'taken')
    yield* this.#log.writes()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#log[Symbol.asyncDispose]()
  }
}

/** The directory of a former member, or one that its member has given up, may have keys that were deleted since. */
function areMajority(stores: readonly Store[], state: ClusterState): boolean {
  const members = presentMembers(state)
  const voters: string[] = []
  for (const { state: own, nodeId, isDamaged, hasAtomicKeys } of stores) {
    const member = members.find(({ id }) => id === nodeId)
    const isCurrent =
      member !== undefined && own !== undefined && factsOf(own, member.id)?.boot === member.boot
    if (!isCurrent && hasAtomicKeys) return false
    if (isCurrent && !isDamaged && !member.incomplete) voters.push(member.id)
  }
  const ring = new Ring(state)
  return ring.owners.every((_, partition) =>
    ring
      .listsOf(partition)
      .every((list) => list.filter((id) => voters.includes(id)).length >= quorum(list.length)),
  )
}
