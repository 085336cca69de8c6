/** What takes the space: a bar for each bucket, member and index. */

import type { UsageJson } from '../common/status/cluster-json.js'
import { bytesText, count } from '../diagnostics/amounts.js'
import { bucketLabel, indexLabel, sizeText, usageNotes } from '../diagnostics/load/usage.js'
import { ask } from './api.js'
import { withVisibleNames } from './data/names.js'
import { button, type Child, html } from './dom.js'

/** Each request goes to all members. */
const REFRESH_MS = 15_000
const WITHIN_MS = 10_000
const FIRST_BUCKETS = 8

export class SpacePanel {
  readonly #changed: () => void
  #usage: UsageJson | undefined
  #failure: string | undefined
  #nextMs = 0
  #showsAll = false
  #listing: object | undefined

  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** For the view Data. New figures are asked for only after a new listing. */
  usageAfter(listing: object | undefined): UsageJson | undefined {
    if (listing !== this.#listing && performance.now() >= this.#nextMs) {
      this.#listing = listing
      void this.#refresh()
    }
    return this.#usage
  }

  /** Also asks for new figures when they are due. */
  panel(): Child[] {
    if (performance.now() >= this.#nextMs && !document.hidden) void this.#refresh()
    const usage = this.#usage
    return [
      html('h2', {}, 'Disk space'),
      usage &&
        html(
          'div',
          { class: 'usage' },
          this.#buckets(usage),
          members(usage),
          usage.indexes.length > 0 && indexes(usage),
        ),
      ...(usage ? usageNotes(usage) : []).map((note) => html('p', {}, html('small', {}, note))),
      this.#failure && html('p', { class: 'refused' }, `No current figures: ${this.#failure}`),
    ]
  }

  async #refresh(): Promise<void> {
    this.#nextMs = performance.now() + REFRESH_MS
    try {
      this.#usage = await ask<UsageJson>('v1/cluster/usage', { withinMs: WITHIN_MS })
      this.#failure = undefined
    } catch (error) {
      this.#failure = (error as Error).message
    }
    this.#changed()
  }

  #buckets({ buckets }: UsageJson): Node {
    const total = buckets.reduce((sum, { bytes }) => sum + bytes, 0)
    const shown = this.#showsAll ? buckets : buckets.slice(0, FIRST_BUCKETS)
    const showAll = () => {
      this.#showsAll = true
      this.#changed()
    }
    return html(
      'div',
      {},
      html('h3', {}, 'Buckets: one copy of their values'),
      shown.map((one) =>
        bar(
          bucketLabel(withVisibleNames(one)),
          `${bytesText(one.bytes)} in ${count(one.keys, 'key')}`,
          one.bytes / total,
        ),
      ),
      shown.length < buckets.length && button(`Show all ${buckets.length}`, showAll),
    )
  }
}

function members(usage: UsageJson): Node {
  return html(
    'div',
    {},
    html('h3', {}, 'Members: database and free space'),
    usage.members.map(({ name, bytes, freeBytes }) =>
      bytes === null || freeBytes === null
        ? bar(name, sizeText(bytes), 0)
        : bar(name, `${bytesText(bytes)}, ${bytesText(freeBytes)} free`, bytes / (bytes + freeBytes)),
    ),
  )
}

function indexes(usage: UsageJson): Node {
  const total = usage.indexes.reduce((sum, { bytes }) => sum + bytes, 0)
  return html(
    'div',
    {},
    html('h3', {}, 'Indexes: all copies'),
    usage.indexes.map((one) =>
      bar(indexLabel(one), `${bytesText(one.bytes)}${one.ready ? '' : ', building'}`, one.bytes / total),
    ),
  )
}

function bar(name: string, figures: string, share: number): Node {
  return html(
    'label',
    {},
    html('b', {}, name),
    html('small', {}, figures),
    html('progress', { max: 1, value: (share || 0).toFixed(3) }),
  )
}
