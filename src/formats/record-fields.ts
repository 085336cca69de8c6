/** Fields of a node's own records that messages carry too. */
import type { Progress } from '../common/network/hello.js'
import { WireError } from './bytes.js'
import { counted, type Field, record, repeated, text, u53 } from './layout.js'

/** How much a replica has of a partition: nothing to rely on, all but some rows that it lost, or all. */
export const Copy = { none: 0, part: 1, whole: 2 } as const
export type Copy = (typeof Copy)[keyof typeof Copy]

/** A place is the first 16 bits of a key's hash. */
export const RING_PLACES = 65_536

/** A token's id, and the wall time of its last use. */
export interface TokenUse {
  readonly id: string
  readonly atMs: number
}

export const TOKEN_USES = repeated(record<TokenUse>({ id: text(16), atMs: u53 }))

export const PROGRESS = record<Progress>({ since: u53, rounds: u53, boot: u53, commit: u53 })

/** A place in one member's change log. Both numbers have 48 bits. */
export interface LogPosition {
  /** Names the log, which is new at every start. 0: the beginning of the member's first log. */
  readonly log: number
  /** The number of the last change that is covered. */
  readonly seq: number
}

const POSITION_BYTES = 16

export const u48: Field<number> = {
  write: u53.write,
  read(body) {
    const number = body.u53()
    if (number >= 2 ** 48) throw new WireError('a position is out of range')
    return number
  },
}

export const logPosition = record<LogPosition>({ log: u48, seq: u48 })

export const logPositions = counted(logPosition, POSITION_BYTES)
