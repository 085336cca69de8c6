/**
 * POST …/clear: all steps of a clear in one request, or with `cursor` a single one.
 *
 * A clear that takes longer than a second sends its head early, and then its count each second as part of one JSON object:
 *
 *   {"progress":[
 *   4500,
 *   9000
 *   ],"deleted":9312}
 *
 * So people see it count, programs parse it as usual, proxies keep the connection, and the node notices a client that has gone.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { ERRORS } from '../../errors.js'
import { limits } from '../../limits.js'
import type { Failure } from '../../node/requests.js'
import { clearInterval, setInterval } from '../../real-timers.js'
import { afterCursor, cursorAt } from '../bucket-list.js'
import { type Cleared, type ClearStep, clearStep } from '../clear.js'
import { asCall } from '../waves.js'
import { auditedName } from './audited.js'
import { type Exchange, errorJson } from './exchange.js'
import { inJson, jsonHeaders, sendJson } from './json.js'
import { prefixIn } from './listing.js'
import { quorum, rawText, TIMEOUT } from './query.js'
import { control } from './route.js'
import { COUNT, closedObject, listOf, Named } from './schema.js'

const FIRST_PAUSE_MS = 100
const INTERRUPTED: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'The clear was interrupted; send it again to delete the remaining keys.',
}

const CLEARED = new Named(
  'Cleared',
  closedObject(
    { deleted: { ...COUNT, description: 'Keys whose delete was acknowledged.' } },
    {
      progress: listOf(COUNT, 'The count after each second, sent while the clear works.'),
      cursor: {
        type: ['string', 'null'],
        description: 'Of a single step: for the next one; null after the last.',
      },
      error: {
        type: 'object',
        description:
          'Why it failed after the status was sent. The connection is then cut before the last chunk.',
      },
    },
  ),
)

export const clearBucket = control({
  method: 'POST',
  operation: 'clear',
  needs: 'write',
  isAudited: true,
  summary: 'Delete all keys of a bucket, or those with a prefix',
  description:
    'Needs the scopes write and read. It is not atomic: keys that are written meanwhile may stay or go. It stops when the client disconnects, and may be repeated.',
  query: {
    prefix: rawText(
      'Bytes with which the keys begin: percent-encoded UTF-8, or base64url on a buckets64 path.',
    ),
    cursor: rawText('Do a single step: empty for the first, then the cursor of the answer before.'),
    w: quorum('How many nodes must store each delete.'),
    timeout: { ...TIMEOUT, description: 'How long each step may take, in milliseconds.' },
  },
  admits: true,
  answers: { 200: { description: 'How many keys were deleted.', content: inJson(CLEARED) } },
  errors: ['QUORUM_UNMET', 'STORAGE_FULL'],
  work({ exchange, bucket, query: { cursor, w, timeout, ...query }, sinceMs }) {
    const { edge, target, audited } = exchange
    const prefix = prefixIn(query.prefix ?? '', target.base64)
    if (audited !== undefined) {
      audited.what = { prefix: auditedName(prefix) }
      audited.isPart = Boolean(cursor)
    }
    demandScopes(exchange, bucket)
    if (cursor === undefined) return new WholeClear(exchange, { bucket, prefix, w }, timeout).start()
    const after = cursor === '' ? undefined : afterCursor(edge, bucket, prefix, cursor)
    exchange.ask<Cleared>(
      asCall(edge, 'clear', () =>
        clearStep(edge, { bucket, prefix, after, w, deadlineMs: sinceMs + timeout }),
      ),
      ({ deleted, next }) => sendJson(exchange, { deleted, cursor: cursorAt(edge, bucket, prefix, next) }),
    )
  },
})

/** Counts and cursors tell which keys exist, so a clear is a read too. */
function demandScopes({ edge, caller }: Exchange, bucket: Uint8Array): void {
  if (caller === undefined) return
  edge.access.demand(caller, 'write', bucket)
  edge.access.demand(caller, 'read', bucket)
}

type Range = Pick<ClearStep, 'bucket' | 'prefix' | 'w'>

class WholeClear {
  readonly #exchange: Exchange
  readonly #range: Range
  readonly #stepMs: number
  #deleted = 0

  constructor(exchange: Exchange, range: Range, stepMs: number) {
    this.#exchange = exchange
    this.#range = range
    this.#stepMs = stepMs
  }

  start(): void {
    const exchange = this.#exchange
    const counting = setInterval(() => this.#count(), limits.clearProgressMs)
    const run = asCall<undefined>(exchange.edge, 'clear', () => this.#steps())
    run((failure) => {
      clearInterval(counting)
      exchange.release()
      exchange.attempt(() => this.#answer(failure))
    })
  }

  async #steps(): Promise<Failure | undefined> {
    const { edge, request } = this.#exchange
    let after: Uint8Array | undefined
    let failures = 0
    while (!edge.closing && !request.socket.destroyed) {
      // Revoking the token stops its clear.
      demandScopes(this.#exchange, this.#range.bucket)
      const deadlineMs = edge.clock.monotonicMs() + this.#stepMs
      const step = await clearStep(edge, { ...this.#range, after, deadlineMs })
      if (step.status === 'ok') {
        this.#deleted += step.deleted
        if (step.next === undefined) return undefined
        after = step.next
        failures = 0
        continue
      }
      // The first step fails at once, while the status can still say so.
      if (after === undefined || !ERRORS[step.code].retry || failures === limits.clearRetries) return step
      await sleep(FIRST_PAUSE_MS * 2 ** failures++)
    }
    return INTERRUPTED
  }

  #count(): void {
    const exchange = this.#exchange
    if (exchange.response.headersSent) exchange.response.write(`,\n${this.#deleted}`)
    else if (this.#deleted > 0) exchange.beginStream(jsonHeaders(), `{"progress":[\n${this.#deleted}`)
    // Until something is deleted the status stays open, however many tombstones come first.
    else exchange.request.socket.setTimeout(exchange.edge.bounds.idleSocketMs)
  }

  #answer(failure: Failure | undefined): void {
    const exchange = this.#exchange
    const deleted = this.#deleted
    if (exchange.audited !== undefined)
      exchange.audited.what = { prefix: auditedName(this.#range.prefix), deleted }
    if (exchange.response.headersSent) {
      const end = failure
        ? errorJson(failure.code, { ...failure, beside: { deleted } })
        : JSON.stringify({ deleted })
      exchange.endStream(`\n],${end.slice(1)}\n`, failure?.code)
    } else if (failure === undefined) sendJson(exchange, { deleted })
    else exchange.fail(failure.code, { ...failure, numbers: { ...failure.numbers, deleted } })
  }
}
