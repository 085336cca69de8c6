/** A part of a message that is too large for a frame (node/2-local/peers/large-messages.ts). */

import { rest, u32 } from '../formats/layout.js'
import { familyCodec } from './fields.js'

export interface MessagePart {
  readonly type: 'messagePart'
  /** The same for all parts of one message. */
  readonly id: number
  /** The length of the encoded message, and where in it this part begins. */
  readonly total: number
  readonly offset: number
  readonly bytes: Uint8Array
}

export const PART_CODEC = familyCodec<MessagePart>({ messagePart: { total: u32, offset: u32, bytes: rest } })
