/** Checks of RocksDB's background work: compaction, and the scrub. */

import { limits } from '../../common/limits.js'
import { count, duration } from '../amounts.js'
import { perHost } from '../finding.js'
import type { Survey } from '../survey.js'

export const compaction = perHost(({ name }, { storage: { tables, tablesDamaged } }) => {
  if (tables == null) return false
  const { level0Tables, backgroundErrors, compactionFails, stall } = tables
  const level0 = `${count(level0Tables, 'table')} in level 0`
  if (compactionFails || stall === 'refused') {
    const writes =
      stall === 'refused' ? 'refuses writes' : `will refuse writes at ${limits.level0Tables} tables`
    return {
      urgency: stall === 'none' ? 'soon' : 'now',
      problem: `${name} cannot compact its database (${count(backgroundErrors, 'background error')}, ${level0}), and ${writes}`,
      remedy:
        tablesDamaged > 0
          ? 'Compaction resumes once its damaged table is repaired'
          : 'It searches its tables for the cause. Check that its disk has room and takes writes, and run the doctor again in a minute',
    }
  }
  // Writes also wait for a moment whenever a flush is slow.
  return (
    stall !== 'none' &&
    level0Tables >= limits.level0Tables && {
      urgency: 'soon',
      problem: `${name} has ${stall} its writes until compaction catches up: ${level0}`,
      remedy: 'If this lasts, give it a faster disk or more memory, or add a node',
    }
  )
})

export const lateScrub = perHost(({ name }, { storage: { tables }, wallMs }) => {
  if (tables == null || tables.scrubbingSeconds <= tables.scrubPeriodSeconds) return false
  const { scrubbedMs, scrubbingSeconds, scrubPeriodSeconds } = tables
  const last =
    scrubbedMs === 0 ? 'none has ended yet' : `the last ended ${duration((wallMs - scrubbedMs) / 1_000)} ago`
  return {
    urgency: 'later',
    problem: `${name}'s scrub has taken ${duration(scrubbingSeconds)}, more than its period of ${duration(scrubPeriodSeconds)}; ${last}`,
    remedy:
      'If the node was down, it catches up. Otherwise look in its log for scrub-put-off, or raise --scrub-period: docs/reference/disk-faults.md#the-scrub',
  }
})

/** The age of the oldest last scrub among the members. Null if one has finished none, or none has tables. */
export function scrubAgeSeconds({ members }: Survey): number | null {
  const ages = members.flatMap(({ report }) => {
    const { storage, wallMs = 0 } = report?.condition ?? {}
    if (storage?.tables == null) return []
    const { scrubbedMs } = storage.tables
    return scrubbedMs === 0 ? Number.POSITIVE_INFINITY : Math.max(0, wallMs - scrubbedMs)
  })
  const oldestMs = Math.max(...ages)
  return Number.isFinite(oldestMs) ? Math.round(oldestMs / 1_000) : null
}
