/** Clients that change documents through any node: they count, add, remove, set, replace, update, repeat and touch, and now and then delete or replace all. */

import { ERRORS, writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import { isBeyondRepair, readable } from '../check/copies.js'
import {
  DOCUMENTS,
  DocumentCheck,
  isDocumentRow,
  positionOf,
  type Removal,
  type SentChange,
  type Shown,
  wholeOf,
} from '../check/document-check.js'
import type { Excuse } from '../check/excuses.js'
import { rowNameOf } from '../check/row-book.js'
import { spreadOf } from '../check/spread.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import { readObject, readRow } from '../object-reader.js'
import type { Prng } from '../prng.js'
import { hasGoodClocks, losesData } from '../swarm.js'
import { LifeStories } from './document-lives.js'

const BUCKET = Buffer.from(DOCUMENTS)
const NOTHING = new Uint8Array(0)
const NO_VALUE = {
  value: NOTHING,
  attributes: NOTHING,
  context: undefined,
  operation: undefined,
  preferred: '',
}
const TIMEOUTS_MS = [100, 1_000, 3_000]
const ATTEMPTS = 4
/** So that a document's cuts suffice, with five writers. */
const DROPS = Math.floor(limits.documentCuts / 5)
const PATIENCE_MS = 120_000
/** The life of the short-lived document, and one that outlasts every run and every wrong clock. */
const SHORT_LIFE_MS = 1_500
const LONG_LIFE_MS = 1_000 * 24 * 3_600_000
/** A long-lived document is busy before it gets an expiry, which concurrent changes must then keep. */
const UNEXPIRING_CHANGES = 12
const KINDS = [
  'count',
  'count',
  'count',
  'count',
  'count',
  'count',
  'add',
  'add',
  'remove',
  'note',
  'note',
] as const

const REPLACING_KINDS = ['replace', 'move', 'append'] as const

interface Quorum {
  readonly w: 'all' | 'quorum' | 1
  readonly sloppy: boolean
}

const STRICT: Quorum = { w: 'quorum', sloppy: false }

export class DocumentScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #documents: DocumentCheck[]
  /** Documents forget names soon, and the clocks are good enough for a node to tell from a repeat's age. */
  readonly #repeatsLate: boolean
  /** Otherwise there are no deletes and no repeats after a failure: they are exact only within the names that are kept. */
  readonly #keepsAll: boolean
  #left: number
  #deletes = 0
  /** All clients rest until then, so that version vectors are pruned. */
  #restUntilMs = 0

  constructor(deps: ClientWorld, prng: Prng) {
    const { config } = deps.world
    const isSound = config.durability === 'fsync' && !losesData(config)
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#repeatsLate =
      isSound && config.documentOperations < limits.documentOperations && hasGoodClocks(config)
    this.#keepsAll = config.documentOperations === limits.documentOperations
    this.#left = config.documentRequests
    this.#documents = Array.from(
      { length: config.keys },
      (_, at) => new DocumentCheck(`d${at}`, deps.violations, { isShortLived: false }),
    )
    if (config.sessions)
      this.#documents.push(new DocumentCheck('short', deps.violations, { isShortLived: true }))
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  start(): void {
    const { config } = this.#deps.world
    for (let client = 0; client < config.documentClients; client++) this.#goOn()
    new LifeStories(this.#deps, this.#prng.split('lives'), this.#ask.bind(this), () => this.isDone).next()
  }

  stop(): void {
    this.#left = 0
  }

  /** After the faults: replicas agree without a read, and hold all that was acknowledged. Then each document is deleted, collected and begun anew. */
  finish(runUntil: RunUntil): boolean {
    const { world, violations } = this.#deps
    const until = (what: string, holds: () => boolean) => {
      if (!runUntil(world.timeline.nowMs + PATIENCE_MS, holds) && !violations.any)
        violations.add('documents', what)
      return !violations.any
    }
    const insist = (what: string, send: (done: (isOk: boolean) => void) => void) => {
      let isDone = false
      const attempt = () =>
        send((isOk) => {
          if (isOk) isDone = true
          else world.timeline.after(300, 'final request', attempt)
        })
      attempt()
      return until(`after the faults ${what} fails`, () => isDone)
    }
    return this.#documents.every((document) => {
      const { key } = document
      const agree = () => new Set(this.#objectsOf(key)).size <= 1
      // A damaged row that no replica can restore stays unreadable, and its owner cannot answer.
      const read = (done: (isOk: boolean) => void) =>
        this.#read(document, this.#isLost(key) ? 'quorum' : 'all', done)
      if (!until(`the replicas of ${key} still differ`, agree) || !insist('a read', read)) return false
      // Through a fallback that still suspects the owners, a sloppy delete would find nothing to remove.
      if (!insist('a delete', (done) => this.#delete(document, { w: 'all', sloppy: false }, done)))
        return false
      if (world.config.gcEveryMs === 0 || world.hosts.some(({ disk }) => disk.damaged.size > 0)) return true
      if (!until(`rows of ${key} stay after its delete`, () => this.#objectsOf(key).length === 0))
        return false
      const anew = new DocumentCheck(key, violations, {
        ...document.kind,
        isShortLived: false,
      })
      const change = this.#begin(anew, 'count')
      return (
        insist('a change', (done) => this.#attempt(anew, change, STRICT, true, done)) &&
        insist('a read', (done) => this.#read(anew, 'all', done))
      )
    })
  }

  #isLost(key: string): boolean {
    const { hosts } = this.#deps.world
    const isOwn = (name: string) => isDocumentRow(name) && rowNameOf(name)?.key === key
    const damaged = hosts.flatMap(({ disk }) => [...disk.damaged.keys()]).filter(isOwn)
    return damaged.some((name) => isBeyondRepair(hosts, name))
  }

  #objectsOf(key: string): string[] {
    return this.#deps.world.hosts.flatMap((host) => {
      const name = host.disk.keys().find((other) => isDocumentRow(other) && rowNameOf(other)?.key === key)
      const row = name === undefined ? undefined : readable(host, name)
      return row === undefined ? [] : [Buffer.from(readRow(row).objectBytes).toString('latin1')]
    })
  }

  #goOn(): void {
    const { timeline, config } = this.#deps.world
    const prng = this.#prng
    if (prng.chance(6 / config.documentRequests)) this.#restUntilMs = timeline.nowMs + config.spanMs / 6
    const restMs = Math.max(0, this.#restUntilMs - timeline.nowMs)
    timeline.after(restMs + prng.exponential(config.thinkMs), 'document client', () => {
      if (this.#left-- <= 0) return
      const document = prng.pick(this.#documents)
      if (prng.chance(0.15)) this.#read(document, 'quorum', () => this.#goOn())
      else if (prng.chance(this.#keepsAll ? config.deletes / 8 : 0)) this.#someDelete(document)
      else if (config.sessions && prng.chance(0.2)) this.#touch(document)
      else if (prng.chance(0.04)) this.#removeNothing(document)
      else this.#someChange(document)
    })
  }

  #someDelete(document: DocumentCheck): void {
    const send = (context?: Uint8Array) =>
      this.#delete(document, this.#someQuorum(), () => this.#goOn(), context)
    if (this.#prng.chance(0.7)) send()
    else this.#afterRead(document, (_, { object }) => send(object && versionsOf(object).context))
  }

  #someChange(document: DocumentCheck): void {
    const prng = this.#prng
    const mayDrop = document.changes.filter(({ kind }) => kind === 'drop').length < DROPS
    const sets = this.#keepsAll && prng.chance(this.#deps.world.config.replaces / 15)
    const kinds: readonly SentChange['kind'][] = prng.chance(0.3) ? REPLACING_KINDS : KINDS
    const kind = sets ? 'set' : mayDrop && prng.chance(0.05) ? 'drop' : prng.pick(kinds)
    if (kind === 'move' || kind === 'append')
      this.#afterRead(document, (read) =>
        this.#perhapsAfterDelete(document, () =>
          this.#change(document, this.#begin(document, kind, read.expiryMs !== undefined, read)),
        ),
      )
    else this.#change(document, this.#begin(document, kind, !sets && prng.chance(0.25)))
  }

  /** Other clients seldom delete between the read of an update and its write. The two may also run side by side. */
  #perhapsAfterDelete(document: DocumentCheck, update: () => void): void {
    const { timeline, config } = this.#deps.world
    if (!this.#keepsAll || !this.#prng.chance(config.deletes)) return update()
    this.#delete(document, this.#someQuorum(), () => {})
    timeline.after(this.#prng.exponential(5 * config.linkMs), 'document client', () => {
      if (!this.isDone) update()
    })
  }

  /** Reads, and leaves the other clients time to write. */
  #afterRead(document: DocumentCheck, then: (shown: Shown, found: Found) => void): void {
    const { timeline, config } = this.#deps.world
    this.#read(document, 'quorum', (_, read) => {
      if (read === undefined) return this.#goOn()
      timeline.after(this.#prng.exponential(config.thinkMs), 'document client', () => {
        if (!this.isDone) then(...read)
      })
    })
  }

  /** A removal, or an update that only removes, of a field that no document has. It must not create one. */
  #removeNothing(document: DocumentCheck): void {
    const isUpdate = this.#prng.chance(0.5)
    const change = isUpdate ? { update: { from: { none: 1 }, to: {} } } : { set: { none: null } }
    const fields = {
      ...nameOf(document),
      ...STRICT,
      change,
      operation: undefined,
      returnObject: true,
      maxValueBytes: limits.valueBytes,
    }
    const what = `an idle removal in ${document.key}`
    this.#ask<Written>(
      what,
      (host, deadlineMs, answer) =>
        host.node?.changeDocument({ ...fields, wallMs: host.timeMs(), deadlineMs }, answer),
      (outcome) => {
        const shown = outcome?.status === 'ok' ? this.#shown(document, outcome, what) : undefined
        if (shown !== undefined && shown.expiryMs === undefined) this.#deps.counters.count('idle removals')
        this.#goOn()
      },
    )
  }

  /**
   * A named change is repeated after a failure, and sometimes after a success, as if the answer had been lost. Where
   * documents keep few names, only what a strict quorum has acknowledged is repeated: every repeat then reads it.
   */
  #change(document: DocumentCheck, change: SentChange): void {
    const { world, counters } = this.#deps
    const { config } = world
    const prng = this.#prng
    const { kind } = change
    const quorum = this.#someQuorum()
    const isNamed = prng.chance(0.7)
    const attempt = () =>
      this.#attempt(document, change, quorum, isNamed, (isOk) => {
        const mayRepeat =
          isNamed && kind !== 'note' && kind !== 'set' && change.attempts < ATTEMPTS && !this.isDone
        if (mayRepeat && isOk && quorum.w !== 1 && !quorum.sloppy && this.#repeatsLate && prng.chance(0.3))
          return world.timeline.after(prng.exponential(2 * config.thinkMs), 'late repeat', attempt)
        if (!mayRepeat || !this.#keepsAll || !prng.chance(isOk ? config.retries / 4 : config.retries))
          return this.#goOn()
        counters.count('changes repeated')
        attempt()
      })
    attempt()
  }

  #someQuorum(): Quorum {
    const { config } = this.#deps.world
    return {
      w: config.weakWrites && !losesData(config) && this.#prng.chance(0.5) ? 1 : 'quorum',
      sloppy: this.#prng.chance(config.sloppiness),
    }
  }

  #begin(
    { changes }: DocumentCheck,
    kind: SentChange['kind'],
    isConditional = false,
    read?: Shown,
  ): SentChange {
    const change: SentChange = {
      id: changes.length,
      kind,
      isConditional,
      read,
      target: kind === 'note' ? '' : this.#prng.pick(['x', 'y']),
      amount: kind === 'count' ? this.#prng.pick([1, 1, 7, 1_000, -3]) : 0,
      begunMs: this.#deps.world.timeline.nowMs,
      mayBeMissed: 'not acknowledged',
      attempts: 0,
      refusals: 0,
      ackedMs: Number.POSITIVE_INFINITY,
      wallMs: 0,
      askedExpiryMs: read?.expiryMs ?? Number.POSITIVE_INFINITY,
      namings: 0,
      answerExpiryMs: 0,
      answerLog: undefined,
    }
    changes.push(change)
    return change
  }

  #attempt(
    document: DocumentCheck,
    change: SentChange,
    quorum: Quorum,
    isNamed: boolean,
    done: (isOk: boolean) => void,
  ): void {
    const { world, counters } = this.#deps
    // A document that begins anew counts from 0 again, and its tombstone may still know the old names.
    // Two of three are made up, not chosen.
    const name = `change-${change.id}-${change.begunMs}${change.id % 3 === 0 ? '' : '~'}`
    const operation = isNamed ? Buffer.from(name) : undefined
    const fields = {
      ...quorum,
      change: operatorsOf(change),
      // Released clients send no context.
      readContext: change.id % 4 === 0 ? undefined : change.read?.context,
      mustExist: change.isConditional && change.read === undefined,
      operation,
      returnObject: true,
      maxValueBytes: limits.valueBytes,
    }
    const what = `change ${change.id} (${change.kind} ${change.target}) of ${document.key}`
    const begunMs = world.timeline.nowMs
    const hasAge = this.#repeatsLate && isNamed && change.attempts > 0
    change.attempts++
    document.readBegins()
    const mayExpire = world.config.sessions && (document.kind.isShortLived || change.id >= UNEXPIRING_CHANGES)
    const namesExpiry = mayExpire && document.needsExpiry && !this.isDone
    if (namesExpiry) change.namings++
    const removal = change.kind === 'set' ? document.removing(change.begunMs, change) : undefined
    const shortened = namesExpiry ? document.shortening() : undefined
    this.#ask<Written>(
      what,
      (host, deadlineMs, answer) => {
        change.wallMs = host.timeMs()
        const ageMs = hasAge ? Math.ceil(world.timeline.nowMs - change.begunMs) : undefined
        const expiryMs = namesExpiry ? change.wallMs + lifeOf(document) : undefined
        if (expiryMs !== undefined) change.askedExpiryMs = Math.min(change.askedExpiryMs, expiryMs)
        const times = { wallMs: change.wallMs, ageMs, expiryMs, deadlineMs }
        host.node?.changeDocument({ ...fields, ...nameOf(document), ...times }, answer)
      },
      (outcome) => {
        if (outcome?.status === 'error' && (outcome.begun === false || !ERRORS[outcome.code].mayBeWritten))
          change.refusals++
        if (outcome?.status === 'error' && outcome.code === 'REPEAT_TOO_LATE')
          counters.count('repeats too late')
        if (outcome?.status === 'error') this.#checkRefusal(document, change, quorum, outcome)
        if (removal !== undefined) this.#settle(document, removal, quorum, outcome)
        if (outcome?.status !== 'ok') return done(false)
        counters.count('changes acknowledged')
        if (change.read !== undefined) counters.count('documents updated')
        shortened?.(world.timeline.nowMs)
        const mayBeOld = this.#whyMayMiss(quorum, outcome)
        if (change.attempts === 1) change.spread = spreadOf(world, nameOf(document), outcome)
        if (quorum.w !== 1) change.spread?.acknowledged(begunMs)
        // A sloppy attempt that got no answer may be the one that was applied.
        const isUnsure = quorum.sloppy && change.attempts > 1
        if (!Number.isFinite(change.ackedMs))
          change.mayBeMissed = mayBeOld ?? (isUnsure ? 'repeated change' : undefined)
        const shown = this.#shown(document, outcome, `the answer to ${what}`)
        change.answerLog = new Set(shown.log)
        change.answerExpiryMs = earliestExpiryIn(outcome)
        change.ackedMs = Math.min(change.ackedMs, world.timeline.nowMs)
        const read = { log: shown.log, begunMs, mayBeOld, latestClockMs: this.#latestClockMs(), own: change }
        document.isFresh(read, `the answer to ${what}`)
        document.falsify(read)
        done(true)
      },
    )
  }

  /** A refusal because the document is gone says as much as a read that finds nothing. */
  #checkRefusal(document: DocumentCheck, change: SentChange, { w, sloppy }: Quorum, { code }: Failure): void {
    if (code !== 'NOT_FOUND' && code !== 'DOCUMENT_CHANGED') return
    const { world, counters } = this.#deps
    counters.count(code === 'NOT_FOUND' ? 'missing documents not created' : 'updates refused')
    const mayBeOld = w === 1 ? 'small quorums' : sloppy ? 'sloppy' : world.whyQuorumsMiss(false, {})
    const where = `the refusal of change ${change.id}`
    const read = { log: [], begunMs: change.begunMs, mayBeOld, latestClockMs: this.#latestClockMs() }
    if (code === 'NOT_FOUND') document.isFresh(read, where)
    else if (mayBeOld === undefined) document.refusedUpdate(change, where)
  }

  #whyMayMiss({ w, sloppy }: Quorum, written: Written): Excuse | undefined {
    const excuse = this.#deps.world.whyQuorumsMiss(sloppy, written)
    return w === 1 ? 'small quorums' : excuse
  }

  #settle(
    document: DocumentCheck,
    removal: Removal,
    quorum: Quorum,
    outcome: Written | Failure | undefined,
  ): void {
    if (outcome?.status === 'error') removal.isRefused = writtenOf(outcome) === 'no'
    if (outcome?.status !== 'ok') return
    removal.ackedMs = this.#deps.world.timeline.nowMs
    removal.endedMs = Math.min(removal.endedMs, removal.ackedMs)
    removal.mayBeMissed = this.#whyMayMiss(quorum, outcome)
    removal.spread = spreadOf(this.#deps.world, nameOf(document), outcome)
  }

  #read(
    document: DocumentCheck,
    r: 'quorum' | 'all',
    done: (isOk: boolean, read?: [Shown, Found]) => void,
  ): void {
    const { world } = this.#deps
    const begunMs = world.timeline.nowMs
    const sloppy = r === 'quorum' && this.#prng.chance(world.config.sloppiness)
    const what = `a read of ${document.key} at r=${r}`
    document.readBegins()
    this.#ask<Found>(
      what,
      ({ node }, deadlineMs, answer) => node?.get({ ...nameOf(document), r, sloppy, deadlineMs }, answer),
      (outcome) => {
        if (outcome?.status !== 'ok') return done(false)
        const shown = this.#shown(document, outcome, what)
        const mayBeOld = world.whyQuorumsMiss(sloppy, outcome)
        const read = {
          log: shown.log,
          begunMs,
          mayBeOld,
          latestClockMs: this.#latestClockMs(),
          isFinal: r === 'all' && !world.copies.mayHaveLostWrite(),
        }
        document.isFresh(read, what)
        if (r === 'quorum') document.falsify(read)
        if (mayBeOld === undefined) document.keepsTouches(shown, begunMs, read.latestClockMs, what)
        done(true, [shown, outcome])
      },
    )
  }

  #latestClockMs(): number {
    const { allHosts } = this.#deps.world
    return Math.max(...allHosts.map(({ clock }) => clock.latestWallMs))
  }

  #delete(
    document: DocumentCheck,
    quorum: Quorum,
    done: (isOk: boolean) => void,
    context?: Uint8Array,
  ): void {
    const { timeline, removals } = this.#deps.world
    const operation = Buffer.from(`delete-${++this.#deletes}`)
    const fields = {
      ...NO_VALUE,
      context,
      operation,
      ...nameOf(document),
      ...quorum,
      kind: 'delete',
      returnObject: false,
    } as const
    document.readBegins()
    const removal = document.removing(timeline.nowMs)
    const answered = removals.follow(operation, () => {
      removal.endedMs = timeline.nowMs
    })
    this.#ask<Written>(
      `a delete of ${document.key}`,
      (host, deadlineMs, answer) =>
        host.node?.write({ ...fields, wallMs: host.timeMs(), deadlineMs }, answer),
      (outcome, timeoutMs) => {
        answered(outcome, timeoutMs)
        if (outcome?.status === 'error' && outcome.code === 'DOCUMENT_CHANGED')
          this.#deps.counters.count('document deletes refused')
        this.#settle(document, removal, quorum, outcome)
        done(outcome?.status === 'ok')
      },
    )
  }

  #touch(document: DocumentCheck): void {
    const { world, counters } = this.#deps
    const fields = { ...NO_VALUE, ...nameOf(document), ...STRICT, kind: 'touch', returnObject: true } as const
    const begunMs = world.timeline.nowMs
    let expiryMs = 0
    this.#ask<Written>(
      `a touch of ${document.key}`,
      (host, deadlineMs, answer) => {
        expiryMs = host.timeMs() + 2 * lifeOf(document)
        host.node?.write({ ...fields, wallMs: host.timeMs(), expiryMs, deadlineMs }, answer)
      },
      (outcome) => {
        const shown = outcome?.status === 'ok' ? this.#shown(document, outcome, 'a touch') : undefined
        if (shown?.expiryMs !== undefined) {
          counters.count('documents touched')
          document.touched({ begunMs, ackedMs: world.timeline.nowMs, expiryMs, log: shown.log })
        }
        this.#goOn()
      },
    )
  }

  /** Through any node. The outcome is undefined if no answer came. */
  #ask<Outcome extends { status: 'ok' }>(
    what: string,
    send: (host: SimHost, deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void,
    ended: (outcome: Outcome | Failure | undefined, timeoutMs: number) => void,
  ): void {
    const { hosts, timeline } = this.#deps.world
    const host = this.#prng.pick(hosts)
    const timeoutMs = this.#prng.pick(TIMEOUTS_MS)
    const end = (outcome?: Outcome | Failure) => {
      timeline.trace.detail(
        timeline.nowMs,
        () =>
          `${what} at ${host.name}: ${outcome?.status === 'error' ? `${outcome.code}, written: ${writtenOf(outcome)}` : `${outcome?.status}${(outcome as Found | undefined)?.sloppy ? ', sloppy' : ''}`}`,
      )
      ended(outcome, timeoutMs)
    }
    this.#caller.ask<Outcome>(
      {
        host,
        what: `${what} at ${host.name}`,
        timeoutMs,
        answered: end,
        silence: end,
      },
      (deadlineMs, answer) => send(host, deadlineMs, answer),
    )
  }

  /** What the server would answer, checked. */
  #shown(document: DocumentCheck, { object }: Found, where: string): Shown {
    const { live, context } = versionsOf(object)
    if (live.length > 1)
      this.#deps.violations.add('documents', `${where} shows ${live.length} values of ${document.key}`)
    const [{ value, seen, expiryMs = Number.POSITIVE_INFINITY } = {}] = live
    const shown: Shown = {
      log: [],
      ...(value && { ...JSON.parse(Buffer.from(value).toString()), expiryMs, seen, context }),
    }
    document.needsExpiry = expiryMs === Number.POSITIVE_INFINITY
    if (object !== undefined && readObject(object).siblings.length > 1)
      this.#deps.counters.count('documents joined')
    document.shown(shown, this.#deps.world.timeline.nowMs, where)
    return shown
  }
}

function nameOf({ key }: DocumentCheck): { bucket: Uint8Array; key: Uint8Array } {
  return { bucket: BUCKET, key: Buffer.from(key) }
}

function earliestExpiryIn({ object }: Written): number {
  const versions =
    object === undefined ? [] : readObject(object).siblings.filter(({ tombstone }) => !tombstone)
  return versions.length === 0
    ? 0
    : Math.min(...versions.map(({ expiryMs }) => expiryMs ?? Number.POSITIVE_INFINITY))
}

function lifeOf({ kind }: DocumentCheck): number {
  return kind.isShortLived ? SHORT_LIFE_MS : LONG_LIFE_MS
}

/** As the client sends it: with only the field that differs. */
function updateOf(read: Shown, field: 'position' | 'list', value: readonly number[]): Change {
  const { [field]: before, seen, expiryMs } = read
  const expiry = Number.isFinite(expiryMs) && { expiresAt: new Date(expiryMs!).toISOString() }
  return {
    update: {
      from: before ? { [field]: before } : {},
      to: { [field]: value },
      ...(seen && { seen }),
      ...expiry,
    },
  }
}

function operatorsOf({ id, kind, target, amount, read }: SentChange): Change {
  const log = [id]
  switch (kind) {
    case 'count':
      return {
        increment: { total: amount, items: { [target]: { count: amount } } },
        add: { log, items: { [target]: { by: log } } },
      }
    case 'drop':
      return { set: { items: { [target]: null } }, add: { log } }
    case 'add':
      return { add: { log, tags: [target] } }
    case 'remove':
      return { remove: { tags: [target] }, add: { log } }
    case 'set':
      return { replaceAll: { ...wholeOf(id), desired: wholeOf(id) }, add: { log } }
    case 'replace':
      return { replace: { desired: wholeOf(id) }, add: { log } }
    case 'move':
      return { ...updateOf(read!, 'position', positionOf(id)), add: { log } }
    case 'append':
      return { ...updateOf(read!, 'list', [...(read!.list ?? []), -id]), add: { log } }
    case 'note':
      return { set: { note: id }, add: { log } }
  }
}
