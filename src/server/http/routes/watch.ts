/** Watches as server-sent events: a GET of a key or of a bucket's keys with `Accept: text/event-stream`. */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../../common/encoding/bytes.js'
import { RotundaError } from '../../../common/errors.js'
import { setImmediate } from '../../../common/real-timers.js'
import { Caller } from '../../access.js'
import { PARAMETERS } from '../../operation-parameters.js'
import { ServedWatch, type WatchQuery } from '../../served-watch.js'
import type { Answer } from '../../websocket/answers.js'
import { withBase64 } from '../../websocket/formats.js'
import { windowOf } from '../../windows.js'
import { refuseBody } from '../body-reader.js'
import { EventStream, type Refusal } from '../event-stream.js'
import { eventOfJson, oneLineJson } from '../event-text.js'
import type { Exchange } from '../exchange.js'
import { Query } from '../query.js'
import type { Route } from '../route.js'
import { type Json, TEXT } from '../schema.js'
import type { ClientSocket } from '../types.js'
import { keyOf, storedBucketOf } from '../url.js'

const OF_KEY = new Query({ initial: PARAMETERS.watch.initial, cursor: PARAMETERS.watch.cursor })
const OF_PREFIX = new Query(PARAMETERS.watch)

/** It is no content type of the answer: generated clients accept all of those, and their reads would become watches. */
const EVENTS =
  'With Accept: text/event-stream, it is a watch: the events restart, change, ready, cursor and error, each with JSON as its data. A refusal that may pass, such as NOT_READY, is then an error event with the status 200.'

const WINDOWS =
  ' With index, start, end, reverse, limit or page, the watch is a live window: it follows the first keys of that listing, and each change that is found has its position.'

/** Text written at a time. The event loop turns between two writes. */
const WRITE_CHARS = 256 * 1024
/** Larger cursors, of many members, are not repeated with every change. */
const REPEATED_CURSOR_CHARS = 256

const CUT_OFF: Refusal = {
  code: 'QUORUM_UNMET',
  message: 'This node is cut off from the other nodes, so the watch may be stale. Connect again.',
}

/** The route, which also serves a watch of what it reads. */
export function withWatch(route: Route, exact: boolean): Route {
  const { query, headers, description = '' } = route
  const lastId = { description: 'For a watch: like the parameter cursor, and overrides it.', schema: TEXT }
  return {
    ...route,
    // For the OpenAPI document. Each kind of request refuses the parameters of the other.
    query: new Query({
      ...OF_KEY.parameters,
      ...(!exact && { page: PARAMETERS.watch.page }),
      ...query?.parameters,
    }),
    headers: { ...headers, 'Last-Event-ID': lastId },
    description: `${description}\n\n${EVENTS}${exact ? '' : WINDOWS}`.trim(),
    answerWithEvents: (exchange) => watch(exchange, exact),
  }
}

function watch(exchange: Exchange, exact: boolean): void {
  const { request, target } = exchange
  const bucket = storedBucketOf(target)
  const ofPrefix = exact ? undefined : OF_PREFIX.read(target)
  const { initial, cursor, prefix } = ofPrefix ?? { ...OF_KEY.read(target), prefix: keyOf(target) }
  const live = ofPrefix && windowOf((name) => ofPrefix[name], { ...ofPrefix, exact })
  refuseBody(exchange)
  const lastId = request.fields['last-event-id']
  new StreamedWatch(exchange, {
    bucket,
    prefix,
    exact,
    initial,
    cursor: lastId || cursor,
    live,
    page: ofPrefix?.page,
  })
}

class StreamedWatch {
  readonly #watch: ServedWatch
  readonly #stream: EventStream
  #cursor: string | undefined
  #isScheduled = false

  constructor(exchange: Exchange, query: WatchQuery) {
    const { server, request } = exchange
    if (server.closing) throw new RotundaError('NOT_READY', 'This node is stopping.')
    const caller = exchange.caller ?? new Caller((request.socket as ClientSocket).certificate)
    this.#watch = new ServedWatch(server, { caller, from: request.socket.remoteAddress }, query, () =>
      this.#send(),
    )
    this.#stream = new EventStream(
      exchange,
      {
        drained: () => this.#sendLater(),
        closed: () => this.#watch.close(),
      },
      query.cursor,
    )
    this.#send()
  }

  #sendLater(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    let text = ''
    while (text.length < WRITE_CHARS && (this.#stream.hasRoom || this.#watch.hasFailed)) {
      const answer = this.#watch.next()
      if (answer === undefined) break
      if (answer.status === 'error') return this.#fail(text, answer as Answer & Refusal)
      text += this.#eventOf(answer)
      // An EventSource leaves a node only when its stream ends. A balancer then finds it another.
      if (answer.isolated) return this.#fail(text, CUT_OFF)
    }
    if (text !== '') this.#stream.write(text)
  }

  #fail(unsent: string, refusal: Refusal): void {
    if (unsent !== '') this.#stream.write(unsent)
    this.#stream.fail(refusal)
  }

  #eventOf(answer: Answer): string {
    const { status, cursor } = answer
    if (typeof cursor === 'string') this.#cursor = cursor
    const isShort = (this.#cursor?.length ?? 0) <= REPEATED_CURSOR_CHARS
    return eventOfJson(status, jsonOf(answer), cursor !== undefined || isShort ? this.#cursor : undefined)
  }
}

/** Watches of the same keys share their answers, and so the work of encoding them. */
const encoded = new WeakMap<Answer, string>()

function jsonOf(answer: Answer): string {
  const known = encoded.get(answer)
  if (known !== undefined) return known
  const { status: type, cursor: _, versions, ...fields } = withBase64(answer)
  const raw = answer.versions as readonly Json[] | undefined
  const shown = (versions as readonly Json[] | undefined)?.map((one, at) => ({
    text: textOf(raw![at]!),
    ...one,
  }))
  const text = answer.value === undefined ? undefined : textOf(answer)
  const json = oneLineJson({ type, ...fields, text, versions: shown })
  encoded.set(answer, json)
  return json
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: they mark a value as binary
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]/

/** A version's value, if it is plain text. */
function textOf({ value, contentEncoding }: Json): string | undefined {
  const bytes = asBuffer(value as Uint8Array)
  const text = contentEncoding === undefined && isUtf8(bytes) ? bytes.toString('utf8') : undefined
  return text === undefined || CONTROL.test(text) ? undefined : text
}
