/** Who uses the cluster: the tables that `rotunda top` and the dashboard share, and the doctor's check. */

import { hostName } from '../../common/core-names.js'
import type { ActivityJson, SlowRequestJson } from '../../common/status/activity-json.js'
import type { CallerNameJson, HotSpotJson } from '../../common/status/cluster-json.js'
import { CALLER_FIGURES, KEY_FIGURES } from '../../common/status/terms.js'
import { joinNames } from '../../common/status/wording.js'
import { bytesText } from '../amounts.js'
import type { Check } from '../finding.js'
import { bucketLabel } from './usage.js'

const FIRST_ROWS = 10
/** Well below the tenth that is promised, since figures are estimates. */
const NOTABLE_SHARE = 0.05
/** A node under load counts one request in 32, as 32. So a key with a smaller share needs ten such samples. */
const SMALL_SHARE = 0.01
const SURE_REQUESTS = 320

export interface ActivityTable {
  readonly title: string
  readonly head: readonly string[]
  /** The number of columns with figures. They come first, so that a long name does not push them out of sight. */
  readonly figures: number
  readonly rows: readonly (readonly string[])[]
}

/** Only those that have rows. */
export function activityTables(activity: ActivityJson): ActivityTable[] {
  const { callers, slow } = activity
  const tables = [
    {
      title: 'Heaviest callers',
      head: ['Requests', 'Rows', 'Bytes', 'Refused', 'Connections', 'Watches', 'Caller'],
      figures: CALLER_FIGURES.length,
      rows: notableRows(callers, CALLER_FIGURES, (one) => [callerLabel(one)]),
    },
    {
      title: 'Heaviest keys',
      head: ['Requests', 'Bytes', 'Bucket', 'Key'],
      figures: KEY_FIGURES.length,
      rows: notableRows(heavyKeys(activity), KEY_FIGURES, (one) => [bucketLabel(one), keyLabel(one)]),
    },
    {
      title: 'Slowest requests',
      head: ['Took', 'At (UTC)', 'Member', 'Operation', 'Bucket', 'Caller', 'Key'],
      figures: 1,
      rows: slow
        .slice(0, FIRST_ROWS)
        .map((one) => [
          `${one.ms} ms`,
          one.at.slice(11, 19),
          one.member,
          one.error === undefined ? one.operation : `${one.operation} (${one.error})`,
          bucketLabel({ ...one, bucket: one.bucket ?? '', atomic: one.atomic ?? false }),
          callerLabel(one),
          keyLabel(one),
        ]),
    },
  ]
  return tables.filter(({ rows }) => rows.length > 0)
}

export function activityNotes(activity: ActivityJson): string[] {
  const { callers, keys, problems } = activity
  if (callers.every(({ requests }) => requests === 0))
    return ['No requests for data were counted in the last minute.', ...problems]
  const isEven = keys.length > 0 && heavyKeys(activity).length === 0
  return [...(isEven ? ['No key stands out: the load is spread over many.'] : []), ...problems]
}

/** Under an even load, the first keys of a ranking are only those that were sampled. */
function heavyKeys({ keys, total }: ActivityJson): ActivityJson['keys'] {
  return keys.filter((key) => {
    const share = key.requests >= SURE_REQUESTS ? SMALL_SHARE : NOTABLE_SHARE
    return key.requests > share * total.requests || key.bytes > share * total.bytes
  })
}

/** The first rows, and later ones with a large share of any figure. */
function notableRows<Figure extends string, Row extends Record<Figure, number>>(
  rows: readonly Row[],
  figures: readonly Figure[],
  namesOf: (row: Row) => string[],
): string[][] {
  const totals = figures.map((figure) => rows.reduce((sum, row) => sum + row[figure], 0))
  const isLarge = (row: Row) => figures.some((figure, at) => row[figure] > NOTABLE_SHARE * totals[at]!)
  return rows
    .filter((row, rank) => rank < FIRST_ROWS || isLarge(row))
    .map((row) => [
      ...figures.map((figure) => (figure === 'bytes' ? bytesText(row[figure]) : `${row[figure]}`)),
      ...namesOf(row),
    ])
}

function callerLabel({ token, subject, certificate, address }: CallerNameJson): string {
  const from = address === undefined ? '' : ` from ${address}`
  if (subject !== undefined) return `subject ${JSON.stringify(subject)} of token ${token}${from}`
  if (token !== undefined) return `token ${token}${from}`
  if (certificate !== undefined) return `certificate ${JSON.stringify(certificate)}${from}`
  return address === undefined ? 'the program that runs the node' : `address ${address}`
}

function keyLabel({ key = '', key64 }: Pick<SlowRequestJson, 'key' | 'key64'>): string {
  return key64 === undefined ? key : `base64url:${key64}`
}

/** One finding for each caller or key that dominates busy members, and one for the slow members that have none. */
export const hotSpots: Check = ({ members, hotSpots: named = [] }) => {
  // Requests that wait for a slow disk make their members look busy, however few they are.
  if (members.some(({ report }) => report?.condition.storage.slowMs)) return []
  const spots = members.flatMap(
    ({ name, report }) => named.find(({ member }) => member === name) ?? report?.condition.hotSpot ?? [],
  )
  return [...new Set(spots.map(causeOf))].map((cause) => {
    const own = spots.filter((spot) => causeOf(spot) === cause)
    const names = [...new Set(own.map(({ member }) => hostName(member)))]
    const busy = `${joinNames(names)} ${names.length === 1 ? 'is' : 'are'} busy`
    if (cause === '')
      return {
        urgency: 'soon',
        members: names,
        problem: `${busy}: many requests are slow for lack of CPU, and no heavy caller or key is the cause`,
        remedy:
          'See "rotunda top", and look for other programs on the machine. Or add cores or nodes: docs/operate/overload.md#overload',
      }
    const percent = Math.min(
      ...own.flatMap(({ callerPercent = 100, keyPercent = 100 }) => [callerPercent, keyPercent]),
    )
    return {
      urgency: 'soon',
      members: names,
      problem: `${busy}: ${percent} % of the clients' load ${cause}`,
      remedy:
        'See "rotunda top". If this load is not meant, stop it: docs/operate/troubleshooting.md#the-cluster-is-slow',
    }
  })
}

function causeOf({ caller, key, keyPercent }: HotSpotJson): string {
  const target = key ? `the key ${JSON.stringify(keyLabel(key))} of ${bucketLabel(key)}` : 'one key'
  return [caller && `is by ${callerLabel(caller)}`, keyPercent && `goes to ${target}`]
    .filter(Boolean)
    .join(' and ')
}
