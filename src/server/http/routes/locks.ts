/** The routes of one lock. */
import { handle } from '../../handlers.js'
import type { LockAnswer } from '../../locks.js'
import type { Exchange } from '../exchange.js'
import { defineRoute, inJson, ofOperation, sendJson } from '../route.js'
import { COUNT, NamedSchema, object, TEXT, TIME } from '../schema.js'
import { operationOf } from './values.js'

const NO_CONTENT = 204
/** Finds a waiter whose machine has gone, since no bytes flow during a wait. */
const KEEP_ALIVE_MS = 15_000

const GRANT = {
  version: { ...COUNT, description: 'The fencing token: greater than that of every earlier holder.' },
  expiresAt: { anyOf: [TIME, { type: 'null' }] },
}
const GRANTED = inJson(
  new NamedSchema(
    'LockGrant',
    object({ lease: { ...TEXT, description: 'It renews and releases the lock.' }, ...GRANT }),
  ),
)
const WRITE_ERRORS = ['QUORUM_UNMET', 'STORAGE_FULL'] as const

function answer(exchange: Exchange, { refusal, fields }: LockAnswer): void {
  if (refusal === undefined) sendJson(exchange, fields)
  else exchange.fail(refusal, { fields })
}

/** Calls `end` if the client hangs up before it is answered. The connection's idle timeout rests meanwhile. */
function onHangUp({ request: { socket }, response, answered, server }: Exchange, end: () => void): void {
  if (answered) return
  // A client that leaves may only half-close the connection, which the server allows.
  if (socket.readableEnded) return end()
  socket.setTimeout(0).setKeepAlive(true, KEEP_ALIVE_MS).once('end', end).once('close', end)
  response.prependOnceListener('finish', () =>
    socket.setTimeout(server.bounds.idleSocketMs).off('end', end).off('close', end),
  )
}

export const acquireLock = defineRoute({
  ...ofOperation('lock.acquire'),
  summary: 'Acquire a lock',
  description: 'Waiters are served in order. One that closes its connection leaves the queue.',
  headers: {
    'Rotunda-Operation': {
      description:
        'A unique text, which becomes the lease. A repeat then finds the grant of an attempt whose answer was lost.',
      schema: TEXT,
    },
  },
  answers: { 200: { description: 'Granted.', content: GRANTED } },
  errors: ['LOCK_HELD', 'LOCK_LOST', ...WRITE_ERRORS],
  work({ exchange, bucket, key, query: { ttl: ttlMs, wait: waitMs, label, timeout: timeoutMs } }) {
    const onWait = (end: () => void) => onHangUp(exchange, end)
    const given = { bucket, key, operation: operationOf(exchange), label, ttlMs, waitMs, timeoutMs, onWait }
    if (waitMs === 0) return exchange.carryOut('lock.acquire', given, (outcome) => answer(exchange, outcome))
    // A waiter takes no in-flight slot, or a crowd of them would keep the holder out.
    exchange.release()
    exchange.given = given
    const start = handle('lock.acquire', exchange.server, exchange.caller, given)
    start((outcome) =>
      exchange.attempt(() =>
        outcome.status === 'error' ? exchange.fail(outcome.code, outcome) : answer(exchange, outcome),
      ),
    )
  },
})

export const renewLock = defineRoute({
  ...ofOperation('lock.renew'),
  summary: 'Renew the lease of a lock',
  answers: { 200: { description: 'Renewed. The version stays the same.', content: GRANTED } },
  errors: ['LOCK_LOST', ...WRITE_ERRORS],
  work({ exchange, bucket, key, query, sinceMs }) {
    const given = { bucket, key, lease: query.lease, ttlMs: query.ttl, deadlineMs: sinceMs + query.timeout }
    exchange.carryOut('lock.renew', given, (outcome) => answer(exchange, outcome))
  },
})

export const releaseLock = defineRoute({
  ...ofOperation('lock.release'),
  summary: 'Release a lock',
  answers: { 204: { description: 'This lease holds the lock no longer, if it did.' } },
  errors: WRITE_ERRORS,
  work({ exchange, bucket, key, query, sinceMs }) {
    const given = { bucket, key, lease: query.lease, deadlineMs: sinceMs + query.timeout }
    exchange.carryOut('lock.release', given, () => exchange.send(NO_CONTENT, []))
  },
})

export const showLockHolder = defineRoute({
  ...ofOperation('lock.holder'),
  summary: 'Show who holds a lock',
  answers: { 200: { content: inJson(new NamedSchema('LockHolder', object({ label: TEXT, ...GRANT }))) } },
  errors: ['NOT_FOUND', 'QUORUM_UNMET'],
  work({ exchange, bucket, key, query, sinceMs }) {
    const given = { bucket, key, deadlineMs: sinceMs + query.timeout }
    exchange.carryOut('lock.holder', given, (outcome) => answer(exchange, outcome))
  },
})
