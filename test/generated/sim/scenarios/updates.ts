/**
 * Clients that update keys through any node, as the client does: they read, append their id, and run again if the key has
 * changed. Other clients write two of the keys blindly, and sloppily.
 */
import { createHash } from 'node:crypto'
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import type { Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import { isBeyondRepair } from '../check/copies.js'
import { DOCUMENTS } from '../check/document-check.js'
import { engineKeyIn } from '../check/spread.js'
import { type Entry, UpdateCheck, type UpdatedKind } from '../check/update-check.js'
import type { RunUntil } from '../final-phase.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'
import { insist } from '../resting-keys.js'
import { losesData } from '../swarm.js'

const KINDS: readonly UpdatedKind[] = ['document', 'plain', 'with siblings']
const NOTHING = new Uint8Array(0)
const TIMEOUTS_MS = [100, 1_000, 3_000]
const [RUNS, ATTEMPTS] = [4, 3]
const PATIENCE_MS = 120_000

type Send<Outcome> = (host: SimHost, deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void

const nameOf = ({ kind }: UpdateCheck) => ({ bucket: Buffer.from(DOCUMENTS), key: Buffer.from(`u ${kind}`) })

export class UpdateScenario {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #caller: Caller
  readonly #keys: UpdateCheck[]
  #left: number

  constructor(deps: ClientWorld, prng: Prng) {
    const { world, violations } = deps
    this.#deps = deps
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
    this.#left = world.config.updateRequests
    this.#keys = prng
      .shuffled(KINDS)
      .slice(0, prng.whole(1, KINDS.length))
      .map((kind) => new UpdateCheck(kind, violations, () => world.whyQuorumsMiss(false, {})))
  }

  get isDone(): boolean {
    return this.#left <= 0
  }

  start(): void {
    for (let client = 0; client < this.#deps.world.config.updateClients; client++) this.#goOn()
  }

  stop(): void {
    this.#left = 0
  }

  /** After the faults every key takes an update, and then holds all that was acknowledged. */
  finish(runUntil: RunUntil): void {
    const { world, violations } = this.#deps
    for (const key of this.#keys) {
      if (violations.any || isBeyondRepair(world.hosts, engineKeyIn(nameOf(key)))) continue
      let hasResolved = false
      const update = () =>
        this.#update(key, ({ outcome }) => {
          hasResolved = outcome === 'resolved'
          if (!hasResolved) world.timeline.after(300, 'final request', update)
        })
      update()
      if (!runUntil(world.timeline.nowMs + PATIENCE_MS, () => hasResolved) && !violations.any)
        violations.add('updates', `after the faults no update of the key "${key.kind}" resolves`)
      const read: Parameters<typeof insist<Found>>[3] = new Map([
        [
          key.kind,
          (node, deadlineMs, done) =>
            node.get({ ...nameOf(key), r: 'all', sloppy: false, deadlineMs }, (found) =>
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
    const fields = { ...nameOf(key), w, sloppy: true, operation: undefined, returnObject: false } as const
    this.#ask<Written>(
      `blind write ${entry.id} of "${key.kind}"`,
      (host, deadlineMs, answer) => {
        const request = { ...fields, wallMs: host.timeMs(), deadlineMs }
        const [change, value] = [{ add: { blind: [entry.id] } }, Buffer.from(`[${entry.id}]`)]
        if (key.kind === 'document')
          host.node?.changeDocument({ ...request, change, maxValueBytes: limits.valueBytes }, answer)
        else {
          const put = { kind: 'put', value, attributes: NOTHING, context: undefined, preferred: '' } as const
          host.node?.write({ ...request, ...put }, answer)
        }
      },
      (outcome) => {
        if (outcome?.status === 'ok') entry.outcome = 'resolved'
        this.#goOn()
      },
    )
  }

  #update(key: UpdateCheck, ended: (entry: Entry) => void, entry = key.begin('update'), runs = 1): void {
    const { timeline, config } = this.#deps.world
    const r = this.#prng.chance(config.oddQuorums) ? 1 : 'quorum'
    const before = key.resolved
    this.#ask<Found>(
      `the read of update ${entry.id} of "${key.kind}"`,
      (host, deadlineMs, answer) => host.node?.get({ ...nameOf(key), r, deadlineMs }, answer),
      (found) => {
        if (found?.status !== 'ok') return ended(key.end(entry, 'refused'))
        entry.read = key.idsIn(versionsOf(found.object).live)
        entry.mustHaveRead = before
        timeline.after(this.#prng.exponential(config.thinkMs / 4), 'update client', () =>
          this.#attempt(key, entry, this.#writeOf(key, entry, found, runs), (outcome) => {
            if (outcome === 'stale' && runs < RUNS) this.#update(key, ended, entry, runs + 1)
            else ended(key.end(entry, outcome === 'stale' ? 'refused' : outcome))
          }),
        )
      },
    )
  }

  /** The ids are in a text, which does not merge, and for a document in an array too. */
  #writeOf(key: UpdateCheck, { id, read }: Entry, found: Found, run: number) {
    const { live, context } = versionsOf(found.object)
    const operation = this.#prng.chance(0.8) ? Buffer.from(`update-${id}-${run}~`) : undefined
    const fields = { ...nameOf(key), operation, returnObject: false }
    const send = (ageMs: number | undefined): Send<Written> => {
      const timed = (host: SimHost, deadlineMs: number) => ({ ...fields, wallMs: host.timeMs(), deadlineMs })
      if (key.kind !== 'document') {
        const value = Buffer.from(JSON.stringify([...read, id]))
        const put = { kind: 'put', value, attributes: NOTHING, preferred: '', ifUnchanged: true } as const
        const more = { context: context.length > 0 ? context : undefined, ageMs }
        return (host, deadlineMs, answer) =>
          host.node?.write({ ...timed(host, deadlineMs), ...put, ...more }, answer)
      }
      const { value = NOTHING, seen } = live[0] ?? {}
      const { blind: _, ...from } = JSON.parse(`${Buffer.from(value)}` || '{}')
      const to = { ids: [...read, id].join(), log: [...(from.log ?? []), id] }
      const digest = createHash('md5').update(value).digest('hex')
      const change: Change = { update: { from, to, digest, ...(seen && { seen }) } }
      const more = { change, ageMs, readContext: live[0] && context, maxValueBytes: limits.valueBytes }
      return (host, deadlineMs, answer) =>
        host.node?.changeDocument({ ...timed(host, deadlineMs), ...more }, answer)
    }
    return { send, isNamed: operation !== undefined }
  }

  /** Repeats a named write whose outcome is unknown. It is `stale` only if none of its attempts can be stored. */
  #attempt(
    key: UpdateCheck,
    { id }: Entry,
    { send, isNamed }: { send(ageMs: number | undefined): Send<Written>; isNamed: boolean },
    ended: (outcome: Entry['outcome'] | 'stale') => void,
  ): void {
    const { world, counters } = this.#deps
    const begunMs = world.timeline.nowMs
    const attempt = (count: number): void =>
      this.#ask<Written>(
        `update ${id} of "${key.kind}"`,
        send(count === 1 ? undefined : Math.ceil(world.timeline.nowMs - begunMs)),
        (outcome) => {
          if (outcome?.status === 'ok') {
            counters.count(count === 1 ? 'exact updates resolved' : 'exact updates resolved by a repeat')
            return ended('resolved')
          }
          if (outcome !== undefined && writtenOf(outcome) === 'no')
            return ended(count > 1 ? 'unknown' : outcome.code === 'STALE_READ' ? 'stale' : 'refused')
          counters.count('exact updates in doubt')
          if (isNamed && count < ATTEMPTS && this.#prng.chance(0.7)) attempt(count + 1)
          else ended('unknown')
        },
      )
    attempt(1)
  }

  #ask<Outcome extends Found>(
    what: string,
    send: Send<Outcome>,
    ended: (outcome: Outcome | Failure | undefined) => void,
  ): void {
    const { world } = this.#deps
    const host = this.#prng.pick(world.hosts)
    const told = (outcome: Outcome | Failure | undefined) => {
      const said = outcome === undefined ? 'silence' : outcome.status === 'ok' ? 'ok' : outcome.code
      world.timeline.trace.detail(world.timeline.nowMs, () => `${what} at ${host.name}: ${said}`)
      world.timeline.after(this.#prng.exponential(1), 'update client', () => ended(outcome))
    }
    const asked = { host, what, timeoutMs: this.#prng.pick(TIMEOUTS_MS), answered: told }
    this.#caller.ask<Outcome>({ ...asked, silence: () => told(undefined) }, (deadlineMs, done) =>
      send(host, deadlineMs, done),
    )
  }
}
