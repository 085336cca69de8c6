/** What members store on, and whether they still can. */

import type { ConditionJson } from '../cluster-json.js'
import { bytesText, duration } from './amounts.js'
import { ofEachMachine } from './finding.js'

const DAY_SECONDS = 24 * 3_600

/** A forecast reaches no further than a day: it comes from what was seen in an hour. */
export const room = ofEachMachine(({ name }, { storage }) => {
  const { freeBytes, floorBytes } = storage
  if (freeBytes === null) return false
  const remedy =
    'Make room on its disk or enlarge it, but delete no file of its database; with --engine memory give it more memory'
  if (isFull(storage))
    return {
      urgency: 'now',
      problem: `${name} has no room: ${bytesText(freeBytes)} are free, and it takes no rows below ${bytesText(floorBytes)}`,
      remedy,
    }
  const leftSeconds = secondsLeft(storage)
  if (leftSeconds < DAY_SECONDS)
    return {
      urgency: 'soon',
      problem: `${name} will have no room in about ${duration(leftSeconds)}, as it went lately: ${bytesText(freeBytes)} are free`,
      remedy,
    }
  return (
    freeBytes < 2 * floorBytes && {
      urgency: 'soon',
      problem: `${name} has ${bytesText(freeBytes)} of room left, and takes no rows below ${bytesText(floorBytes)}`,
      remedy,
    }
  )
})

function isFull({ freeBytes, floorBytes }: ConditionJson['storage']): boolean {
  return freeBytes !== null && freeBytes < floorBytes
}

function secondsLeft({ freeBytes, floorBytes, shrinking }: ConditionJson['storage']): number {
  if (freeBytes === null || shrinking === null || shrinking.bytes === 0) return Number.POSITIVE_INFINITY
  return ((freeBytes - floorBytes) * shrinking.seconds) / shrinking.bytes
}

/** The first that holds: each is seen in the next ones too. */
export const disk = ofEachMachine(({ name, incomplete }, { storage }) => {
  const { state, stalledSeconds, tablesDamaged, rowsDamaged, fences } = storage
  if (state !== 'open')
    // A disk without room fences the storage as well.
    return (
      !isFull(storage) && {
        urgency: 'now',
        problem: `${name} writes nothing: its storage is ${state}`,
        remedy:
          'Look at its disk, and in its log for storage-fenced; it goes on by itself once the disk takes writes',
      }
    )
  if (stalledSeconds > 0)
    return {
      urgency: 'now',
      problem: `${name}'s disk has not finished a write for ${duration(stalledSeconds)}`,
      remedy: 'Look at the disk and at what else writes to it; other members take the writes meanwhile',
    }
  if (tablesDamaged > 0)
    return {
      urgency: 'now',
      problem: `${name} has a damaged table: it lists nothing, and is not compared with the others`,
      remedy:
        'Start members that are away: table repair goes on then; only if it does not with all members up: docs/operations.md#a-lost-disk',
    }
  if (incomplete)
    return {
      urgency: 'soon',
      problem: `${name} lost rows, and is being filled again from the others`,
      remedy: 'Stop no other member until "rotunda status" does not say rebuilding any more',
    }
  return (
    rowsDamaged + fences > 0 && {
      urgency: 'soon',
      problem: `${name} has met faults of its disk since it started: damaged rows ${rowsDamaged}, reopened storage ${fences}`,
      remedy:
        'Look at the disk: once is a warning, twice a reason to replace it. A new start of the node ends this line',
    }
  )
})
