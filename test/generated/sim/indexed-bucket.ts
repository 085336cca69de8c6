/** The requests for the keys of a bucket with indexes. Each write goes into the states of its checker. */

import { latin1 } from '../../../src/common/encoding/bytes.js'
import { writtenOf } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import { encodeAttributes, makeRowKey } from '../../../src/kernel/index.js'
import type { AtomicDone, Failure, Found, Written } from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import type { Change } from '../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../src/server/values.js'
import { bucketIn, Caller, type ClientWorld } from './caller.js'
import { ATOMIC_BUCKET } from './check/atomic-check.js'
import { isBeyondRepair } from './check/copies.js'
import {
  INDEXED,
  IndexCheck,
  type State,
  shortened,
  type Term,
  textOfValues,
  type Value,
} from './check/index-check.js'
import { ANY } from './check/linearizability.js'
import { MergeCheck } from './check/merge-check.js'
import { engineKeyIn, spreadOf } from './check/spread.js'
import { fallbackKey } from './fallback-reader.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'

/** The long ones differ only behind the part that an entry holds. */
export const TEXTS = ['', 'a', 'ab', 'é', `${'x'.repeat(256)}1`, `${'x'.repeat(256)}2`]
export const NUMBERS = [-1.5, 0, 1, 2, 3, 5]
export const TERMS: readonly Term[] = [null, false, true, -1.5, 2, ...TEXTS]

const TIMEOUT_MS = 1_500
const TTLS_MS = [300, 3_000]
const MOST_SIBLINGS = 3
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)

type Send<Outcome> = (host: SimHost, deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void
/** A change, and the fields that it leads to. */
type Edit = readonly [Change, Value['json']]
/** False if the key must not be written again. */
type Done = (goesOn: boolean) => void

export function valuesIn(object: Uint8Array | undefined): Value[] {
  return versionsOf(object).live.map(parsed)
}

function parsed({ value, expiryMs }: { value: Uint8Array; expiryMs?: number | undefined }): Value {
  return { json: JSON.parse(Buffer.from(value).toString()), expiryMs }
}

export class IndexedBucket {
  readonly check: IndexCheck
  /** Its name in rows, indexes and listings. */
  readonly stored: Uint8Array
  readonly #name: Uint8Array
  readonly #isAtomic: boolean
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  /** The merges that wait for the builds of an index. */
  readonly #early = new Map<State, MergeCheck>()
  #puts = 0

  constructor(deps: ClientWorld, prng: Prng, isAtomic: boolean) {
    this.#deps = deps
    this.#prng = prng
    this.#isAtomic = isAtomic
    this.#caller = new Caller(deps, prng.split('ways'))
    const name = bucketIn(deps.world.config, INDEXED)
    this.#name = Buffer.from(isAtomic ? `${ATOMIC_BUCKET} ${name}` : name)
    this.stored = isAtomic ? atomicBucket(this.#name) : this.#name
    this.check = new IndexCheck(deps.violations, deps.world.copies)
  }

  /** Its name tells its kind. Most keys have a group, and some a second slash. */
  newKey(): string {
    const key = `${this.#drawKind()}${this.#prng.pick(['', '/', '/', '/x/', 's/'])}${this.check.states.size}`
    this.check.created(key, this.#deps.world.timeline.nowMs)
    return key
  }

  drawGroup(): string {
    return this.#drawKind() + this.#prng.pick(['/', '/', 's/'])
  }

  #drawKind(): string {
    return this.#isAtomic ? 'atom' : this.#prng.pick(['plain', 'doc'])
  }

  write(key: string, done: Done): void {
    const { values } = this.check.states.get(key)!.at(-1)!
    const deletes = values.length > 0 && this.#prng.chance(0.15)
    const isDocument = key.startsWith('doc')
    if (this.#isAtomic) return this.#writeAtomic(key, deletes, done)
    if (isDocument && !deletes) return this.#change(key, values[0]?.json, done)
    if (!deletes && values.length < MOST_SIBLINGS && this.#prng.chance(0.3))
      return this.#put(key, undefined, values, done)
    this.#get(key, (found) => {
      if (found === undefined) return done(true)
      const context = found.object && Uint8Array.from(versionsOf(found.object).context)
      if (!deletes) return this.#put(key, context, [], done)
      const request = { kind: 'delete', context, value: NOTHING, attributes: NOTHING } as const
      this.#record(
        key,
        { values: [], ackedMs: NEVER },
        (host, deadlineMs, answer) =>
          host.node?.write({ ...this.#common(host, key), ...request, deadlineMs }, answer),
        done,
      )
    })
  }

  /**
   * Queries must see a sloppy write once no disk has a hint of its key, unless a hint may have been lost. Documents wait
   * for `settle`: the result of a sloppy change depends on what it could read.
   */
  noteDeliveries(): void {
    const { world, counters } = this.#deps
    for (const [state, { isBuiltSince }] of this.#early) {
      if (!isBuiltSince) continue
      state.mayLackMerge = undefined
      this.#early.delete(state)
      counters.count('merges owed after a build')
    }
    for (const [key, states] of this.check.states) {
      for (const { spread } of states) spread?.look()
      const state = states.at(-1)!
      if (state.mayBeMissed !== 'sloppy' || key.startsWith('doc')) continue
      const hints = [false, true].map((byGroup) =>
        fallbackKey(latin1(makeRowKey(this.stored, Buffer.from(key), byGroup))),
      )
      const sentMs = state.ackedMs - 2 * TIMEOUT_MS
      if (
        world.allHosts.some(
          (host) => hints.some((hint) => host.disk.get(hint)) || world.copies.hasLostSince(host, sentMs),
        )
      )
        continue
      Object.assign(state, { mayBeMissed: undefined, ackedMs: world.timeline.nowMs })
      counters.count('indexed hints delivered')
    }
  }

  /** Once the replicas agree: the key's only state becomes what a read shows. */
  settle(key: string, done: () => void): void {
    const settled = (values: Value[]) => {
      this.check.states.set(key, [{ values, ackedMs: 0 }])
      done()
    }
    if (this.#isUnreadable(key)) return settled([])
    if (!this.#isAtomic) return this.#get(key, (found) => found && settled(valuesIn(found.object)))
    const request = { bucket: this.#name, key: Buffer.from(key), operation: { kind: 'get' } } as const
    this.ask<AtomicDone>(
      `get of ${key}`,
      ({ node }, deadlineMs, answer) => node?.atomic({ ...request, deadlineMs }, answer),
      (outcome) => {
        if (outcome?.status === 'ok' && outcome.result === 'read')
          settled(outcome.current ? [parsed({ value: outcome.current.value })] : [])
      },
    )
  }

  /** A sole owner keeps a damaged row, as does one of two if the key is atomic. Every quorum needs that owner. */
  #isUnreadable(key: string): boolean {
    const { hosts, n } = this.#deps.world
    return (
      n < (this.#isAtomic ? 3 : 2) &&
      isBeyondRepair(hosts, engineKeyIn({ bucket: this.stored, key: Buffer.from(key) }))
    )
  }

  /** Through any node. The outcome is undefined if no answer came. */
  ask<Outcome extends { status: 'ok' }>(
    request: string,
    send: Send<Outcome>,
    ended: (outcome: Outcome | Failure | undefined, host: SimHost, where: string) => void,
  ): void {
    const { world } = this.#deps
    const host = this.#prng.pick(world.up().length > 0 ? world.up() : world.hosts)
    const what = `${shortened(request)} at ${host.name}`
    const end = (outcome?: Outcome | Failure) => {
      const result = outcome?.status === 'error' ? (outcome.reason ?? outcome.code) : outcome?.status
      world.timeline.trace.detail(world.timeline.nowMs, () => `${what}: ${result}`)
      ended(outcome, host, what)
    }
    this.#caller.ask<Outcome>(
      { host, what, timeoutMs: TIMEOUT_MS, answered: end, silence: end },
      (deadlineMs, answer) => send(host, deadlineMs, answer),
    )
  }

  #get(key: string, done: (found: Found | undefined) => void): void {
    const request = { bucket: this.#name, key: Buffer.from(key), sloppy: false }
    this.ask<Found>(
      `get of ${key}`,
      ({ node }, deadlineMs, answer) => node?.get({ ...request, deadlineMs }, answer),
      (outcome) => done(outcome?.status === 'ok' ? outcome : undefined),
    )
  }

  /** The id keeps equal values from being taken for one write. */
  #drawJson() {
    const prng = this.#prng
    const tags = prng.shuffled(TERMS).slice(0, prng.pick([0, 1, 2, 5]))
    return {
      id: ++this.#puts,
      v: prng.pick(TERMS),
      in: { tags },
      ...(prng.chance(0.7) && { n: prng.pick(NUMBERS) }),
    }
  }

  #put(key: string, context: Uint8Array | undefined, kept: readonly Value[], done: Done): void {
    const { sessions, sharesKeys } = this.#deps.world.config
    // The final phase of other seeds does not wait for expired rows to leave.
    const expires = (sessions || sharesKeys) && this.#prng.chance(0.3)
    const value: { json: Value['json']; expiryMs?: number } = { json: this.#drawJson() }
    const attributes = encodeAttributes({ contentType: 'application/json', contentEncoding: '', meta: [] })
    const request = {
      kind: 'put',
      context,
      value: Buffer.from(JSON.stringify(value.json)),
      attributes,
    } as const
    const send: Send<Written> = (host, deadlineMs, answer) => {
      if (expires) value.expiryMs = host.timeMs() + this.#prng.pick(TTLS_MS)
      host.node?.write(
        { ...this.#common(host, key), ...request, expiryMs: value.expiryMs, deadlineMs },
        answer,
      )
    }
    this.#record(key, { values: [...kept, value], ackedMs: NEVER }, send, done)
  }

  #writeAtomic(key: string, deletes: boolean, done: Done): void {
    const json = this.#drawJson()
    const put = {
      kind: 'put',
      value: Buffer.from(JSON.stringify(json)),
      attributes: NOTHING,
      ttlMs: 0,
    } as const
    const operation = { ...(deletes ? { kind: 'delete' as const } : put), expects: ANY, name: undefined }
    const request = { bucket: this.#name, key: Buffer.from(key), operation }
    const send: Send<AtomicDone> = ({ node }, deadlineMs, answer) =>
      node?.atomic({ ...request, deadlineMs }, answer)
    this.#record(key, { values: deletes ? [] : [{ json }], ackedMs: NEVER }, send, done)
  }

  #change(key: string, json: Value['json'] | undefined, done: Done): void {
    const [n, tags] = [json?.n ?? 0, json?.in?.tags ?? []]
    const term = this.#prng.pick([...TERMS, ...tags].filter((one) => one !== null))
    const stateWith = (fields: Value['json']): State => ({
      values: [{ json: { ...json, ...fields } }],
      ackedMs: NEVER,
    })
    const send = (change: Change, fields: Value['json']) =>
      this.#record(key, stateWith(fields), this.#sender(key, change), done)
    const set: Edit = [{ set: { v: term } }, { v: term }]
    const increment: Edit = [{ increment: { n: 1 } }, { n: n + 1 }]
    const member: Edit = tags.includes(term)
      ? [{ remove: { in: { tags: [term] } } }, { in: { tags: tags.filter((one) => one !== term) } }]
      : [{ add: { in: { tags: [term] } } }, { in: { tags: [...tags, term] } }]
    if (this.#deps.world.config.tuples && this.#prng.chance(0.4)) {
      const edits = this.#prng.shuffled([set, increment, member]).slice(0, this.#prng.whole(2, 3))
      return this.#changeTogether(key, edits, stateWith, done)
    }
    const act = this.#prng.pick([set, set, member, member, member, increment, 'increments' as const])
    if (act !== 'increments') send(...act)
    else this.#incrementTwice(key, stateWith({ n: n + 1 }), stateWith({ n: n + 2 }), done)
  }

  /** Each edit has a field of its own. Only the state with all of them becomes certain. */
  #changeTogether(key: string, edits: Edit[], stateWith: (fields: Value['json']) => State, done: Done): void {
    const subsets = edits.reduce<Value['json'][]>(
      (all, [, fields]) => all.concat(all.map((some) => ({ ...some, ...fields }))),
      [{}],
    )
    const parts = subsets.slice(1, -1).map(stateWith)
    const withAll: State = { ...stateWith(subsets.at(-1)!), parts }
    this.check.states.get(key)!.push(...parts, withAll)
    const merge = new MergeCheck(this.#deps, this.stored, key)
    const answers: (Written | Failure | undefined)[] = []
    for (const [change] of edits)
      this.ask<Written>(
        `change of ${key} by ${JSON.stringify(change)}`,
        this.#sender(key, change),
        (outcome) => {
          if (answers.push(outcome) < edits.length) return
          if (!answers.every((answer) => answer?.status === 'ok')) return done(false)
          for (const answer of answers) withAll.mayBeMissed ??= this.#deps.world.whySloppy(true, answer)
          withAll.ackedMs = this.#deps.world.timeline.nowMs
          this.#judgeMerge(withAll, merge)
          done(!withAll.mayBeMissed)
        },
      )
  }

  #judgeMerge(state: State, merge: MergeCheck | undefined): void {
    if (merge === undefined || state.mayBeMissed) return
    state.mayLackMerge = merge.acknowledged(
      (object) => textOfValues(valuesIn(object)) === textOfValues(state.values),
    )
    if (state.mayLackMerge === 'merge before the index') this.#early.set(state, merge)
  }

  /** At once, so that owners may each have one of the two. */
  #incrementTwice(key: string, withOne: State, sum: State, done: Done): void {
    const withBoth = { ...sum, halfway: withOne, parts: [withOne] }
    this.check.states.get(key)!.push(withOne, withBoth)
    const merge = this.#deps.world.config.tuples ? new MergeCheck(this.#deps, this.stored, key) : undefined
    const open = [withOne, withBoth]
    let left = open.length
    const ended = (outcome: Written | Failure | undefined) => {
      if (outcome?.status === 'ok') this.#acknowledge(key, open.shift()!, outcome)
      withBoth.mayBeMissed ??= withOne.mayBeMissed
      if (open.length === 0) this.#judgeMerge(withBoth, merge)
      if (--left === 0) done(open.length === 0 && !withBoth.mayBeMissed)
    }
    for (const which of ['one', 'another'])
      this.ask(`${which} increment of ${key}`, this.#sender(key, { increment: { n: 1 } }), ended)
  }

  #sender(key: string, change: Change): Send<Written> {
    return (host, deadlineMs, answer) =>
      host.node?.changeDocument(
        { ...this.#common(host, key), change, maxValueBytes: limits.valueBytes, deadlineMs },
        answer,
      )
  }

  #common(host: SimHost, key: string) {
    const { sloppiness } = this.#deps.world.config
    const sloppy = this.#prng.chance(sloppiness)
    return {
      bucket: this.#name,
      key: Buffer.from(key),
      wallMs: host.timeMs(),
      sloppy,
      operation: undefined,
      preferred: '',
      returnObject: false,
    }
  }

  #record(key: string, state: State, send: Send<Written | AtomicDone>, done: Done): void {
    const states = this.check.states.get(key)!
    states.push(state)
    this.ask(
      `write of ${key} to ${JSON.stringify(state.values.map(({ json }) => json))}`,
      send,
      (outcome) => {
        const isRefused = outcome?.status === 'error' && writtenOf(outcome) === 'no'
        if (isRefused) states.pop()
        if (outcome?.status === 'ok') this.#acknowledge(key, state, outcome)
        done(isRefused || (outcome?.status === 'ok' && state.mayBeMissed !== 'sloppy'))
      },
    )
  }

  #acknowledge(key: string, state: State, answer: Written | AtomicDone): void {
    const { world } = this.#deps
    state.ackedMs = world.timeline.nowMs
    if (!('result' in answer))
      state.spread = spreadOf(world, { bucket: this.#name, key: Buffer.from(key) }, answer)
    state.mayBeMissed = world.whySloppy(true, 'result' in answer ? {} : answer)
  }
}
