/** What clients have done in some period at some processes. Tallies add up, over time and over the cluster alike. */

import { limits } from '../../../common/limits.js'
import type {
  ActivitySummary,
  CallerJson,
  HotKeyJson,
  SlowRequestJson,
  TotalJson,
} from '../../../common/status/activity-json.js'
import type { HotSpotJson } from '../../../common/status/cluster-json.js'
import { CALLER_FIGURES } from '../../../common/status/terms.js'
import { byLoad, heavyCallers, heavyKeys, loadOf } from './heavy-hitters.js'

export class ActivityTally {
  readonly keys = heavyKeys()
  readonly #callers = heavyCallers()
  readonly #subjects = heavyCallers()
  readonly #slow: SlowRequestJson[] = []
  readonly #total = { requests: 0, bytes: 0 }
  #load = 0

  constructor(parts: readonly ActivitySummary[] = []) {
    for (const { callers, subjects, keys, slow, load, total } of parts) {
      for (const row of callers) this.#callers.add(row)
      for (const row of subjects) this.#subjects.add(row)
      for (const row of keys) this.keys.add(row)
      for (const request of slow) this.addSlow(request)
      this.#addToTotal(total)
      this.#load += load
    }
  }

  addCaller(row: CallerJson): void {
    this.#load += loadOf(row)
    this.#addToTotal(row)
    if (row.subject === undefined) return this.#callers.add(row)
    this.#subjects.add(row)
    this.#callers.add({ ...row, subject: undefined })
  }

  #addToTotal({ requests, bytes }: TotalJson): void {
    this.#total.requests += requests
    this.#total.bytes += bytes
  }

  isAmongSlowest(ms: number): boolean {
    return this.#slow.length < limits.activityRanks || ms > this.#slow.at(-1)!.ms
  }

  addSlow(request: SlowRequestJson): void {
    this.#slow.splice(this.#slow.findLastIndex(({ ms }) => ms >= request.ms) + 1, 0, request)
    if (this.#slow.length > limits.activityRanks) this.#slow.pop()
  }

  summary(): ActivitySummary {
    return {
      callers: this.#callers.heaviest(),
      subjects: this.#subjects.heaviest(),
      keys: this.keys.heaviest(),
      slow: this.#slow,
      load: this.#load,
      total: { ...this.#total },
    }
  }
}

/** Callers and subjects in one list, in which nothing counts twice. */
export function callerRows({ callers, subjects }: ActivitySummary): CallerJson[] {
  const rests = callers.map((caller) => {
    const rest = { ...caller }
    for (const subject of subjects.filter(({ tokenId }) => tokenId === caller.tokenId))
      for (const figure of CALLER_FIGURES) rest[figure] = Math.max(0, rest[figure] - subject[figure])
    return rest
  })
  return [...subjects, ...rests.filter((rest) => loadOf(rest) > 0)].sort(byLoad)
}

/** The caller and the key with more than half of the load. Undefined if there is neither. */
export function dominantIn({
  callers,
  subjects,
  keys,
  load,
}: ActivitySummary): Omit<HotSpotJson, 'member'> | undefined {
  const percentOf = (row: CallerJson | HotKeyJson) => Math.round((100 * loadOf(row)) / load)
  const caller = [...subjects, ...callers].find((row) => percentOf(row) > 50)
  // Each request for a key is also a row of its caller.
  const key = keys.map((row) => ({ ...row, rows: row.requests })).find((row) => percentOf(row) > 50)
  if (caller === undefined && key === undefined) return undefined
  return {
    caller: caller && withoutFigures(caller),
    callerPercent: caller && percentOf(caller),
    key: key && withoutFigures(key),
    keyPercent: key && percentOf(key),
  }
}

function withoutFigures<Row extends Partial<CallerJson>>(row: Row) {
  const { requests, rows, bytes, refused, connections, watches, ...name } = row
  return name
}
