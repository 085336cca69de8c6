/**
 * Concurrent changes of a document can merge into a tuple that neither of them shows. A query finds it only if a majority of
 * the owners has filed it. Two write quorums share an owner, so the later write *meets* the earlier one there. That owner
 * answers with its merge, and the coordinator writes the merge to a quorum before it answers.
 *
 * Two further rounds are enough, however many write at once. Of the writes that have met another, take the one whose first
 * round ends last. All the others have a quorum by then, so its second round meets what it lacks, and its third stores that.
 * The writes that have met none are ordered, and each is either within a later one or was met by it.
 */
import { coveredBy, decodeObject, objectClock, siblingCount } from '../../kernel/index.js'
import { isDocument } from '../documents/origins.js'

export const MERGE_ROUNDS = 2

/**
 * True if a row has a version beyond the object that was merged into it, and either has a document. A put or a delete counts
 * too, since it can take one version out of a join.
 */
export function hasMet(row: Uint8Array, sent: Uint8Array): boolean {
  if (Buffer.compare(row, sent) === 0) return false
  const { siblings } = decodeObject(row)
  if (coveredBy(objectClock(sent), siblings).length === siblings.length) return false
  return siblings.some(isDocument) || decodeObject(sent).siblings.some(isDocument)
}

/** True if this row holds concurrent writes. If they are older than the index, its build must store their merge on a quorum. */
export function showsMeeting(row: Uint8Array): boolean {
  return siblingCount(row) > 1 && decodeObject(row).siblings.some(isDocument)
}
