/** The mark that a cluster has used transactions. 0.11.0 would write past their holds, so it can no longer be a member. */
import { transactionsEntry, transactionsIn } from '../buckets/reserved-entries.js'
import { type ClusterState, withBucket } from '../membership/state.js'

export function usesTransactions({ buckets }: ClusterState): boolean {
  return transactionsIn(buckets)
}

export function withTransactions(state: ClusterState): ClusterState {
  return usesTransactions(state) ? state : withBucket(state, transactionsEntry())
}
