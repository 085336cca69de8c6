/** Work in the background that should go on by itself. What waits for a member that is away is told with that member. */
import { bytesText, duration } from './amounts.js'
import { type Check, isWhole, ofEach } from './finding.js'

const HINTS_STILL_SECONDS = 5 * 60
/** A large cluster's round of comparisons takes minutes, and hints go first for ten. */
const COMPARED_SECONDS = 30 * 60
const REAPING_STILL_SECONDS = 30 * 60

const hintsNearLimit = ofEach(({ name }, { hints: { bytes, limitBytes } }) => {
  return (
    bytes > limitBytes / 2 && {
      urgency: 'soon',
      problem: `${name} keeps ${bytesText(bytes)} of hints for others, and no more than ${bytesText(limitBytes)}`,
      remedy:
        'Bring back the members that are away, and keep its directory: hints may be the only copies of writes',
    }
  )
})

const hintsStuck = ofEach(({ name }, { hints: { stillSeconds } }, { pendingHints }) => {
  return (
    pendingHints > 0 &&
    stillSeconds >= HINTS_STILL_SECONDS && {
      urgency: 'later',
      problem: `${name} has replayed none of its ${pendingHints} hints for ${duration(stillSeconds)}, with every member up`,
      remedy: 'Look at its disk, and in its log for hint-damaged and storage-row-unreadable',
    }
  )
})

const neverCompared = ofEach(({ name }, { comparedSeconds, storage: { tablesDamaged } }) => {
  return (
    comparedSeconds >= COMPARED_SECONDS &&
    tablesDamaged === 0 && {
      urgency: 'later',
      problem: `${name} has partitions that were not compared with other owners for ${duration(comparedSeconds)}`,
      remedy:
        'Look in its log for trees-building: it reads all its rows first; else ask how busy its disk is',
    }
  )
})

const tombstonesStay = ofEach(({ name }, { reapingStillSeconds }, { tombstones, reapingStoppedBy }) => {
  const because = reapingStoppedBy.map((member) => `${member.name} (${member.reason})`).join(', ')
  return (
    tombstones > 0 &&
    reapingStillSeconds >= REAPING_STILL_SECONDS && {
      urgency: 'later',
      problem: `tombstone GC on ${name} has removed nothing for ${duration(reapingStillSeconds)}${because && `: ${because}`}`,
      remedy:
        'Nothing is lost but room; look at why those members do not answer: docs/operations.md#deletes-and-tombstones',
    }
  )
})

export const hints: Check = (look) => {
  const full = hintsNearLimit(look)
  return full.length > 0 || !isWhole(look) ? full : hintsStuck(look)
}

export const comparisons: Check = (look) => (isWhole(look) ? neverCompared(look) : [])

export const deletes: Check = (look) => (isWhole(look) ? tombstonesStay(look) : [])
