/**
 * Short stories, each on a new key, in which something comes late: an attempt, a disk's answer, the step of a clear, an
 * operation or a context. A story ends early unless a majority has each of its steps.
 */
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import type { DocumentRequest, Found, WriteRequest } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { decodeBatch } from '../../../../src/wire/messages.js'
import type { ClientWorld } from '../caller.js'
import type { Excuse } from '../check/excuses.js'
import { engineKeyIn } from '../check/spread.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { hasGoodClocks } from '../swarm.js'
import {
  type Answer,
  Asker,
  attemptOf,
  fateOf,
  NOTHING,
  nameOf,
  PLAIN,
  type Run,
  type Send,
} from './update-calls.js'

/** It yields what it waits for. A wait that never resumes ends it. */
type Steps<Result = void> = Generator<(resume: (result?: unknown) => void) => void, Result, never>

const STORIES = 8
const STRICT = { w: 'quorum', sloppy: false, operation: undefined, returnObject: false } as const
const TTL_MS = 300
/** Longer than clocks differ, where they are good. */
const MARGIN_MS = limits.repeatClockMarginMs + 50
const STALL_MS = 400
const [RECONNECT_MS, CUT_MS] = [300, 800]
const CHANGES_AT_ONCE = 32

export class LateStories {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  #isStopped = false

  constructor(deps: ClientWorld, prng: Prng) {
    this.#deps = deps
    this.#prng = prng
  }

  start(): void {
    const { world } = this.#deps
    const plots = (['heldAttempt', 'heldAttempt', 'usedOperation', 'contextOfChange'] as Plot[]).concat(
      hasGoodClocks(world.config) ? ['heldAttempt', 'lateClear'] : [],
      world.config.faults.has('late-reads') ? ['stalledRead', 'stalledRead'] : [],
      world.config.faults.has('partition-single') && !world.config.chain ? ['changeOnFailedUpdate'] : [],
    )
    for (let number = 1; number <= STORIES; number++) {
      const prng = this.#prng.split(`story ${number}`)
      const steps = new Story(this.#deps, prng, `late-${number}`, () => this.#isStopped)[prng.pick(plots)]()
      const resume = (result?: unknown) => {
        if (!this.#isStopped) steps.next(result as never).value?.(resume)
      }
      world.timeline.after(world.sometime(prng) / 2, 'update client', resume)
    }
  }

  stop(): void {
    this.#isStopped = true
  }
}

type Plot =
  'heldAttempt' | 'changeOnFailedUpdate' | 'stalledRead' | 'usedOperation' | 'lateClear' | 'contextOfChange'

class Story implements Record<Plot, () => Steps> {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #asker: Asker
  readonly #key: string
  readonly #isStopped: () => boolean
  readonly #isDocument: boolean
  #operations = 0

  constructor(deps: ClientWorld, prng: Prng, key: string, isStopped: () => boolean) {
    this.#isStopped = isStopped
    this.#deps = deps
    this.#prng = prng
    this.#asker = new Asker(deps, prng.split('requests'))
    this.#key = key
    this.#isDocument = prng.chance(0.65)
  }

  /** The client ends an update without one of its attempts. That arrives when the key is back at what the update read. */
  *heldAttempt(): Steps {
    const { timeline, config } = this.#deps.world
    const prng = this.#prng
    const back = prng.pick(['update', 'set', 'delete', hasGoodClocks(config) ? 'expiry' : 'update'] as const)
    if (back === 'update' || back === 'set') yield* this.#sure('a set', this.#set({ seats: 0 }))
    const ttlMs = back === 'expiry' ? TTL_MS : undefined
    const run = { ...(yield* this.#run(1)), ttlMs }
    const begunMs = timeline.nowMs
    const retry = () => attemptOf(run, Math.ceil(timeline.nowMs - begunMs))
    const first = prng.pick(['held', 'held', 'lost', 'unanswered'] as const)
    if (first === 'unanswered') yield* this.#ask('an update whose answer is lost', attemptOf(run))
    const held = first === 'held' ? attemptOf(run) : retry()
    if (prng.chance(0.3)) yield* this.#sure('a rival', attemptOf({ ...(yield* this.#run(10)), ttlMs }))
    const fate = fateOf(yield* this.#ask('a retry', retry()), true)
    if (fate !== 'resolved' && fate !== 'void') return
    if (back === 'expiry') yield* this.#pause(TTL_MS + MARGIN_MS)
    else if (back === 'delete') yield* this.#sure('a delete', this.#write({ kind: 'delete' }))
    else if (back === 'set') yield* this.#sure('a set', this.#set({ seats: 0 }))
    else yield* this.#sure('an update back', attemptOf(yield* this.#run('to 0')))
    if (this.#isDocument && (back === 'update' || back === 'set')) yield* this.#displaceNames()
    const before = yield* this.#shown()
    yield* this.#ask('the held attempt', held)
    const after = yield* this.#shown()
    this.#deps.counters.count('held attempts judged')
    if (after !== before && after !== '' && this.#whyForgotten() === undefined)
      this.#wrong(
        `was [${before}] after the ${back}, and a held attempt of a ${fate} update made it [${after}]`,
      )
  }

  /** An update stays on its node, and a change builds on it there. Meanwhile a rival resolves, and a retry asks for its fate. */
  *changeOnFailedUpdate(): Steps {
    const { world, counters } = this.#deps
    const { timeline } = world
    yield* this.#sure('a set', this.#change({ change: { replaceAll: { seats: 0 } }, w: 'all' }))
    const read = { ...(yield* this.#run(0)), from: { seats: 0 } }
    const failing = { ...read, to: { seats: 1, failing: [1] } }
    const rival = { ...read, to: { seats: 10 }, operation: this.#madeUp() }
    const host = this.#firstOwner()
    const others = world.hosts.filter((other) => other !== host)
    if (host === undefined || others.length === 0) return
    const begunMs = timeline.nowMs
    this.#cutAtWrite(host, 20, true)
    yield* this.#ask('an update that is cut off', attemptOf(failing), { host, timeoutMs: 100 })
    yield* this.#pause(RECONNECT_MS)
    this.#cutAtWrite(host, CUT_MS, false)
    const change = this.#prng.pick([{ set: { note: 1 } }, { increment: { visits: 1 } }])
    yield* this.#ask('a change that is cut off', this.#change({ change }), { host, timeoutMs: 100 })
    // As a retry it does not go to the first owner.
    const rivalled = yield* this.#ask('a rival', attemptOf(rival, 0), { host: this.#prng.pick(others) })
    const retry = attemptOf(failing, Math.ceil(timeline.nowMs - begunMs))
    const fate = this.#prng.chance(0.7) ? fateOf(yield* this.#ask('a retry', retry), true) : 'in doubt'
    yield* this.#pause(CUT_MS)
    const shown = yield* this.#shown('all')
    const { seats, failing: part } = JSON.parse(shown)
    if (rivalled?.status === 'ok' && /note|visits/.test(shown)) counters.count('failed updates judged')
    const expected = rivalled?.status === 'ok' ? 10 : fate === 'resolved' ? 1 : seats
    if (seats !== expected || (seats === 1) !== (part !== undefined) || (seats === 1 && fate === 'void'))
      this.#wrong(`is ${shown} after an update that is ${fate}`)
  }

  /** A write of any kind times out while its node waits for a row. If it says that nothing was written, that stays true. */
  *stalledRead(): Steps {
    const { timeline } = this.#deps.world
    const prng = this.#prng
    if (prng.chance(0.5)) yield* this.#sure('a set', this.#set({ seats: 0 }))
    const update = attemptOf(yield* this.#run(1))
    const others = [
      this.#set({ seats: 1 }),
      this.#change({ change: { increment: { seats: 1 } } }),
      this.#write({ kind: 'put', value: Buffer.from('1') }),
      this.#write({ kind: 'delete' }),
    ]
    const before = yield* this.#shown()
    const host = this.#firstOwner()
    if (host === undefined || host.disk.holdRead !== undefined) return
    const untilMs = timeline.nowMs + STALL_MS
    timeline.trace.act(timeline.nowMs, `reads of ${host.name}'s disk stall for ${STALL_MS} ms`)
    host.disk.holdRead = (tell) => timeline.after(Math.max(0, untilMs - timeline.nowMs), 'stalled read', tell)
    timeline.after(STALL_MS, 'stalled read', () => {
      host.disk.holdRead = undefined
    })
    const send = prng.chance(0.5) ? update : prng.pick(others)
    const answer = yield* this.#ask('a write beside a stalled disk', send, { host, timeoutMs: 100 })
    if (answer?.status !== 'error' || writtenOf(answer) !== 'no') return
    yield* this.#pause(STALL_MS)
    const after = yield* this.#shown('all')
    if (after !== before) this.#wrong(`was [${before}], and is [${after}] after a write that wrote nothing`)
  }

  /** An update comes with the chosen operation of an earlier write. If that was an update too, only one counts. */
  *usedOperation(): Steps {
    const operation = `event-${this.#key}`
    const wasUpdate = this.#prng.chance(0.5)
    const named = { operation: Buffer.from(operation), w: this.#prng.pick(['quorum', 'all'] as const) }
    const other = this.#isDocument
      ? this.#change({ ...named, change: { set: { seats: 1 } } })
      : this.#write({ ...named, kind: 'replace', value: Buffer.from('{"seats":1}') })
    yield* this.#sure(
      'the first write',
      wasUpdate ? attemptOf({ ...(yield* this.#run(1)), operation }) : other,
    )
    if (this.#prng.chance(0.5)) yield* this.#sure('a rival', attemptOf(yield* this.#run(10)))
    const before = yield* this.#shown()
    yield* this.#ask('an update with its operation', attemptOf({ ...(yield* this.#run(1)), operation }))
    const after = yield* this.#shown()
    if (wasUpdate && after !== before) this.#wrong(`counts an operation twice: [${before}], then [${after}]`)
  }

  /** The step of a clear arrives when its client has finished elsewhere, and has written the key again. */
  *lateClear(): Steps {
    const { hosts } = this.#deps.world
    const prng = this.#prng
    const write = (seats: number, ttlMs?: number) =>
      prng.chance(0.6) ? this.#set({ seats }, ttlMs) : this.#change({ change: { set: { seats } } }, ttlMs)
    const old = prng.pick(['expired', 'expired', 'cleared', 'deleted', 'missing'] as const)
    if (old !== 'missing') yield* this.#sure('a write', write(0, old === 'expired' ? TTL_MS : undefined))
    if (old === 'deleted') yield* this.#sure('a delete', this.#write({ kind: 'delete' }))
    yield* this.#pause(TTL_MS + MARGIN_MS)
    const step = this.#write({ kind: 'delete', writtenUpToMs: prng.pick(hosts).timeMs() })
    if (old === 'cleared') yield* this.#sure('the step of a clear', step)
    yield* this.#pause(MARGIN_MS)
    yield* this.#sure('a write after the clear', write(1))
    yield* this.#ask('the held step of a clear', step)
    this.#deps.counters.count('held steps of clears judged')
    if ((yield* this.#shown()) === '')
      this.#wrong(`is gone after a late step of a clear; it was ${old} before`)
  }

  /** A client puts what it knows of a document, with the context of its last change. Another has changed it before that. */
  *contextOfChange(): Steps {
    yield* this.#sure('a change', this.#change({ change: { set: { name: 'Ada' } } }))
    yield* this.#sure("another's change", this.#change({ change: { increment: { paid: 5 } } }))
    const own = this.#prng.pick([{ set: { city: 'Bonn' } }, { replace: { city: 'Bonn' } }])
    const { context } = yield* this.#sure('a change', this.#change({ change: own }))
    const value = Buffer.from('{"name":"Ada","city":"Bonn"}')
    yield* this.#ask(
      'a put',
      this.#write({ kind: 'put', value, context: context.length > 0 ? context : undefined }),
    )
    if (!(yield* this.#shown()).includes('paid'))
      this.#wrong('has lost a field to a put that had not seen it')
  }

  /** More changes than the document remembers, which leave it as it is. Few stories afford those of the real limit. */
  *#displaceNames(): Steps {
    const { documentOperations } = this.#deps.world.config
    if (documentOperations > CHANGES_AT_ONCE && this.#prng.chance(0.9)) return
    const atOnce = Math.min(CHANGES_AT_ONCE, documentOperations + 1)
    for (let sent = 0; sent <= documentOperations; sent += atOnce)
      yield (resume) => {
        let open = atOnce
        for (let at = 0; at < atOnce; at++) {
          const send = this.#change({ change: { set: { seats: 0 } }, operation: Buffer.from(this.#madeUp()) })
          this.#asker.ask(`an idle change of ${this.#key}`, send, () => --open === 0 && resume())
        }
      }
  }

  #firstOwner(): SimHost | undefined {
    const { copies } = this.#deps.world
    return copies.hostOf(copies.listsOf(engineKeyIn(nameOf(this.#key)))[0]?.[0] ?? '')
  }

  /** Cuts the host off just as it sends the key to another owner, if that is soon. What it has sent is lost, or waits. */
  #cutAtWrite(host: SimHost, cutMs: number, isLost: boolean): void {
    const { world } = this.#deps
    const { fabric, timeline } = world
    const { onSent } = fabric
    const { bucket, key } = nameOf(this.#key)
    const rowKey = makeRowKey(bucket, key)
    let untilMs = timeline.nowMs + 100
    fabric.onSent = (frame, process, ...ends) => {
      onSent(frame, process, ...ends)
      if (process !== host.process || timeline.nowMs >= untilMs || this.#isStopped()) return
      decodeBatch(frame, (message) => {
        if (message.type === 'replicaWrite' && Buffer.compare(message.rowKey, rowKey) === 0) untilMs = 0
      })
      if (untilMs > 0) return
      timeline.trace.act(timeline.nowMs, `${host.name} is cut off for ${cutMs} ms as it sends ${this.#key}`)
      world.cutOff([host], true)
      timeline.after(cutMs, 'cut ends', () => {
        // All ways are healed after the stop. Later cuts belong to another scenario.
        if (this.#isStopped()) return
        for (const { identity } of isLost ? world.hosts : [])
          fabric.reset(host.identity.peerAddress, identity.peerAddress, 'connection reset')
        world.cutOff([host], false)
      })
    }
  }

  /** Simulated nodes remove a deleted or expired row after moments, and with it the marks of retries. */
  #whyForgotten(): Excuse | undefined {
    const wasRemoved = this.#deps.world.rows.wasRemoved(engineKeyIn(nameOf(this.#key)))
    return wasRemoved ? 'repeat after tombstone GC' : undefined
  }

  /** Reads, and runs an update that adds to the seats. */
  *#run(more: number | 'to 0'): Steps<Run> {
    const found = yield* this.#read('quorum')
    const from = JSON.parse(`${Buffer.from(versionsOf(found.object).live[0]?.value ?? NOTHING)}` || '{}')
    const to = { seats: more === 'to 0' ? 0 : (from.seats ?? 0) + more }
    return { key: this.#key, found, from: this.#isDocument ? from : undefined, to, operation: this.#madeUp() }
  }

  #madeUp(): string {
    return `${this.#key}-${++this.#operations}~`
  }

  #set(json: Record<string, number>, ttlMs?: number): Send {
    return this.#isDocument
      ? this.#change({ change: { replaceAll: json } }, ttlMs)
      : this.#write({ kind: 'replace', value: Buffer.from(JSON.stringify(json)) }, ttlMs)
  }

  #change(fields: Pick<DocumentRequest, 'change'> & Partial<DocumentRequest>, ttlMs?: number): Send {
    const request = { ...nameOf(this.#key), ...STRICT, maxValueBytes: limits.valueBytes, ...fields }
    return (host, deadlineMs, answer) => {
      const wallMs = host.timeMs()
      host.node?.changeDocument({ ...request, wallMs, expiryMs: ttlMs && wallMs + ttlMs, deadlineMs }, answer)
    }
  }

  #write(fields: Pick<WriteRequest, 'kind'> & Partial<WriteRequest>, ttlMs?: number): Send {
    const request = {
      ...nameOf(this.#key),
      ...STRICT,
      ...PLAIN,
      value: NOTHING,
      context: undefined,
      ...fields,
    }
    return (host, deadlineMs, answer) => {
      const wallMs = host.timeMs()
      host.node?.write({ ...request, wallMs, expiryMs: ttlMs && wallMs + ttlMs, deadlineMs }, answer)
    }
  }

  /** The values of the key, as one text. */
  *#shown(r: 'quorum' | 'all' = 'quorum'): Steps<string> {
    const { live } = versionsOf((yield* this.#read(r)).object)
    return live.map(({ value }) => Buffer.from(value)).join()
  }

  #read(r: 'quorum' | 'all'): Steps<Found> {
    return this.#sure<Found>('a read', ({ node }, deadlineMs, answer) =>
      node?.get({ ...nameOf(this.#key), r, sloppy: false, deadlineMs }, answer),
    )
  }

  /** The story ends here unless a majority has answered. */
  *#sure<Outcome extends Found>(what: string, send: Send<Outcome>): Steps<Outcome> {
    const answer = yield* this.#ask(what, send)
    if (answer?.status === 'ok' && this.#deps.world.whyQuorumsMiss(false, answer) === undefined) return answer
    return yield () => {}
  }

  *#ask<Outcome extends Found>(
    what: string,
    send: Send<Outcome>,
    where?: Parameters<Asker['ask']>[3],
  ): Steps<Answer<Outcome>> {
    return yield (resume) => this.#asker.ask(`${this.#key}: ${what}`, send, resume, where)
  }

  *#pause(pauseMs: number): Steps {
    yield (resume) => this.#deps.world.timeline.after(pauseMs, 'update client', resume)
  }

  #wrong(what: string): void {
    this.#deps.violations.add('late', `the key ${this.#key} ${what}`)
  }
}
