/** How far partitions are on their way to other owners, for a bar and in one line beside it. */

import type { MoveJson } from '../cluster-json.js'
import { bytesText, duration } from './amounts.js'
import type { Arrived } from './arrivals.js'

/** In bytes where they are known; never all of it, for the end is when nothing moves any more. */
export function shareMoved({ partitions, left }: MoveJson, arrived: Arrived | undefined): number {
  const ofPartitions = partitions === 0 ? 0 : (partitions - left) / partitions
  const ofBytes = arrived === undefined || arrived.of === 0 ? 0 : arrived.bytes / arrived.of
  return Math.min(0.99, Math.max(ofPartitions, ofBytes))
}

export function barText(move: MoveJson, arrived: Arrived | undefined): string {
  const { partitions, left, waitsFor } = move
  const head = `${partitions - left} of ${partitions} partitions`
  const away = [...new Set(waitsFor.filter(({ isThere }) => !isThere).map(({ name }) => name))]
  const isKnown = arrived !== undefined && arrived.of > 0
  const bytes = isKnown ? `, ${shorter(bytesText(arrived.bytes), bytesText(arrived.of))}` : ''
  if (away.length === 0) return `${head}${bytes}, ${isKnown ? pace(arrived) : pacePartitions(move)}`
  const more = away.length === 1 ? ', which is away' : ` and ${away.length - 1} more, which are away`
  return `${head}${bytes}; waits for ${away[0]}${more}`
}

/** `1.2 of 3.4 MB`, where both have the same unit. */
function shorter(part: string, whole: string): string {
  const [number, unit] = part.split(' ')
  return whole.endsWith(` ${unit}`) ? `${number} of ${whole}` : `${part} of ${whole}`
}

function pace({ bytes, of, perSecond, leftSeconds }: Arrived): string {
  if (bytes >= 0.99 * of) return 'the last cutovers are being acknowledged'
  if (leftSeconds === undefined) return 'time left unknown'
  return `${bytesText(perSecond)}/s, ${duration(leftSeconds)} left`
}

function pacePartitions({ perSecond, leftSeconds }: MoveJson): string {
  if (perSecond === null || leftSeconds === null) return 'time left unknown'
  return `${perSecond.toFixed(1)} a second, ${duration(leftSeconds)} left`
}
