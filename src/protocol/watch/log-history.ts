/**
 * The change logs through which a member has kept all its rows and the same partitions. A crash takes a log's keys but
 * not this list, which is on disk. A watch whose cursor is in one of these logs can go on without them (gaps.ts).
 *
 * The list starts again when the member loses rows, since a state that was shown may have gone with them. It is empty
 * while partitions move or a replica is refilled, since other owners then take rows without logging them.
 */

import { limits } from '../../common/limits.js'
import { ByteWriter, readDigest64, writeDigest64 } from '../../formats/bytes.js'
import type { LogPosition } from '../../formats/record-fields.js'
import { logPositions } from '../../formats/record-fields.js'
import { readVersioned } from '../../formats/records.js'
import type { Digest64 } from '../../wire/messages.js'
import type { Membership } from '../membership/membership.js'
import { digestText } from '../membership/ring.js'
import { factsOf, type MemberFacts } from '../membership/state.js'
import { tagOf } from './cursor.js'

const VERSION = 1

export interface LogHistory {
  readonly ring: Digest64
  /** Oldest first: each log, with the first position in it that counts. */
  readonly logs: readonly LogPosition[]
}

/** A member has a new log after every start and every storage fault. */
export function logIdOf({ session, incarnation }: Pick<MemberFacts, 'session' | 'incarnation'>): number {
  return tagOf(`${session} ${incarnation}`)
}

/** True if no partition moves and no replica is being refilled. */
export function isSteady({ ring, state, own }: Membership): boolean {
  const isRefilled = (member: string) => factsOf(state, member)?.incomplete === true
  return ring.moving.size === 0 && !own.incomplete && !ring.members.some(isRefilled)
}

/** The history, continued by the log whose head this is. */
export function withLog({ ring, logs }: LogHistory, head: LogPosition): LogHistory {
  return { ring, logs: [...logs, head].slice(-limits.watchLogsRemembered) }
}

/** A cursor's position for a member that is away when its watch begins. It is in no log, but a history can cover it. */
export function awayMark(log: number, ring: Digest64): LogPosition {
  return { log: tagOf(`${log} ${digestText(ring)}`), seq: 0 }
}

/** True if the member has kept its rows and partitions since this position. */
export function covers({ ring, logs }: LogHistory, mark: LogPosition): boolean {
  return logs.some(({ log, seq }) =>
    log === mark.log ? seq <= mark.seq : awayMark(log, ring).log === mark.log,
  )
}

/** `boot` shows whether another run came between, perhaps of a build that keeps no history. */
export function encodeHistory({ boot, ring, logs }: LogHistory & { readonly boot: number }): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(VERSION)
  writer.u53(boot)
  writeDigest64(writer, ring)
  logPositions.write(writer, logs)
  return writer.take()
}

/** Undefined if the record is malformed. */
export function decodeHistory(bytes: Uint8Array): (LogHistory & { readonly boot: number }) | undefined {
  return readVersioned(bytes, VERSION, (reader) => ({
    boot: reader.u53(),
    ring: readDigest64(reader),
    logs: logPositions.read(reader),
  }))
}
