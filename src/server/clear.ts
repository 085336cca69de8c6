/**
 * Clears a bucket in steps. A step lists one page of live keys and deletes each like a DELETE without a context. Nothing but
 * the cursor is kept between steps, so any node can go on where another one stopped.
 *
 * The network may hold back a step until its client has finished the clear elsewhere, and has filled the bucket again. So a
 * cursor has a time, and its step deletes no value that was begun later. The first step only fetches a cursor.
 *
 * A value from before the clear can have a later time, if its node's clock is ahead. So the next step goes back to such keys,
 * with the latest time that was seen in them. Only what is newer even then stays: it was written during the clear.
 */

import { writtenOf } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { digestOf } from '../kernel/index.js'
import type { Failure, Listed, QuorumChoice, Written } from '../node/1-base/api/requests.js'
import { call, inBatches, openCursor } from './buckets.js'
import type { ServerState } from './state.js'
import { writeRequest } from './values.js'

interface Range {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
}

interface Bound {
  /** Values that were written later are not deleted. */
  readonly wallMs: number
  /** From `nameOf`. The keys up to this one had no later value when the step before read them. */
  readonly lastSeen: string | undefined
}

export interface ClearStep extends Range {
  /** A clear within one request needs none. */
  readonly bound?: Bound | undefined
  /** It deletes nothing, and ends the clear if there is no key. */
  readonly onlyLooks?: boolean
  /** Where the step before ended; undefined at the start. */
  readonly after: Uint8Array | undefined
  readonly w: QuorumChoice | undefined
  readonly deadlineMs: number
}

export interface Cleared {
  readonly status: 'ok'
  /** Deletes that were acknowledged. */
  readonly deleted: number
  /** Where the next step begins (exclusive); undefined after the last. */
  readonly next: Uint8Array | undefined
  /** The bound of the next step, if that goes back to keys with later values. */
  readonly again?: Bound | undefined
}

const NO_BYTES = new Uint8Array(0)

/** Fails only if it deleted nothing. Otherwise it ends before the first key that failed, and the next step tries that again. */
export async function clearStep(server: ServerState, step: ClearStep): Promise<Cleared | Failure> {
  const { bucket, prefix, after, deadlineMs } = step
  // Like the read that each delete begins with.
  const { database } = server
  const properties = database.bucket(bucket)
  const isLocal = (step.w ?? properties?.w) === 'local'
  const listing = {
    bucket,
    prefix,
    after,
    limit: step.onlyLooks ? 1 : limits.clearStepKeys,
    // Without one, the listing takes a majority, or the bucket's R if that is more.
    r: isLocal ? 'local' : properties?.r === 'local' ? 'quorum' : undefined,
    deadlineMs,
    precedesWrites: true,
  } as const
  const page = await call<Listed>((done) => server.database.list(listing, done))
  if (page.status === 'error') return { ...page, begun: false }
  if (step.onlyLooks && page.keys.length > 0) return { status: 'ok', deleted: 0, next: after ?? NO_BYTES }
  const fitting = Math.ceil(limits.clearBytesAtOnce / server.database.largestRowBytes)
  const atOnce = Math.min(limits.bulkConcurrency, fitting)
  const outcomes = await inBatches(server, page.keys, deadlineMs, (key) => remove(server, step, key), atOnce)
  const deleted = outcomes.filter(({ status }) => status === 'ok').length
  const failures = outcomes.filter((outcome) => outcome.status === 'error')
  if (deleted === 0 && failures.length > 0)
    return failures.find((failure) => writtenOf(failure) === 'maybe') ?? failures[0]!
  const { lastSeen } = step.bound ?? {}
  const seenUpTo = lastSeen ? page.keys.findIndex((key) => nameOf(key) === lastSeen) : -1
  const isDone = (index: number) =>
    outcomes[index]?.status === 'ok' || (outcomes[index]?.status === 'newer' && index <= seenUpTo)
  const firstLeft = page.keys.findIndex((_, index) => !isDone(index))
  if (firstLeft < 0) return { status: 'ok', deleted, next: page.next }
  // A key that has failed was not read, so the next step knows nothing from there on.
  const read = outcomes.slice(0, failures.length > 0 ? outcomes.indexOf(failures[0]!) : undefined)
  const lastNewer = page.keys[read.findLastIndex(({ status }) => status === 'newer')]
  const wallMs = Math.max(...read.map((outcome) => (outcome.status === 'newer' ? outcome.writtenMs : 0)))
  const again = lastNewer && { wallMs, lastSeen: nameOf(lastNewer) }
  return { status: 'ok', deleted, next: page.keys[firstLeft - 1] ?? after ?? NO_BYTES, again }
}

/** A hint has no room for a whole key. */
function nameOf(key: Uint8Array): string {
  return Buffer.from(digestOf(key)).toString('base64url')
}

/** The key has a value beyond the bound, and was not deleted. */
interface Newer {
  readonly status: 'newer'
  readonly writtenMs: number
}

async function remove(
  server: ServerState,
  { bucket, w, bound, deadlineMs }: ClearStep,
  key: Uint8Array,
): Promise<Written | Newer | Failure> {
  // After a pause of this process the caller may have finished at another node, and written the key anew.
  if (server.clock.monotonicMs() >= deadlineMs) return { status: 'error', code: 'TIMEOUT', begun: false }
  const request = writeRequest(server, 'delete', { bucket, key, w, deadlineMs, writtenUpToMs: bound?.wallMs })
  const outcome = await call<Written>((done) => server.database.write(request, done))
  const writtenMs = outcome.status === 'error' ? outcome.numbers?.writtenMs : undefined
  return writtenMs === undefined ? outcome : { status: 'newer', writtenMs }
}

/** What a cursor says. */
type Position = Pick<ClearStep, 'after' | 'bound'>

/** A cursor of a listing, whose hint has the bound. Releases before 0.11.0 write none, and ignore it. Throws BAD_PARAM. */
export function clearPosition(server: ServerState, range: Range, cursor: string | undefined): Position {
  const { payload: after, hint } = openCursor(server, range, cursor) ?? {}
  const [time, lastSeen] = hint ? hint.split(' ') : []
  return {
    after: after?.length ? after : undefined,
    bound: time ? { wallMs: Number(time), lastSeen } : undefined,
  }
}

/** One step for a client, which asks for the next one with the cursor. */
export async function boundedClearStep(
  server: ServerState,
  step: Omit<ClearStep, keyof Position>,
  position: Position,
): Promise<{ status: 'ok'; deleted: number; cursor: string | null } | Failure> {
  const cleared = await clearStep(server, { ...step, ...position, onlyLooks: position.bound === undefined })
  if (cleared.status === 'error') return cleared
  const { deleted, next, again } = cleared
  const hint = `${Math.max(server.clock.wallMs(), again?.wallMs ?? 0)} ${again?.lastSeen ?? ''}`
  const cursor =
    next === undefined ? null : server.tokens.seal('cursor', step.bucket, step.prefix, hint, next)
  return { status: 'ok', deleted, cursor }
}
