/**
 * Checks of hint replay, anti-entropy and tombstone GC. Stalls caused by a down member are not reported: the member
 * is.
 */
import { bytesText, duration } from '../amounts.js'
import { allMembersHealthy, type Check, perMember } from '../finding.js'
import { withReason } from '../members.js'

const HINTS_STALLED_SECONDS = 5 * 60
/** An anti-entropy round takes minutes in a large cluster, and may first wait ten minutes for hint replay. */
const COMPARED_SECONDS = 30 * 60
const GC_STALLED_SECONDS = 30 * 60

const hintsNearLimit = perMember(({ name }, { hints: { bytes, limitBytes } }) => {
  return (
    bytes > limitBytes / 2 && {
      urgency: 'soon',
      problem: `${name} keeps ${bytesText(bytes)} of hints for others; its limit is ${bytesText(limitBytes)}`,
      remedy:
        'Its log names these members at hints-waiting: see that they are up and can write. Keep its directory: hints may be the only copies of writes',
    }
  )
})

const hintsStuck = perMember(({ name }, { hints: { stillSeconds } }, { pendingHints }) => {
  return (
    pendingHints > 0 &&
    stillSeconds >= HINTS_STALLED_SECONDS && {
      urgency: 'later',
      problem: `${name} has replayed none of its ${pendingHints} hints for ${duration(stillSeconds)}, with every member up`,
      remedy: 'Look at its disk, and in its log for hint-damaged and storage-row-unreadable',
    }
  )
})

const neverCompared = perMember(({ name }, { comparedSeconds, storage: { tablesDamaged } }) => {
  return (
    comparedSeconds >= COMPARED_SECONDS &&
    tablesDamaged === 0 && {
      urgency: 'later',
      problem: `${name} has partitions that were not compared with other owners for ${duration(comparedSeconds)}`,
      remedy:
        'Look in its log for trees-building: it reads all its rows first; otherwise check how busy its disk is',
    }
  )
})

const gcStalled = perMember(({ name }, { reapingStillSeconds }, { tombstones, reapingStoppedBy }) => {
  const because = reapingStoppedBy.map(withReason).join(', ')
  return (
    tombstones > 0 &&
    reapingStillSeconds >= GC_STALLED_SECONDS && {
      urgency: 'later',
      problem: `tombstone GC on ${name} has removed nothing for ${duration(reapingStillSeconds)}${because && `: ${because}`}`,
      remedy: because
        ? 'This only costs disk space; check why those members do not answer: docs/reference/deleted-data.md#deletes-and-tombstones'
        : 'This only costs disk space; see what keeps a tombstone, such as frequent reads of its key: docs/reference/deleted-data.md#how-long-a-tombstone-stays',
    }
  )
})

export const hints: Check = (survey) => {
  const full = hintsNearLimit(survey)
  return full.length > 0 || !allMembersHealthy(survey) ? full : hintsStuck(survey)
}

export const antiEntropy: Check = (survey) => (allMembersHealthy(survey) ? neverCompared(survey) : [])

export const tombstoneGc: Check = (survey) => (allMembersHealthy(survey) ? gcStalled(survey) : [])
