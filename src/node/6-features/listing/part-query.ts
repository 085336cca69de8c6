/**
 * A page of a query within a part of a group, such as acme/ann/. The index has the entries of all parts mixed, so a scan
 * of it would read those of others, and its pages would show where their terms lie. This lists the part's own keys
 * instead, and keeps the first ones in the order of the query.
 */

import { compareShort } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { type IndexQuery, placerOf } from '../../../protocol/indexes/query.js'
import { ASIDE_SIBLINGS, justTerm } from '../../../protocol/indexes/terms.js'
import type { Failure, Listed, ListRequest } from '../../1-base/api/requests.js'

type Done = (outcome: Listed | Failure) => void

interface Match {
  readonly key: Uint8Array
  readonly position: Uint8Array
  readonly object: Uint8Array
}

const NOTHING = new Uint8Array(0)

export class PartQuery {
  readonly #request: ListRequest
  readonly #query: IndexQuery
  readonly #list: (request: ListRequest, done: Done) => void
  readonly #done: Done
  readonly #matches: Match[] = []
  readonly #partial = new WeakSet<Uint8Array>()
  /** The first position that did not fit into the page. */
  #cutAt: Uint8Array | undefined
  #keysRead = 0

  constructor(request: ListRequest, list: (request: ListRequest, done: Done) => void, done: Done) {
    this.#request = request
    this.#query = request.query!
    this.#list = list
    this.#done = done
  }

  /** First asks the index for one term within the part, so that it fails as any query does without its index. */
  begin(): void {
    const { field, group } = this.#query
    const query = { field, group, ...justTerm(ASIDE_SIBLINGS) }
    this.#ask({ query, after: undefined, limit: 1 }, () => this.#read(undefined))
  }

  #ask(own: Pick<ListRequest, 'query' | 'values' | 'after' | 'limit'>, done: (listed: Listed) => void): void {
    const { bucket, prefix, r, deadlineMs } = this.#request
    this.#list({ bucket, prefix, r, deadlineMs, ...own }, (outcome) =>
      outcome.status === 'ok' ? done(outcome) : this.#done(outcome),
    )
  }

  #read(after: Uint8Array | undefined): void {
    this.#ask({ values: true, after, limit: limits.listPageKeys }, (listed) => {
      this.#keysRead += listed.keys.length
      if (this.#keysRead > limits.queryPartKeys) return this.#done(tooManyKeys())
      this.#take(listed)
      if (listed.next === undefined) this.#answer()
      else this.#read(listed.next)
    })
  }

  #take({ keys, objects, partial }: Listed): void {
    const { reverse = false, goesBack = false, after, limit, values } = this.#request
    const sign = reverse === goesBack ? 1 : -1
    const order = (one: Uint8Array, other: Uint8Array) => sign * compareShort(one, other)
    const place = placerOf(this.#query, reverse)
    const matches = this.#matches
    for (const [at, key] of keys.entries()) {
      const object = objects![at]!
      const position = place(key, object)
      if (position === undefined || (after && order(position, after) <= 0)) continue
      if (this.#cutAt && order(position, this.#cutAt) > 0) continue
      if (partial?.has(object)) this.#partial.add(object)
      matches.push({ key, position, object: values ? object : NOTHING })
    }
    matches.sort((one, other) => order(one.position, other.position))
    let bytes = 0
    const beyond = matches.findIndex(({ object }, at) => {
      bytes += object.length
      return at === limit || (at > 0 && bytes > limits.listValueBytes)
    })
    if (beyond > 0) this.#cutAt = matches.splice(beyond)[0]!.position
  }

  #answer(): void {
    const matches = this.#matches
    const positions = matches.map(({ position }) => position)
    const next = this.#cutAt && positions.at(-1)
    this.#done({
      status: 'ok',
      keys: matches.map(({ key }) => key),
      positions,
      ...(this.#request.values && { objects: matches.map(({ object }) => object), partial: this.#partial }),
      done: next === undefined,
      next,
    })
  }
}

function tooManyKeys(): Failure {
  return {
    status: 'error',
    code: 'TOO_LARGE',
    message: `A query within a part of a group reads all keys of that part, and this one has more than ${limits.queryPartKeys}. Give a term for each field, or make the part a group of its own.`,
  }
}
