/** What of a message is values of clients, which may be large, and what an answer says that leaves them out. */
import { remoteFailure } from '../../protocol/coordinator/forward.js'
import { type Message, ReplicaStatus } from '../../wire/messages.js'
import type { Failure } from '../requests.js'
import { OVERLOADED } from './refusals.js'

const NOTHING = new Uint8Array(0)

/** Only siblings that many replicas took in separately can grow an object so far. */
const BEYOND_ANY_FRAME: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message:
    'The siblings of this key are together too large to be passed on; ask one of its owners, and merge them.',
}

/** Bytes of values and of lists of keys; 0: a word. Asked of every message. */
export function valueBytesOf(message: Message): number {
  switch (message.type) {
    case 'replicaWrite':
    case 'replicaRow':
    case 'hintedWrite':
      return message.object.length
    case 'forwardReadDone':
    case 'forwardWriteDone':
      return message.outcome.status === 'ok' ? message.outcome.object.length : 0
    case 'forwardWrite':
      return message.value.length
    case 'rangeRows':
      return message.rows.reduce((sum, { rowKey, object }) => sum + rowKey.length + object.length, 0)
    case 'keyPage':
      return message.keys.reduce((sum, { key }) => sum + key.length, 0)
    case 'segmentKeysFound':
      return message.keys.reduce((sum, { rowKey }) => sum + rowKey.length, 0)
    case 'segmentRowsFound':
      return message.rows.reduce((sum, { object }) => sum + object.length, 0)
    default:
      return 0
  }
}

/**
 * The same answer without what it was to show, so that whoever asked knows now. `unavailable`: it will never fit; `overloaded`: it may later. Undefined where nobody waits
 * for an answer.
 */
export function withoutValues(message: Message, why: 'overloaded' | 'unavailable'): Message | undefined {
  const status = ReplicaStatus[why]
  const incomplete = true
  switch (message.type) {
    case 'replicaRow':
      return { ...message, status, object: NOTHING }
    case 'forwardReadDone':
      return {
        ...message,
        outcome: remoteFailure(why === 'overloaded' ? OVERLOADED : BEYOND_ANY_FRAME, false),
      }
    case 'forwardWriteDone':
      return message.outcome.status === 'ok'
        ? { ...message, outcome: { ...message.outcome, known: false, object: NOTHING } }
        : message
    case 'rangeRows':
      return { ...message, status, incomplete, next: NOTHING, rows: [] }
    case 'keyPage':
      return { ...message, status, incomplete, keys: [], done: true }
    case 'segmentKeysFound':
      return { ...message, status, incomplete, next: NOTHING, keys: [] }
    case 'segmentRowsFound':
      return { ...message, status, incomplete, rows: [] }
    default:
      return undefined
  }
}
