/**
 * Clients that update keys through any node, as the client does: they read, append an id, and run again if the key has
 * changed or a retry has found that the run did not count. The network holds back some attempts, and loses some answers.
 * Other clients write two of the keys blindly, and sloppily.
 */
import { limits } from '../../../../src/common/limits.js'
import type { Found, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { ClientWorld } from '../caller.js'
import { isBeyondRepair } from '../check/copies.js'
import { engineKeyIn } from '../check/spread.js'
import { type Entry, fieldsAfter, UpdateCheck, type UpdatedKind } from '../check/update-check.js'
import type { RunUntil } from '../final-phase.js'
import type { Prng } from '../prng.js'
import { insist } from '../resting-keys.js'
import { losesData } from '../swarm.js'
import { LateStories } from './late-stories.js'
import { Asker, attemptOf, type Fate, fateOf, nameOf, PLAIN, type Run } from './update-calls.js'

const KINDS: readonly UpdatedKind[] = ['document', 'plain', 'with siblings']
const [RUNS, ATTEMPTS] = [4, 4]
const PATIENCE_MS = 120_000

/** A run whose first attempt has been sent. */
interface Sent {
  readonly key: UpdateCheck
  readonly entry: Entry
  readonly run: Run
}

const keyOf = ({ kind }: Pick<UpdateCheck, 'kind'>) => `u ${kind}`

export class UpdateScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #asker: Asker
  readonly #keys: UpdateCheck[]
  readonly #stories: LateStories
  /** For each key, the last run whose client gave up its retries. */
  readonly #inDoubt = new Map<UpdateCheck, Sent>()
  /** The share of the attempts that the network holds back, and that of the answers that it loses. */
  readonly #mishaps: number
  #left: number

  constructor(deps: ClientWorld, prng: Prng) {
    const { world, violations } = deps
    this.#deps = deps
    this.#prng = prng
    this.#asker = new Asker(deps, prng.split('requests'))
    this.#stories = new LateStories(deps, prng.split('stories'))
    this.#mishaps = prng.pick([0, 0.05, 0.2])
    this.#left = world.config.updateRequests
    this.#keys = prng
      .shuffled(KINDS)
      .slice(0, prng.whole(1, KINDS.length))
      .map((kind) => new UpdateCheck(kind, engineKeyIn(nameOf(keyOf({ kind }))), world, violations))
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  start(): void {
    for (let client = 0; client < this.#deps.world.config.updateClients; client++) this.#goOn()
    this.#stories.start()
  }

  stop(): void {
    this.#left = 0
    this.#stories.stop()
  }

  /** After the faults a retry learns its fate, and every key takes an update. It then holds all that was acknowledged. */
  finish(runUntil: RunUntil): void {
    const { world, violations } = this.#deps
    const repeat = (failure: string, call: (ended: (isOver: boolean) => void) => void) => {
      let isDone = false
      const again = () =>
        call((isOver) => {
          isDone = isOver
          if (!isOver) world.timeline.after(300, 'final request', again)
        })
      again()
      if (!runUntil(world.timeline.nowMs + PATIENCE_MS, () => isDone) && !violations.any)
        violations.add('updates', `after the faults ${failure}`)
    }
    for (const key of this.#keys) {
      const name = nameOf(keyOf(key))
      if (violations.any || isBeyondRepair(world.hosts, engineKeyIn(name))) continue
      const sent = this.#inDoubt.get(key)
      if (sent !== undefined)
        repeat(`update ${sent.entry.id} of the key "${key.kind}" stays in doubt`, (ended) =>
          this.#attempt(sent, ATTEMPTS, (fate) =>
            ended(fate !== 'in doubt' || key.whyRefused() !== undefined),
          ),
        )
      repeat(`no update of the key "${key.kind}" resolves`, (ended) =>
        this.#update(key, (fate) => ended(fate === 'resolved')),
      )
      const read: Parameters<typeof insist<Found>>[3] = new Map([
        [
          key.kind,
          (node, deadlineMs, done) =>
            node.get({ ...name, r: 'all', sloppy: false, deadlineMs }, (found) =>
              done(found.status === 'ok' ? found : undefined),
            ),
        ],
      ])
      const found = violations.any ? undefined : insist(world, runUntil, PATIENCE_MS, read).get(key.kind)
      if (found !== undefined) key.atEnd(versionsOf(found.object).live)
    }
  }

  #goOn(): void {
    const { timeline, config } = this.#deps.world
    const meanMs = this.#prng.chance(0.3) ? config.spanMs / 8 : config.thinkMs
    timeline.after(this.#prng.exponential(meanMs), 'update client', () => {
      if (this.#left-- <= 0) return
      const key = this.#prng.pick(this.#keys)
      if (key.kind !== 'plain' && this.#prng.chance(0.25)) this.#writeBlindly(key)
      else this.#update(key, () => this.#goOn())
    })
  }

  #writeBlindly(key: UpdateCheck): void {
    const { config } = this.#deps.world
    const entry = key.begin('blind')
    const w = config.weakWrites && !losesData(config) && this.#prng.chance(0.5) ? 1 : 'quorum'
    const fields = {
      ...nameOf(keyOf(key)),
      w,
      sloppy: true,
      operation: undefined,
      returnObject: false,
    } as const
    this.#asker.ask<Written>(
      `blind write ${entry.id} of "${key.kind}"`,
      (host, deadlineMs, answer) => {
        const request = { ...fields, wallMs: host.timeMs(), deadlineMs }
        const [change, value] = [{ add: { blind: [entry.id] } }, Buffer.from(`[${entry.id}]`)]
        if (key.kind === 'document')
          host.node?.changeDocument({ ...request, change, maxValueBytes: limits.valueBytes }, answer)
        else host.node?.write({ ...request, ...PLAIN, kind: 'put', value, context: undefined }, answer)
      },
      (outcome) => {
        entry.isOnMajority = outcome?.status === 'ok' && w === 'quorum' && !outcome.sloppy
        if (outcome?.status === 'ok') key.end(entry, 'resolved')
        this.#goOn()
      },
    )
  }

  /** Each run has an id of its own. An operation that the caller has `chosen` serves all of them. */
  #update(key: UpdateCheck, ended: (fate: Fate) => void, runs = 1, chosen?: string): void {
    const { world } = this.#deps
    const prng = this.#prng
    const r = prng.chance(world.config.oddQuorums) ? 1 : 'quorum'
    const before = key.ended
    this.#asker.ask<Found>(
      `a read of "${key.kind}" at r=${r}`,
      (host, deadlineMs, answer) => host.node?.get({ ...nameOf(keyOf(key)), r, deadlineMs }, answer),
      (found) => {
        if (found?.status !== 'ok') return ended('refused')
        const { live } = versionsOf(found.object)
        const entry = key.beginUpdate(live, before, r === 'quorum' && !found.sloppy)
        if (runs === 1 && prng.chance(0.2)) chosen = `event-${key.kind}-${entry.id}`
        const operation = chosen ?? (prng.chance(0.85) ? `update-${key.kind}-${entry.id}~` : undefined)
        entry.isChosen = chosen !== undefined
        const run = { key: keyOf(key), found, operation, ...fieldsAfter(key.kind, live, entry) }
        world.timeline.after(prng.exponential(world.config.thinkMs / 4), 'update client', () =>
          this.#attempt({ key, entry, run }, 1, (fate) => {
            if ((fate === 'stale' || fate === 'void') && runs < RUNS)
              this.#update(key, ended, runs + 1, chosen)
            else ended(fate)
          }),
        )
      },
    )
  }

  /** Repeats a named write until its fate is known, or its client gives up. */
  #attempt(sent: Sent, count: number, ended: (fate: Fate) => void): void {
    const { world, counters } = this.#deps
    const { timeline, config } = world
    const prng = this.#prng
    const { key, entry, run } = sent
    if (count === 1) entry.sentMs = timeline.nowMs
    const what = `attempt ${count} of update ${entry.id} of "${key.kind}"`
    const send = attemptOf(run, count === 1 ? undefined : Math.ceil(timeline.nowMs - entry.sentMs))
    const told = (fate: Fate): void => {
      counters.count(`exact updates ${fate}`)
      if (count > 1 && fate === 'resolved') counters.count('exact updates resolved by a repeat')
      if (fate === 'in doubt' && run.operation !== undefined) {
        const retry = () => this.#attempt(sent, count + 1, ended)
        if (count < ATTEMPTS && prng.chance(0.9))
          return void timeline.after(prng.exponential(config.thinkMs), 'update client', retry)
        this.#inDoubt.set(key, sent)
      }
      key.end(entry, fate)
      ended(fate)
    }
    const hasMishap = () => !this.isDone && prng.chance(this.#mishaps)
    if (!hasMishap())
      return this.#asker.ask(what, send, (answer) =>
        told(hasMishap() ? 'in doubt' : fateOf(answer, count > 1)),
      )
    timeline.after(prng.exponential(4 * config.thinkMs), 'held attempt', () =>
      this.#asker.ask(`the held ${what}`, send, () => {}),
    )
    told('in doubt')
  }
}
