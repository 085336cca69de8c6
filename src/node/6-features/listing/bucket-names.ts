/**
 * Asks all members which buckets they have rows of. The rows may all be tombstones, so each member also tells its first
 * key of every bucket. Where the owners agree that the very first is live, the bucket needs no listing to prove it.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { type Answers, AskAll } from '../../../protocol/ask-all.js'
import { agreedState } from '../../../protocol/coordinator/list.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import { TOO_FEW_TO_READ } from '../../../protocol/coordinator/read.js'
import { type LayoutSource, rowKeyIn } from '../../../protocol/groups/layout.js'
import { shortfallOf } from '../../../protocol/membership/majorities.js'
import type { Ring } from '../../../protocol/membership/ring.js'
import type { KeyState } from '../../../wire/messages.js'
import type { BucketNamesRequest, BucketsFound, Failure } from '../../1-base/api/requests.js'
import type { Conversations } from '../../2-local/peers/conversations.js'
import { timed } from '../../2-local/replica/page-time.js'
import type { ListingDeps } from './listing.js'

interface BucketNamesDeps extends Pick<ListingDeps, 'clock' | 'membership'> {
  readonly conversations: Conversations
}

interface Found {
  readonly ring: Ring
  /** The members that have given a complete answer. */
  readonly complete: ReadonlySet<string>
  /** By `latin1` of a bucket's name, which sorts like the bytes: each member's first key in it. */
  readonly buckets: ReadonlyMap<string, ReadonlyMap<string, KeyState>>
}

export function askBucketNames(
  deps: BucketNamesDeps,
  { from, to, limit, deadlineMs }: BucketNamesRequest,
  done: (outcome: BucketsFound | Failure) => void,
): void {
  const { clock, membership, conversations } = deps
  const [{ ring }, nowMs] = [membership, clock.monotonicMs()]
  // From half of its time on a majority is enough, as if the others were down.
  const patientUntilMs = (nowMs + deadlineMs) / 2
  const outcome = (answers: Answers<'firstKeys'>) => outcomeOf(foundIn(answers, ring), membership, limit)
  const machine = new AskAll(conversations.nextId(), {
    members: ring.members,
    question: (id) =>
      timed(clock, { type: 'listFirstKeys', ring: ring.digest, id, from, to, limit }, deadlineMs),
    answerTypes: ['firstKeys'],
    deadlineMs,
    patientUntilMs,
    isEnough: (answers, _, nowMs) => nowMs >= patientUntilMs && outcome(answers).status === 'ok',
  })
  conversations.begin(machine, nowMs, (asked) => {
    if (asked.status === 'error') done(asked)
    else done(asked.isLate ? { status: 'error', code: 'TIMEOUT' } : outcome(asked.answers))
  })
}

function foundIn(answers: Answers<'firstKeys'>, ring: Ring): Found {
  const [complete, buckets] = [new Set<string>(), new Map<string, Map<string, KeyState>>()]
  for (const [member, message] of answers) {
    for (const { bucket, first } of message.buckets) {
      buckets.getOrInsert(latin1(bucket), new Map()).set(member, first)
    }
    if (!message.incomplete) complete.add(member)
  }
  return { ring, complete, buckets }
}

function outcomeOf(found: Found, membership: LayoutSource, limit: number): BucketsFound | Failure {
  const { ring, complete, buckets } = found
  const numbers = shortfallOf(ring.owners, 'quorum', (member) => complete.has(member))
  if (numbers !== undefined)
    return { status: 'error', code: 'QUORUM_UNMET', message: TOO_FEW_TO_READ, numbers }
  const first = [...buckets.keys()].sort().slice(0, limit)
  const names = first.map((name) => Buffer.from(name, 'latin1'))
  return {
    status: 'ok',
    names,
    live: new Set(names.filter((name) => beginsLive(found, membership, name))),
  }
}

function beginsLive(
  { ring, complete, buckets }: Found,
  membership: LayoutSource,
  bucket: Uint8Array,
): boolean {
  const firsts = buckets.get(latin1(bucket))!
  const [key] = [...firsts.values()].map((first) => first.key).sort(Buffer.compare)
  if (key === undefined) return false
  const owners = ring.ownersOf(rowKeyIn(membership, bucket, key))
  const held = owners.filter((owner) => complete.has(owner)).map((owner) => firsts.get(owner))
  const ofKey = held.map((first) => (first && Buffer.compare(first.key, key) === 0 ? first : undefined))
  return agreedState(ofKey, quorum(owners.length))?.live === true
}
