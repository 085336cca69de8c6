/** Checks of what requests get, which probes do not show: failures at clients, and members that do not answer peers. */

import { hostName } from '../../common/core-names.js'
import type { ClientsJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { count, duration } from '../amounts.js'
import { type Check, type Finding, perHost } from '../finding.js'
import { processesByHost } from '../members.js'
import type { Survey } from '../survey.js'

/** Fewer failures, or a smaller share, are normal: a member that stops takes some requests with it. */
const MIN_FAILURES = 3
const MIN_SHARE = 0.01
/** Failures are over if requests have been served since, and none has failed for this long. */
const OVER_SECONDS = 10

const CAUSES: Readonly<Record<string, { readonly words: string; readonly remedy: string }>> = {
  QUORUM_UNMET: {
    words: 'refused for lack of a quorum',
    remedy:
      'Too few replicas could read or write. Look for the cause in the other findings, and in the logs at condition-began; "rotunda explain BUCKET KEY" asks each replica',
  },
  TIMEOUT: {
    words: 'timed out',
    remedy:
      'Look for a heavy caller with "rotunda top", a slow disk, or a link that drops large packets; "rotunda explain BUCKET KEY" times each replica',
  },
  STORAGE_FULL: {
    words: 'refused for full disks',
    remedy: 'Make room on the disks, delete keys, or add a node',
  },
  OVERLOADED: {
    words: 'refused for overload',
    remedy: 'Send fewer requests at a time, or add a node: docs/operate/overload.md#overload',
  },
  NOT_READY: {
    words: 'refused as not ready',
    remedy:
      'Ask /health/ready of each member for the reason. A node also refuses writes just after a pause; queries need a built index',
  },
  INTERNAL: { words: 'met a bug', remedy: 'Report the lines of its log with "bug" or "request-failed"' },
}

/** The failures of one kind of request at one member, with all its processes. */
export interface FailedRequests {
  readonly name: string
  readonly kind: ClientsJson['kind']
  readonly requests: number
  readonly failed: number
  /** The most frequent first. */
  readonly causes: ClientsJson['causes']
  readonly lastFailedSeconds: number
  readonly isOver: boolean
  /** A lone caller was only told to slow down, and is being served. */
  readonly isBackpressure: boolean
}

/** Members at which a notable share of reads or of writes has failed in the last minute. */
export function failedRequests({ members }: Survey): readonly FailedRequests[] {
  const floods = members.flatMap(({ report }) => report?.condition.floods ?? [])
  const isLoneCaller = floods.length > 0 && floods.every(({ isAlone }) => isAlone)
  return processesByHost(members).flatMap((host) => {
    const notable = host.flatMap(({ report }) => report?.condition.clients ?? []).filter(isNotable)
    return (['write', 'read'] as const).flatMap((kind) => {
      const all = notable.filter((clients) => clients.kind === kind)
      if (all.length === 0) return []
      const causes = new Map<string, number>()
      for (const { code, requests } of all.flatMap((clients) => clients.causes))
        causes.set(code, (causes.get(code) ?? 0) + requests)
      return {
        name: host[0].name,
        kind,
        requests: sum(all),
        failed: sum(all.flatMap((clients) => clients.causes)),
        causes: [...causes]
          .map(([code, requests]) => ({ code, requests }))
          .sort((one, other) => other.requests - one.requests),
        lastFailedSeconds: Math.min(...all.map(({ lastFailedSeconds }) => lastFailedSeconds)),
        isOver: all.every((clients) => clients.lastFailedSeconds >= OVER_SECONDS && clients.servedSince > 0),
        isBackpressure:
          isLoneCaller && causes.size === 1 && (causes.get('OVERLOADED') ?? sum(all)) < sum(all),
      }
    })
  })
}

function sum(counted: readonly { readonly requests: number }[]): number {
  return counted.reduce((total, { requests }) => total + requests, 0)
}

function isNotable({ requests, causes }: ClientsJson): boolean {
  const failed = sum(causes)
  return failed === requests || (failed >= MIN_FAILURES && failed >= MIN_SHARE * requests)
}

export const failingClients: Check = (survey) =>
  failedRequests(survey).map(({ name, kind, requests, failed, causes, lastFailedSeconds, ...state }) => {
    const { isOver, isBackpressure } = state
    const why = causes.map(({ code, requests }) => `${requests} ${CAUSES[code]?.words ?? 'failed'} (${code})`)
    const last = isOver ? `; none for ${duration(lastFailedSeconds)}` : ''
    return {
      urgency: isOver || isBackpressure ? 'later' : 'now',
      members: [name],
      problem: `${failed} of ${count(requests, kind)} at ${name} failed in the last minute: ${why.join(', ')}${last}`,
      remedy: CAUSES[causes[0]!.code]?.remedy ?? 'See docs/operate/troubleshooting.md#clients-get-errors',
    }
  })

/** One finding for each caller that is refused because it has the most requests under way. The worst comes first. */
export const floodingCallers: Check = ({ members }) => {
  const floods = members
    .flatMap(({ name, report }) =>
      (report?.condition.floods ?? []).map((one) => ({ ...one, at: hostName(name) })),
    )
    .sort((one, other) => other.refused - one.refused)
  return [...new Set(floods.map(({ caller }) => caller))].flatMap((caller): Finding | [] => {
    const own = floods.filter((one) => one.caller === caller)
    const names = [...new Set(own.map(({ at }) => at))].sort()
    const refused = own.reduce((total, one) => total + one.refused, 0)
    const underWay = Math.max(...own.map((one) => one.underWay))
    const lastSeconds = Math.min(...own.map((one) => one.lastRefusedSeconds))
    const isOver = lastSeconds >= OVER_SECONDS
    const figures = `up to ${underWay} requests at a time, ${refused} refused`
    const isAlone = own.every((one) => one.isAlone)
    if (isAlone && isOver) return []
    if (isAlone)
      return {
        urgency: 'later',
        members: names,
        problem: `${caller} sends more than ${joinNames(names)} can take, and holds up no other caller: ${figures}`,
        remedy: 'The client library slows down and repeats them. If its calls fail, make fewer at a time',
      }
    const verb = isOver
      ? `flooded ${joinNames(names)} until ${duration(lastSeconds)} ago`
      : `floods ${joinNames(names)}`
    return {
      urgency: isOver ? 'later' : 'now',
      members: names,
      problem: `${caller} ${verb}: ${figures}`,
      remedy:
        'It is refused first. Make it send fewer requests at a time, or add a node: docs/operate/overload.md#overload',
    }
  })
}

const WATCH_REMEDY =
  'End the watches that are not needed, watch a prefix instead of many keys, or give it more memory: docs/reference/limits.md#memory-budgets'
const CROWD_REMEDY =
  'More users have come than fit; their server goes first. Raise the limit, or add a node: docs/operate/overload.md#connections'
const SHORTAGES = {
  connections: {
    words: 'connections',
    remedy:
      'Look for a program that makes clients and never closes them, or raise the limit: docs/operate/overload.md#connections',
  },
  watches: { words: 'watches', remedy: WATCH_REMEDY },
  subscriptions: { words: 'watches of the keys that it stores', remedy: WATCH_REMEDY },
}

/** One finding for each member and each thing that it has no room for. */
export const shortages: Check = (survey) =>
  Object.entries(SHORTAGES).flatMap(([kind, { words, remedy }]) =>
    perHost(({ name }, condition) => {
      const shortage = condition.shortages.find(({ of }) => of === kind)
      if (shortage === undefined) return false
      const { refused, closed, lastSeconds, heaviest } = shortage
      const isOver = lastSeconds >= OVER_SECONDS
      const state = isOver
        ? `had no room for more ${words} ${duration(lastSeconds)} ago`
        : `has no room for more ${words}`
      const counts = [refused > 0 && `${refused} refused`, closed > 0 && `${closed} closed for new ones`]
      const who = heaviest == null ? '' : `; ${heaviest.caller} holds ${heaviest.holds}`
      const users = heaviest?.subjects ? `, for ${count(heaviest.subjects, 'subject')}` : ''
      return {
        urgency: refused > 0 && !isOver ? 'now' : 'soon',
        problem: `${name} ${state}: ${counts.filter(Boolean).join(', ')}${who}${users}`,
        remedy: kind === 'connections' && users !== '' ? CROWD_REMEDY : remedy,
      }
    })(survey),
  )

export const PROBES_ONLY_REMEDY =
  'Look for a link between the peer ports that drops large packets (MTU), and for an overloaded machine'

/** One finding for each member that others wait for in vain. */
export const unansweredRequests: Check = ({ members }) => {
  const complaints = members.flatMap(({ name, report }) =>
    (report?.condition.unanswered ?? []).map((one) => ({ ...one, by: hostName(name) })),
  )
  return processesByHost(members).flatMap((host): Finding[] => {
    const own = complaints.filter(({ id }) => host.some((process) => process.id === id))
    if (own.length === 0) return []
    const { name } = host[0]
    const by = [...new Set(own.map((one) => one.by))]
    const unanswered = own.reduce((total, one) => total + one.unanswered, 0)
    return [
      {
        urgency: 'now',
        members: [name, ...by],
        problem: `${name} answers probes, but not requests: ${unanswered} of the last ${sum(own)} from ${joinNames(by)} got no answer`,
        remedy: PROBES_ONLY_REMEDY,
      },
    ]
  })
}
