/** Who uses the cluster: the tables of `rotunda top`. */

import type { ActivityJson } from '../common/status/activity-json.js'
import { type ActivityTable, activityNotes, activityTables } from '../diagnostics/load/activity.js'
import { ApiError, ask } from './api.js'
import { withVisibleNames } from './data/names.js'
import { type Child, columnHead, html } from './dom.js'

/** Each request goes to all members. */
const REFRESH_MS = 10_000

export class ActivityPanel {
  readonly #changed: () => void
  #activity: ActivityJson | undefined
  #failure: string | undefined
  #nextMs = 0

  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** Also asks for new figures when they are due. */
  panel(): Child[] {
    if (performance.now() >= this.#nextMs && !document.hidden) void this.#refresh()
    const activity = this.#activity
    const notes = activity ? activityNotes(activity) : [this.#failure]
    return [
      html('h2', {}, 'Callers and keys of the last minute'),
      ...(activity ? activityTables(activity).flatMap(tableOf) : []),
      ...notes.map((note) => html('p', {}, html('small', {}, note))),
    ]
  }

  async #refresh(): Promise<void> {
    this.#nextMs = performance.now() + REFRESH_MS
    try {
      const { keys, slow, ...rest } = await ask<ActivityJson>('v1/cluster/activity')
      this.#activity = { ...rest, keys: keys.map(withVisibleNames), slow: slow.map(withVisibleNames) }
    } catch (error) {
      const isForbidden = error instanceof ApiError && error.code === 'FORBIDDEN'
      // Each refusal would go into the audit log.
      if (isForbidden) this.#nextMs = Number.POSITIVE_INFINITY
      this.#activity = undefined
      this.#failure = isForbidden
        ? 'This needs a token with the scope admin.'
        : `No current figures: ${(error as Error).message}`
    }
    this.#changed()
  }
}

function tableOf({ title, head, figures, rows }: ActivityTable): Node[] {
  const styleOf = (column: number) => (column < figures ? 'number' : undefined)
  const heads = head.map((name, at) => columnHead(name, styleOf(at)))
  const cellsOf = (row: readonly string[]) => row.map((cell, at) => html('td', { class: styleOf(at) }, cell))
  const lines = rows.map((row) => html('tr', {}, cellsOf(row)))
  const table = html('table', {}, html('thead', {}, html('tr', {}, heads)), html('tbody', {}, lines))
  return [
    html('h3', {}, title),
    html('div', { class: 'table', role: 'region', tabindex: 0, 'aria-label': title }, table),
  ]
}
