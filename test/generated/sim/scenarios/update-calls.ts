/** The requests of an exact update, as the client sends them, and what their answers say of its fate. */
import { createHash } from 'node:crypto'
import { writtenOf } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import type { DocumentRequest, Failure, Found, Written } from '../../../../src/node/1-base/api/requests.js'
import { versionsOf } from '../../../../src/server/values.js'
import { Caller, type ClientWorld } from '../caller.js'
import { DOCUMENTS } from '../check/document-check.js'
import type { SimHost } from '../host.js'
import type { Prng } from '../prng.js'

export const NOTHING = new Uint8Array(0)
export const PLAIN = { attributes: NOTHING, preferred: '' } as const
const TIMEOUTS_MS = [100, 1_000, 3_000]

export type Send<Outcome = Written> = (
  host: SimHost,
  deadlineMs: number,
  answer: (outcome: Outcome | Failure) => void,
) => void

/** Undefined if no answer came. */
export type Answer<Outcome = Written> = Outcome | Failure | undefined

export function nameOf(key: string) {
  return { bucket: Buffer.from(DOCUMENTS), key: Buffer.from(key) }
}

/** One run of an update's function. A plain key gets the JSON of `to`, and a document the difference to `from`. */
export interface Run {
  readonly key: string
  readonly found: Found
  readonly from: object | undefined
  readonly to: object
  readonly operation: string | undefined
  readonly ttlMs?: number | undefined
}

/** `ageMs` makes it a retry. */
export function attemptOf({ key, found, from, to, operation, ttlMs }: Run, ageMs?: number): Send {
  const { live, context } = versionsOf(found.object)
  const json = Buffer.from(JSON.stringify(to))
  const isChosen = operation?.endsWith('~') === false
  const fieldsAt = (host: SimHost, deadlineMs: number) => ({
    ...nameOf(key),
    operation: operation === undefined ? undefined : Buffer.from(operation),
    operationDigest: isChosen ? Buffer.from(md5(json)) : undefined,
    wallMs: host.timeMs(),
    expiryMs: ttlMs && host.timeMs() + ttlMs,
    ageMs,
    deadlineMs,
    returnObject: false,
  })
  if (from === undefined) {
    const put = { ...PLAIN, kind: 'put', value: json, ifUnchanged: true } as const
    const read = { context: context.length > 0 ? context : undefined }
    return (host, deadlineMs, answer) =>
      host.node?.write({ ...fieldsAt(host, deadlineMs), ...put, ...read }, answer)
  }
  const { value = NOTHING, seen } = live[0] ?? {}
  const change = {
    update: { from, to, digest: md5(value), ...(seen && { seen }) },
  } as DocumentRequest['change']
  const more = { change, readContext: live[0] && context, maxValueBytes: limits.valueBytes }
  return (host, deadlineMs, answer) =>
    host.node?.changeDocument({ ...fieldsAt(host, deadlineMs), ...more }, answer)
}

function md5(bytes: Uint8Array): string {
  return createHash('md5').update(bytes).digest('hex')
}

export type Fate =
  | 'resolved'
  /** Its only attempt has written nothing: the key has changed, or there was another reason. */
  | 'stale'
  | 'refused'
  /** A retry has found that no attempt has counted, and has seen to it that none will. */
  | 'void'
  /** Another run with its operation has counted. */
  | 'reused'
  /** A node has answered a retry, and cannot tell. */
  | 'hidden'
  /** A further retry may tell. */
  | 'in doubt'

export function fateOf(answer: Answer, isRetry: boolean): Fate {
  if (answer === undefined) return 'in doubt'
  if (answer.status === 'ok') return 'resolved'
  if (answer.code === 'OPERATION_REUSED') return 'reused'
  if (!isRetry && writtenOf(answer) === 'no') return answer.code === 'STALE_READ' ? 'stale' : 'refused'
  if (!isRetry || !/^(STALE_READ|REPEAT_TOO_LATE|DOCUMENT_CHANGED)$/.test(answer.code)) return 'in doubt'
  return answer.numbers?.counted === 0 ? 'void' : 'hidden'
}

/** Sends requests through any node, and tells of them in the story. */
export class Asker {
  readonly #world: ClientWorld['world']
  readonly #prng: Prng
  readonly #caller: Caller

  constructor(deps: ClientWorld, prng: Prng) {
    this.#world = deps.world
    this.#prng = prng
    this.#caller = new Caller(deps, prng.split('ways'))
  }

  ask<Outcome extends Found>(
    what: string,
    send: Send<Outcome>,
    ended: (answer: Answer<Outcome>) => void,
    { host = this.#prng.pick(this.#world.hosts), timeoutMs = this.#prng.pick(TIMEOUTS_MS) } = {},
  ): void {
    const { timeline } = this.#world
    const told = (answer?: Answer<Outcome>) => {
      timeline.trace.detail(timeline.nowMs, () => `${what} at ${host.name}: ${inWords(answer)}`)
      timeline.after(this.#prng.exponential(1), 'update client', () => ended(answer))
    }
    this.#caller.ask<Outcome>({ host, what, timeoutMs, answered: told, silence: told }, (deadlineMs, done) =>
      send(host, deadlineMs, done),
    )
  }
}

function inWords(answer: Answer<Found>): string {
  if (answer?.status !== 'error') return answer?.status ?? 'silence'
  return `${answer.code}, written: ${writtenOf(answer)}${answer.numbers?.counted === 0 ? ', void' : ''}`
}
