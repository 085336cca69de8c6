/**
 * Short stories, each on a new key: a document begins, often with a put, and is read. Then it may be written again, or
 * deleted and created anew. Last come updates of that read. A story ends early unless a majority has each of its steps.
 */
import { createHash } from 'node:crypto'
import { limits } from '../../../../src/common/limits.js'
import type { DocumentRequest, Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { ClientWorld } from '../caller.js'
import { DOCUMENTS } from '../check/document-check.js'
import type { Excuse } from '../check/excuses.js'
import { engineKeyIn } from '../check/spread.js'
import type { SimHost } from '../host.js'
import { readObject } from '../object-reader.js'
import type { Prng } from '../prng.js'

export type Ask = <Outcome extends { status: 'ok' }>(
  what: string,
  send: (host: SimHost, deadlineMs: number, answer: (outcome: Outcome | Failure) => void) => void,
  ended: (outcome: Outcome | Failure | undefined) => void,
) => void

const CREATIONS = ['put', 'put', 'set', 'change'] as const
type Step = (typeof CREATIONS)[number] | 'delete' | 'wait for GC'

const NOTHING = new Uint8Array(0)
const STORIES = 6
const RIVALS = 3

export class LifeStories {
  readonly #deps: ClientWorld
  readonly #prng: Prng
  readonly #ask: Ask
  readonly #isOver: () => boolean
  #story = 0
  #values = 0

  constructor(deps: ClientWorld, prng: Prng, ask: Ask, isOver: () => boolean) {
    this.#deps = deps
    this.#prng = prng
    this.#ask = ask
    this.#isOver = isOver
  }

  next(): void {
    if (++this.#story > STORIES) return
    const prng = this.#prng
    const perhaps = (chance: number, ...steps: Step[]) => (prng.chance(chance) ? steps : [])
    const write = () => prng.pick(CREATIONS)
    const before = [...perhaps(0.3, write(), 'delete'), write(), ...perhaps(0.3, write())]
    const since = [
      ...perhaps(0.4, write()),
      ...perhaps(0.5, 'delete', ...perhaps(0.15, 'wait for GC'), ...perhaps(0.8, write())),
    ]
    const key = this.#strict
    this.#play(before, () =>
      this.#ask<Found>(
        `the read of life-${this.#story}`,
        ({ node }, deadlineMs, answer) => node?.get({ ...key, r: 'quorum', deadlineMs }, answer),
        (read) => (this.#isSure(read) ? this.#play(since, () => this.#update(read, since)) : this.next()),
      ),
    )
  }

  get #strict() {
    const name = { bucket: Buffer.from(DOCUMENTS), key: Buffer.from(`life-${this.#story}`) }
    return { ...name, w: 'quorum', sloppy: false, operation: undefined, returnObject: false } as const
  }

  #isSure<Outcome extends Found>(outcome: Outcome | Failure | undefined): outcome is Outcome {
    return outcome?.status === 'ok' && this.#deps.world.whyQuorumsMiss(false, outcome) === undefined
  }

  #play([step, ...rest]: readonly Step[], then: () => void): void {
    const { timeline, config } = this.#deps.world
    const pauseMs =
      step === 'wait for GC'
        ? limits.gcAfterMs + 3 * config.gcEveryMs
        : this.#prng.exponential(config.thinkMs / 4)
    timeline.after(pauseMs, 'document client', () => {
      if (this.#isOver()) return
      if (step === undefined) then()
      else if (step === 'wait for GC') this.#play(rest, then)
      else this.#write(step, (outcome) => (this.#isSure(outcome) ? this.#play(rest, then) : this.next()))
    })
  }

  #write(step: Step, ended: (outcome: Written | Failure | undefined) => void): void {
    const json = { owner: ++this.#values, card: 0 }
    if (step === 'set' || step === 'change')
      return this.#change(step, { change: step === 'set' ? { replaceAll: json } : { set: json } }, ended)
    const value = step === 'put' ? Buffer.from(JSON.stringify(json)) : NOTHING
    const request = { ...this.#strict, value, attributes: NOTHING, context: undefined, preferred: '' }
    const [kind, isOrdered] =
      step === 'put' ? (['replace', false] as const) : (['delete', this.#prng.chance(0.5)] as const)
    this.#ask<Written>(
      `a ${step} of life-${this.#story}`,
      (host, deadlineMs, answer) =>
        host.node?.write({ ...request, kind, isOrdered, wallMs: host.timeMs(), deadlineMs }, answer),
      ended,
    )
  }

  #change(
    what: string,
    fields: Pick<DocumentRequest, 'change' | 'readContext'>,
    ended: (outcome: Written | Failure | undefined) => void,
  ): void {
    const request = { ...this.#strict, ...fields, maxValueBytes: limits.valueBytes }
    this.#ask<Written>(
      `a ${what} of life-${this.#story}`,
      (host, deadlineMs, answer) =>
        host.node?.changeDocument({ ...request, wallMs: host.timeMs(), deadlineMs }, answer),
      ended,
    )
  }

  /** With `rerun`, several clients send an update of the same read at once. */
  #update({ object }: Found, since: readonly Step[]): void {
    const { live, context: readContext } = versionsOf(object)
    if (live.length !== 1) return this.#wrong(`has ${live.length} values after writes in a row`)
    const { value, seen } = live[0]!
    const reruns = this.#prng.chance(0.5)
    const read = {
      ...(seen && { seen }),
      ...(reruns && { digest: createHash('md5').update(value).digest('hex') }),
    }
    const outcomes: (Written | Failure | undefined)[] = []
    const count = reruns ? RIVALS : 1
    for (let card = 1; card <= count; card++)
      this.#change(
        'late update',
        { change: { update: { from: { card: 0 }, to: { card }, ...read } }, readContext },
        (outcome) => {
          if (outcomes.push(outcome) < count) return
          if (this.#deps.world.whyQuorumsMiss(false, {}) === undefined)
            this.#judge(object!, outcomes, since, reruns)
          this.next()
        },
      )
  }

  #judge(
    read: Uint8Array,
    outcomes: readonly (Written | Failure | undefined)[],
    since: readonly Step[],
    reruns: boolean,
  ): void {
    const { counters } = this.#deps
    const codes = outcomes.map((outcome) => outcome?.status === 'error' && outcome.code)
    const coordinators = outcomes.flatMap((outcome) => (outcome?.status === 'ok' ? outcome.fastest : []))
    const [isDeleted, isRefused] = [since.includes('delete'), codes.includes('DOCUMENT_CHANGED')]
    if (isRefused && since.at(-1) === 'put') counters.count('updates of an earlier life refused')
    if (codes.includes('STALE_READ')) counters.count('stale updates refused')
    if (isRefused && !isDeleted && this.#whyRefused(read) === undefined)
      this.#wrong(`counts as deleted after [${since}]`)
    if (coordinators.length > 0 && (isDeleted || (reruns && since.length > 0)))
      this.#wrong(`took an update${reruns ? ' with rerun' : ''} that had read before [${since}]`)
    if (coordinators.length > 1) this.#wrong('took two updates with rerun of one read')
    if (since.length === 0 && codes.every((code) => code === 'STALE_READ'))
      this.#wrong('counts as changed, and nobody has changed it')
  }

  /** Simulated nodes prune a version vector after moments, where real ones wait an hour. */
  #whyRefused(read: Uint8Array): Excuse | undefined {
    const row = engineKeyIn(this.#strict)
    const isPruned = readObject(read).siblings.every(({ dot }) =>
      this.#deps.world.rows.wasCollected(row, dot),
    )
    return isPruned ? 'read before a pruning' : undefined
  }

  #wrong(what: string): void {
    this.#deps.violations.add('documents', `life-${this.#story} ${what}`)
  }
}
