/**
 * The operator's pace, as an entry of the cluster register. A pace for a limited time lies on top of the lasting one,
 * which returns when that time is over. Each node tells that by the cluster's time, so nothing is written at the end.
 */
import type { Pace } from '../../common/status/cluster-json.js'
import { PACES } from '../../common/status/terms.js'
import { ByteReader, ByteWriter } from '../../formats/bytes.js'
import { record, text, u53 } from '../../formats/layout.js'
import { unlessMalformed } from '../../formats/records.js'

export const PACE_ENTRY = 'pace'

export interface PaceSetting {
  readonly lasting: Pace
  /** It holds for `forMs` from `setMs` on, by the cluster's time. */
  readonly timed: Pace
  readonly setMs: number
  readonly forMs: number
}

export interface PaceInEffect {
  readonly pace: Pace
  /** Only for a pace that ends: when, and which pace follows. */
  readonly untilMs: number | undefined
  readonly afterwards: Pace | undefined
}

const DEFAULT: PaceSetting = { lasting: 'normal', timed: 'normal', setMs: 0, forMs: 0 }

export function withPace(before: PaceSetting, pace: Pace, wallMs: number, forMs = 0): PaceSetting {
  return { lasting: forMs > 0 ? before.lasting : pace, timed: pace, setMs: Math.floor(wallMs), forMs }
}

/** A timed pace from far in the future was set by wrong clocks. It must not hold until that time has come. */
export function paceAt({ lasting, timed, setMs, forMs }: PaceSetting, wallMs: number): PaceInEffect {
  return Math.abs(wallMs - setMs) < forMs
    ? { pace: timed, untilMs: setMs + forMs, afterwards: lasting }
    : { pace: lasting, untilMs: undefined, afterwards: undefined }
}

const NAME = text(32)
/** A pace that only a later build knows counts as normal. */
const PACE = { write: NAME.write, read: (body: ByteReader) => knownPace(NAME.read(body)) }
const SETTING = record<PaceSetting>({ lasting: PACE, timed: PACE, setMs: u53, forMs: u53 })

function knownPace(name: string): Pace {
  return PACES.find((pace) => pace === name) ?? 'normal'
}

export function encodePace(setting: PaceSetting): Uint8Array {
  const writer = new ByteWriter(64)
  SETTING.write(writer, setting)
  return writer.take()
}

/** The default if the entry is missing or unreadable. Later builds may append fields. */
export function decodePace(bytes: Uint8Array | undefined): PaceSetting {
  return (bytes && unlessMalformed(() => SETTING.read(new ByteReader(bytes)))) ?? DEFAULT
}
