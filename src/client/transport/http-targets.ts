/**
 * The HTTP transport: one stateless `fetch` for each request. It is for runtimes that cannot keep a WebSocket, such as
 * workers and edge functions.
 */

import { md5Top32 } from '../../common/encoding/md5.js'
import { bytesOf } from '../codecs.js'
import { answerTimer } from '../deadline.js'
import type { Platform, Timer } from '../platform.js'
import { DISTANCE_PINGS } from './home-zone.js'
import { errorOf, foreignReply, isOfType, pathOf, replyIn, replyOf, requestOf, urlOf } from './http-codec.js'
import { NodeChoice } from './node-choice.js'
import { LEAVES_SICK_NODE, NodeStanding } from './node-health.js'
import { isDenoConnectError, rejectsCacheOption } from './runtime-errors.js'
import {
  creditFor,
  type Fields,
  type Lost,
  type Reply,
  type Stream,
  type Target,
  type TargetQuery,
  type Targets,
} from './target.js'
import { noTokenText } from './token-source.js'

const LINE_FEED = 10
/** The cause of a request that was not sent, because the `token` function has failed. */
const NO_TOKEN = 'NO_TOKEN'
/** Each request in flight takes a connection, and a process has a limit on those. */
const MAX_FETCHES = 256
const PING_MS = 2_000
/** A node writes to a stream every 15 seconds. One that is silent for this many pings is broken, though a node answers them. */
const MAX_SILENT_PINGS = 20
/** Node's `fetch` and some browsers end a request after 300 seconds without an answer. */
const REPEAT_WAIT_MS = 240_000
/** A live node answers within the timeout that it was sent, so a small margin is enough. */
const TIMEOUT_FACTOR = 1.05

/** A longer cursor of a watch goes in a header, where nodes take more. A short one needs no CORS preflight. */
const URL_CURSOR_CHARS = 1_024
/** Half of the size that a node accepts for a request's headers. */
const MAX_CURSOR_CHARS = 32_768
/** The statuses with which proxies refuse headers that are too long. nginx takes 8 KiB for a line. */
const HEAD_REFUSED = [400, 414, 431]
/** An invalid cursor, sent on purpose: the node answers it with a `restart`. */
const UNUSABLE_CURSOR = '0'

/** The refusal of a query whose URL is too long for a proxy. No retry would help. */
function longQuery({ status, body }: Response, fields: Fields): Reply | undefined {
  if (fields.index === undefined || (status !== 414 && status !== 431)) return undefined
  body?.cancel().catch(() => {})
  const message = `the URL of this query is too long for a node or a proxy (HTTP ${status}): give oneOf fewer terms, or use WebSocket`
  return { status: 'error', code: 'URI_TOO_LONG', message, written: 'no' }
}

function lostBy(error: Error): Lost {
  const { message, cause } = error
  const reason = cause instanceof Error && cause.message !== '' ? cause.message : message
  // Browsers do not say why a fetch has failed. Node tells it in the cause, Bun in the error, and Deno only in words.
  if (isDenoConnectError(reason)) return { status: 'lost', reason, mayHaveBegun: false }
  const { code, syscall } = Object(cause ?? error)
  const isUnsent =
    code === NO_TOKEN ||
    /^(connect|getaddrinfo)$/.test(syscall) ||
    /^(ECONNREFUSED|UND_ERR_CONNECT_TIMEOUT)$/.test(code)
  return { status: 'lost', reason, mayHaveBegun: !isUnsent }
}

class HttpTarget implements Target {
  readonly address: string
  /** There is nothing to probe: a request that takes too long is given up by its own deadline. */
  readonly lastHeardMs = Number.POSITIVE_INFINITY
  readonly hasPool = true
  /** The zone and the round trip are learned from the node's answers. */
  zone: string | undefined
  roundTripMs = Number.POSITIVE_INFINITY
  readonly standing = new NodeStanding()
  readonly #all: HttpTargets
  #pingsLeft = DISTANCE_PINGS
  #isMeasuring = false
  #knowsCacheOption = true
  readonly #platform: Platform
  readonly #token: (() => Promise<string>) | undefined

  constructor(
    platform: Platform,
    address: string,
    token: (() => Promise<string>) | undefined,
    all: HttpTargets,
  ) {
    this.#all = all
    this.#platform = platform
    this.address = address
    this.#token = token
  }

  ask(
    fields: Fields,
    done: (reply: Reply | Lost) => void,
    arriving?: () => void,
    patienceMs?: number,
  ): () => void {
    return Number(fields.wait) > REPEAT_WAIT_MS
      ? this.#waitLong(fields, done)
      : this.#askOnce(fields, done, arriving, patienceMs)
  }

  /**
   * Repeats a wait for a lock while its last request is still open, so that the repeat inherits the place in the queue.
   * Only the newest request counts: it also finds a grant that an earlier one got.
   */
  #waitLong(fields: Fields, done: (reply: Reply | Lost) => void): () => void {
    const endMs = this.#platform.monotonicMs() + Number(fields.wait)
    const open: (() => void)[] = []
    let timer: Timer | undefined
    const forgetAll = (): void => {
      timer?.cancel()
      for (const forget of open) forget()
    }
    const send = (): void => {
      if (open.length > 1) open.shift()!()
      const wait = Math.max(1, Math.ceil(endMs - this.#platform.monotonicMs()))
      const forget = this.#askOnce({ ...fields, wait }, (reply) => {
        if (forget !== open.at(-1)) return
        forgetAll()
        if (open.length === 1) done(reply)
        else done(reply.status === 'lost' ? { ...reply, mayHaveBegun: true } : { ...reply, written: 'maybe' })
      })
      open.push(forget)
      if (wait > REPEAT_WAIT_MS) timer = this.#platform.later(REPEAT_WAIT_MS, send)
    }
    send()
    return forgetAll
  }

  /** The time limit begins again with each piece of a long answer. `fetch` does not show how far a request has got. */
  #askOnce(
    fields: Fields,
    done: (reply: Reply | Lost) => void,
    arriving?: () => void,
    patienceMs = Number(fields.timeout ?? PING_MS) * TIMEOUT_FACTOR,
  ): () => void {
    const aborter = new AbortController()
    const giveUp = () => aborter.abort(new Error('no answer in time'))
    // A wait for a lock goes on while the node answers pings.
    const ping = () =>
      this.ask({ op: 'ping' }, ({ status }) => {
        if (status === 'lost') giveUp()
        else if (!isOver) late = startTimer()
      })
    const startTimer = () =>
      fields.wait
        ? answerTimer(this.#platform, PING_MS, ping)
        : answerTimer(this.#platform, patienceMs, giveUp)
    const sinceMs = this.#platform.monotonicMs()
    let isOver = false
    let late = startTimer()
    let isForgotten = false
    this.#send(fields, aborter.signal, () => {
      late.cancel()
      late = startTimer()
      arriving?.()
    })
      .catch(lostBy)
      .then((reply) => {
        isOver = true
        late.cancel()
        const nowMs = this.#platform.monotonicMs()
        // A hedge may have overtaken it.
        if (isForgotten) return void (fields.op !== 'ping' && this.standing.examine(nowMs))
        this.#all.choice.health.learn(this, fields, reply, nowMs - sinceMs, nowMs)
        done(reply)
      })
    return () => {
      isForgotten = true
      aborter.abort()
    }
  }

  /** Sends the next of a few pings. Its first request included a new connection and a quorum, and may remain the only one. */
  measure(): void {
    if (this.zone === undefined || this.#isMeasuring || this.#pingsLeft === 0) return
    this.#pingsLeft--
    this.#isMeasuring = true
    this.ask({ op: 'ping' }, () => {
      this.#isMeasuring = false
    })
  }

  /** Does the watch's flow control on this side: while the window is used up, the response is not read. */
  watch(fields: Fields, send: (reply: Reply | Lost) => void): Stream {
    const aborter = new AbortController()
    let windowBytes = fields.window as number
    let resume: (() => void) | undefined
    let silentPings = 0
    let lastPartMs = Number.NEGATIVE_INFINITY
    let isClosed = false
    let isAnswered = true
    let forgetPing: (() => void) | undefined
    const ping = (): void => {
      if (this.#all.shouldLeave(this)) return send(LEAVES_SICK_NODE)
      if (windowBytes > 0 && ++silentPings > (isAnswered ? MAX_SILENT_PINGS : 1)) {
        send(lostBy(new Error('it has stopped answering')))
        return
      }
      isAnswered = false
      forgetPing?.()
      forgetPing = this.ask({ op: 'ping' }, ({ status }) => {
        isAnswered = status !== 'lost'
      })
      timer = this.#platform.later(PING_MS, ping)
    }
    let timer = this.#platform.later(PING_MS, ping)
    const read = async (): Promise<Reply> => {
      const response = await this.#requestEvents(fields, aborter.signal)
      if (!response.ok) return longQuery(response, fields) ?? errorOf(response, fields.op, undefined)
      if (!isOfType(response, 'text/event-stream')) return foreignReply(response)
      const reader = response.body!.getReader()
      const utf8 = new TextDecoder()
      let rest = ''
      for (;;) {
        while (windowBytes <= 0)
          await new Promise<void>((resolve) => {
            resume = resolve
          })
        const { done, value } = await reader.read()
        if (done) throw new Error('the connection was closed')
        silentPings = 0
        rest += utf8.decode(value, { stream: true })
        if (value.at(-1) !== LINE_FEED) lastPartMs = this.#platform.monotonicMs()
        // A large value must not be searched again for each of its parts.
        if (!value.includes(LINE_FEED)) continue
        const events = rest.split('\n\n')
        rest = events.pop()!
        for (const reply of events.map(replyIn)) {
          if (reply?.status === 'change') windowBytes -= creditFor(reply)
          if (reply !== undefined) send(reply)
        }
      }
    }
    void read()
      .catch(lostBy)
      .then((last) => isClosed || send(last))
    return {
      get lastPartMs() {
        return lastPartMs
      },
      credit(bytes) {
        windowBytes += bytes
        resume?.()
      },
      close() {
        isClosed = true
        timer.cancel()
        forgetPing?.()
        aborter.abort()
      },
    }
  }

  probe(): void {}

  /** Bypasses the browser cache, if the runtime knows the option. */
  async #fetchUncached(url: string, request: RequestInit): Promise<Response> {
    try {
      if (this.#knowsCacheOption)
        return await this.#platform.fetch(url, { ...request, cache: 'no-store' } as RequestInit)
    } catch (error) {
      if (!rejectsCacheOption(error as Error)) throw error
      this.#knowsCacheOption = false
    }
    return this.#platform.fetch(url, request)
  }

  async #request(fields: Fields, signal: AbortSignal): Promise<Response> {
    // A health probe must time the node, not the `token` function.
    if (fields.op !== 'ping' || this.standing.askedMs === undefined || !this.#all.token)
      this.#all.token = await this.#token?.().catch((cause) => {
        this.#all.token = undefined
        throw new Error(noTokenText(cause), { cause: { code: NO_TOKEN } })
      })
    const request = { ...requestOf(fields, this.#all.token), signal }
    const sinceMs = this.#platform.monotonicMs()
    const response = await this.#fetchUncached(urlOf(this.address, fields), request)
    this.zone = response.headers.get('Rotunda-Zone') ?? this.zone
    this.roundTripMs = Math.min(this.roundTripMs, this.#platform.monotonicMs() - sinceMs)
    return response
  }

  /** A cursor that cannot be sent, or that a proxy refuses for its length, leads to a `restart`. */
  async #requestEvents(fields: Fields, signal: AbortSignal): Promise<Response> {
    const cursor = String(fields.cursor)
    if (cursor.length <= URL_CURSOR_CHARS) return this.#request(fields, signal)
    if (cursor.length <= MAX_CURSOR_CHARS && /^[!-~]+$/.test(cursor)) {
      const response = await this.#request({ ...fields, cursor: undefined, lastEventId: cursor }, signal)
      if (!HEAD_REFUSED.includes(response.status)) return response
      await response.body?.cancel()
    }
    return this.#request({ ...fields, cursor: UNUSABLE_CURSOR }, signal)
  }

  async #send(fields: Fields, signal: AbortSignal, arriving: () => void): Promise<Reply> {
    const response = await this.#request(fields, signal)
    return longQuery(response, fields) ?? replyOf(response, fields, arriving)
  }
}

export class HttpTargets implements Targets {
  readonly choice: NodeChoice<HttpTarget>
  /** That of the latest request. A node wants none for a probe, but a gateway may. */
  token: string | undefined
  readonly #platform: Platform
  readonly #targets: readonly HttpTarget[]
  #turn = 0
  readonly connectErrors = []
  readonly capacity = MAX_FETCHES

  constructor(
    platform: Platform,
    urls: readonly string[],
    token: (() => Promise<string>) | undefined,
    zone?: string,
  ) {
    this.choice = new NodeChoice(platform, zone)
    this.#platform = platform
    this.#targets = urls.map((url) => new HttpTarget(platform, url, token, this))
  }

  choose(query: TargetQuery): Target {
    const { fields, tried, areBusy } = query
    const [choice, all] = [this.choice, this.#targets]
    const up = all.filter(({ standing }) => !standing.isDown)
    const { zone, healthy } = choice.homeOf(query, all, up)
    if (choice.zones.given === undefined && all.length > 1) for (const target of all) target.measure()
    const best = choice.amongOthers(query, healthy, zone)
    const first = fields.op === 'watch' ? md5Top32(bytesOf(pathOf(fields))) : this.#turn++
    const inTurn = best.map((_, index) => best[(first + index) % best.length]!)
    const others = areBusy ? [] : [...choice.health.withoutSick(all), ...up, ...all]
    return [...inTurn, ...healthy, ...others].find((target) => !tried.includes(target)) ?? inTurn[0]!
  }

  shouldLeave(target: HttpTarget): boolean {
    return this.choice.health.shouldLeave(target, this.#targets)
  }

  get sickNodes(): number {
    return this.choice.health.sickNodes
  }

  async close(): Promise<void> {
    if (this.#platform.isolatesRequests) return
    for (const { standing } of this.#targets) standing.forgetProbe()
    this.#platform.closeIdle?.()
  }

  wait(): () => void {
    return () => {}
  }
}
