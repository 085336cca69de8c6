/** The state of background work: hints, rebalancing, anti-entropy, tombstones, expired values, backups and free space. */
import { bytesText, duration } from '../diagnostics/amounts.js'
import { lastBackupIn } from '../diagnostics/storage/backups.js'
import type { Report, Survey } from '../diagnostics/survey.js'
import type { Snapshot } from './cluster-state.js'
import { html } from './dom.js'

export function backgroundPanel({ cluster, look }: Snapshot): Node {
  const reports = (look?.members ?? []).flatMap(({ name, report }) =>
    report === undefined ? [] : [{ name, ...report }],
  )
  const hints = sum(reports, ({ pendingHints }) => pendingHints)
  const tombstones = sum(reports, ({ tombstones }) => tombstones)
  const compared = reports.map(({ condition }) => condition.comparedSeconds)
  const least = reports
    .flatMap(({ name, condition }) =>
      condition.storage.freeBytes == null ? [] : [{ name, bytes: condition.storage.freeBytes }],
    )
    .sort((one, other) => one.bytes - other.bytes)[0]
  const unknown = new Set(reports.flatMap(({ condition }) => condition.unknownBacklogs))
  return html(
    'dl',
    { class: 'upkeep' },
    item(
      'Hinted handoff',
      hints === 0 ? (unknown.has('hints') ? '–' : 'none') : `${hints}`,
      hints === 0 && !unknown.has('hints')
        ? 'No member has missed a write'
        : 'Hints: writes kept for members that were down',
    ),
    item(
      'Rebalancing',
      cluster.transfers === 0 ? 'none' : `${cluster.transfers}`,
      cluster.transfers === 0
        ? 'All partitions are where they belong'
        : 'Partitions that are moving to other owners',
    ),
    item(
      'Anti-entropy',
      compared.length === 0 || unknown.has('anti-entropy') ? '–' : `${duration(Math.max(...compared))} ago`,
      unknown.has('anti-entropy')
        ? 'Some partitions have not been compared yet'
        : 'Since then, the owners of every partition were found to hold the same data',
    ),
    item(
      'Tombstones',
      unknown.has('tombstones') ? `${tombstones} or more` : `${tombstones}`,
      tombstones === 0 && !unknown.has('tombstones')
        ? 'No tombstone is left'
        : 'Tombstone GC removes them once all members have confirmed',
    ),
    expiryItem(reports, unknown.has('expiry')),
    backupItem(look?.members ?? []),
    item(
      'Disk space',
      least === undefined ? '–' : bytesText(least.bytes),
      least === undefined ? 'Not measured yet' : `Free on the disk of ${least.name}`,
    ),
  )
}

function expiryItem(reports: readonly Report[], isUnknown: boolean): Node {
  const bytes = sum(reports, ({ condition }) => condition.expiry?.bytes ?? 0)
  const growth = sum(reports, ({ condition }) => condition.expiry?.growthBytesPerHour ?? 0)
  if (bytes === 0 && isUnknown) return item('Expired values', '–', 'Not counted yet')
  if (bytes === 0) return item('Expired values', 'none', 'None is overdue for removal')
  const growing = growth === 0 ? '' : `, growing by ${bytesText(growth)} an hour`
  return item('Expired values', bytesText(bytes), `Overdue for removal${growing}`)
}

function backupItem(members: Survey['members']): Node {
  const last = lastBackupIn({ members })
  if (!last?.endedMs) return item('Last backup', 'none', 'No complete backup is recorded')
  const { ageSeconds, overdueSeconds } = last
  const limit = overdueSeconds === 0 ? 'Never counts as overdue' : `Overdue after ${duration(overdueSeconds)}`
  return item('Last backup', `${duration(ageSeconds)} ago`, limit)
}

function sum(reports: readonly Report[], of: (report: Report) => number): number {
  return reports.reduce((total, report) => total + of(report), 0)
}

function item(name: string, value: string, meaning: string): Node {
  return html(
    'div',
    {},
    html('dt', {}, name),
    html('dd', {}, html('b', {}, value), html('small', {}, meaning)),
  )
}
