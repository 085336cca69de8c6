/** Message 170 (wire version 13): what the receiver must know of the sender to tell whether it is settled itself. */
import { familyCodec, flag, text } from './layout.js'

/** Sent on every new connection, and again when it changes. */
export interface Standing {
  readonly type: 'standing'
  readonly id: number
  /** The sender has hints to replay to the receiver. */
  readonly hasHints: boolean
  /** Between processes of one member: why the sender is not settled. Else empty. */
  readonly reason: string
}

export const STANDING_CODEC = familyCodec<Standing>({ standing: { hasHints: flag, reason: text(0xffff) } })
