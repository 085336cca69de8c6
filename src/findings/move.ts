/** What people are told of partitions on their way to other owners. */
import { bytesText, count, duration } from './amounts.js'
import type { Arrived } from './arrivals.js'

interface Waiting {
  readonly name: string
  readonly task: 'hand-over' | 'let-go' | 'receive'
  readonly partitions: number
  readonly isThere: boolean
}

/** As `GET /v1/cluster` tells it. */
export interface Move {
  readonly partitions: number
  readonly left: number
  readonly perSecond: number | null
  readonly leftSeconds: number | null
  readonly rowsSent: number
  /** Nodes of earlier builds say nothing of bytes. */
  readonly bytesSent?: number
  readonly bytesMoving?: number | null
  readonly bytesArrived?: number
  readonly waitsFor: readonly Waiting[]
}

/** Members named in one line; of more it is said how many. */
const NAMED = 3

/** What has still to arrive, where all members were asked; else how much it is as a whole. */
function size({ bytesMoving }: Move, arrived: Arrived | undefined): string {
  const bytes = arrived === undefined ? bytesMoving : arrived.of - arrived.bytes
  return bytes == null ? '' : `, about ${bytesText(bytes)}`
}

function pace({ perSecond, leftSeconds }: Move, arrived: Arrived | undefined): string {
  if (arrived?.leftSeconds !== undefined)
    return `; ${bytesText(arrived.perSecond)} a second, some ${duration(arrived.leftSeconds)} left`
  if (perSecond === null) return ''
  if (leftSeconds === null) return '; time left unknown'
  return `; ${perSecond.toFixed(1)} a second, some ${duration(leftSeconds)} left`
}

/** How far the present change is, and what to do where it stands still. */
export function moveLines(move: Move, arrived?: Arrived): string[] {
  const { partitions, left } = move
  const head = `${left} of ${count(partitions, 'partition')} still on the way to other owners`
  return [`${head}${size(move, arrived)}${pace(move, arrived)}`, ...standstill(move)]
}

/** One line for each member that is away and has something to do first. */
function standstill({ waitsFor }: Move): string[] {
  const away = waitsFor.filter(({ isThere }) => !isThere)
  const lines = away.slice(0, NAMED).map(({ name, task, partitions }) => {
    const what = `${count(partitions, 'partition')} wait${partitions === 1 ? 's' : ''} for ${name}, which cannot be reached`
    // Only the doctor sees enough of the cluster to speak of a removal.
    return `${what}${task === 'receive' ? '' : ' and has to transfer them'}: start it, or ask "rotunda doctor"`
  })
  return away.length > NAMED ? [...lines, `… and for ${away.length - NAMED} more`] : lines
}
