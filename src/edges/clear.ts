/**
 * Clearing a bucket in steps. A step lists one page of live keys and deletes each like a DELETE without a context.
 * Nothing but the last key is kept between steps, so any node can go on where another one stopped.
 */

import { limits } from '../limits.js'
import type { Failure, Listed, QuorumChoice, Written } from '../node/requests.js'
import type { Edge } from './edge.js'
import { call, inWaves } from './waves.js'
import { writeRequest } from './writes.js'

export interface ClearStep {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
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
}

const NO_BYTES = new Uint8Array(0)

/** Fails only if it deleted nothing. Otherwise it ends before the first key that failed, and the next step tries that again. */
export async function clearStep(edge: Edge, step: ClearStep): Promise<Cleared | Failure> {
  const { bucket, prefix, after, deadlineMs } = step
  const listing = { bucket, prefix, after, limit: limits.clearStepKeys, deadlineMs, precedesWrites: true }
  const page = await call<Listed>((done) => edge.database.list(listing, done))
  if (page.status === 'error') return page
  const outcomes = await inWaves(edge, page.keys, deadlineMs, (key) => remove(edge, step, key))
  const deleted = outcomes.filter(({ status }) => status === 'ok').length
  if (deleted === page.keys.length) return { status: 'ok', deleted, next: page.next }
  if (deleted === 0) return outcomes[0] as Failure
  const firstLeft = page.keys.findIndex((_, index) => outcomes[index]?.status !== 'ok')
  return { status: 'ok', deleted, next: page.keys[firstLeft - 1] ?? after ?? NO_BYTES }
}

function remove(
  edge: Edge,
  { bucket, w, deadlineMs }: ClearStep,
  key: Uint8Array,
): Promise<Written | Failure> {
  // After a pause of this process the caller may have finished at another node, and written the key anew.
  if (edge.clock.monotonicMs() >= deadlineMs) return Promise.resolve({ status: 'error', code: 'TIMEOUT' })
  const request = writeRequest(edge, 'delete', { bucket, key, w, deadlineMs })
  return call((done) => edge.database.write(request, done))
}
