import type { MoveJson } from '../cluster-json.js'
import { bytesText, count, duration } from './amounts.js'
import type { Arrived } from './arrivals.js'

/** Members named in one line; of more it is said how many. */
const NAMED = 3

/** What has still to arrive, where all members were asked; else how much it is as a whole. */
function size({ bytesMoving }: MoveJson, arrived: Arrived | undefined): string {
  const bytes = arrived === undefined ? bytesMoving : arrived.of - arrived.bytes
  return bytes == null ? '' : `, about ${bytesText(bytes)}`
}

function pace({ perSecond, leftSeconds }: MoveJson, arrived: Arrived | undefined): string {
  if (arrived?.leftSeconds !== undefined)
    return `; ${bytesText(arrived.perSecond)} a second, some ${duration(arrived.leftSeconds)} left`
  if (perSecond === null) return ''
  if (leftSeconds === null) return '; time left unknown'
  return `; ${perSecond.toFixed(1)} a second, some ${duration(leftSeconds)} left`
}

/** How far the present change is, and what to do where it stands still. */
export function moveLines(move: MoveJson, arrived?: Arrived): string[] {
  const { partitions, left } = move
  const head = `${left} of ${count(partitions, 'partition')} still on the way to other owners`
  return [`${head}${size(move, arrived)}${pace(move, arrived)}`, ...standstill(move)]
}

/** One line for each member that is away and has something to do first. */
function standstill({ waitsFor }: MoveJson): string[] {
  const away = waitsFor.filter(({ isThere }) => !isThere)
  const lines = away.slice(0, NAMED).map(({ name, task, partitions }) => {
    const what = `${count(partitions, 'partition')} wait${partitions === 1 ? 's' : ''} for ${name}, which cannot be reached`
    // Only the doctor sees enough of the cluster to speak of a removal.
    return `${what}${task === 'receive' ? '' : ' and has to transfer them'}: start it, or ask "rotunda doctor"`
  })
  return away.length > NAMED ? [...lines, `… and for ${away.length - NAMED} more`] : lines
}
