/**
 * Lets the updates of a contested atomic key take turns. Left alone, all clients read one version, and all but one write in
 * vain. So once a write has lost, the key's leader answers the reads of updates one at a time:
 *
 *     client A    read ── 7 ── write on 7 ─┐           ┌─ written ── read (waits) ···
 *                                          one round ──┤
 *     client B       read (waits) ·········┘           └─ 8 ── write on 8 ···
 *
 * This only delays reads. Each is decided by a round like any other, and each write keeps its condition. No read waits for
 * so long that its client would take the node for slow: it is answered *out of turn*, and its repeat gets the same place.
 *
 * A turn may bring no write, because its function skips or is slow. Then all reads go on, and the key has no line for a
 * while. So such a key stands still for a small share of the time at most.
 */
import { limits } from '../../../common/limits.js'
import { ABSENT, type AtomicOperation, type AtomicResult } from '../../../common/values/atomic-operation.js'
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'

interface KeyRequest {
  /** Of the key. */
  readonly name: string
  readonly operation: AtomicOperation
  readonly deadlineMs: number
  /** Set before a read is served whose turn has not come. */
  outOfTurn: boolean
}

interface Ports {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly scheduler: Pick<Scheduler, 'after'>
}

interface Line<Request> {
  /** The oldest update first. They count among the node's requests in flight, which bounds them. */
  waiting: { readonly read: Request; readonly sinceMs: number; readonly untilMs: number }[]
  /** The read that has the turn, and the version that it has shown. */
  turn: { readonly read: Request; version?: number } | undefined
  /** True after a turn without a write has held up others. No read waits then. */
  isResting: boolean
  /** When the turn, the rest or the idle line ends. */
  endMs: number
}

/** From the answer to a read until its write comes. Rounds do not count, so a key on slow disks keeps its line. */
const TURN_MS = 100
const REST_MS = 1_000
/** A read waits for this share of its time, within these bounds. One that could not wait for the least goes on at once. */
const WAIT_SHARE = 1 / 8
const LEAST_WAIT_MS = 50
const MOST_WAIT_MS = 150
/** While reads wait. The node's own next tick may be too far off. */
const TICK_MS = 25

export class UpdateLines<Request extends KeyRequest> {
  readonly #lines = new Map<string, Line<Request>>()
  readonly #serve: (request: Request) => void
  readonly #ports: Ports
  #isTickDue = false

  constructor(ports: Ports, serve: (request: Request) => void) {
    this.#ports = ports
    this.#serve = serve
  }

  /** True if a write of this key may be followed at once by a read, for which its round should wait. */
  hasWaiting(name: string): boolean {
    return (this.#lines.get(name)?.waiting.length ?? 0) > 0
  }

  /** Serves a request, now or in its turn. `waitedMs`: it is the read of an update that began so long ago. */
  add(request: Request, waitedMs: number | undefined): void {
    const { name, operation, deadlineMs } = request
    const line = this.#lines.get(name)
    if (line === undefined || line.isResting) return this.#serve(request)
    const nowMs = this.#ports.clock.monotonicMs()
    if (waitedMs !== undefined && line.turn === undefined) return this.#pass(line, request, nowMs)
    const waitMs = Math.min(MOST_WAIT_MS, (deadlineMs - nowMs) * WAIT_SHARE)
    if (waitedMs !== undefined && waitMs >= LEAST_WAIT_MS) {
      const sinceMs = nowMs - waitedMs
      const place = line.waiting.findLastIndex((one) => one.sinceMs <= sinceMs) + 1
      line.waiting.splice(place, 0, { read: request, sinceMs, untilMs: nowMs + waitMs })
      return this.#tickSoon()
    }
    // Whoever has sent it, only the first write on that version can succeed.
    const endsTurn = operation.kind === 'put' && operation.expects === line.turn?.version
    this.#serve(request)
    if (endsTurn) this.#pass(line, line.waiting.shift()?.read, nowMs)
  }

  /** Takes the end of each request. It has a `result` if this node has decided that as the key's leader. */
  answered(request: Request, result: AtomicResult | undefined): void {
    const { name, operation } = request
    const line = this.#lines.get(name)
    if (line?.turn?.read === request) {
      line.endMs = this.#ports.clock.monotonicMs() + TURN_MS
      if (result?.result === 'read') line.turn.version = result.current?.version ?? ABSENT
    }
    const hasLost = result?.result === 'refused' && operation.kind === 'put' && operation.expects > ABSENT
    if (!hasLost || line !== undefined || this.#lines.size >= limits.requestsInFlight) return
    const endMs = this.#ports.clock.monotonicMs() + TURN_MS
    this.#lines.set(name, { waiting: [], turn: undefined, isResting: false, endMs })
  }

  tick(nowMs: number): void {
    for (const [name, line] of this.#lines) {
      const { waiting } = line
      if (nowMs >= line.endMs && waiting.length === 0) this.#lines.delete(name)
      else if (nowMs >= line.endMs) {
        line.isResting = true
        line.endMs = nowMs + REST_MS
      }
      const isDue = ({ untilMs }: { readonly untilMs: number }) => line.isResting || nowMs >= untilMs
      line.waiting = waiting.filter((one) => !isDue(one))
      for (const { read } of waiting.filter(isDue)) {
        read.outOfTurn = !line.isResting
        this.#serve(read)
      }
      if (line.waiting.length > 0) this.#tickSoon()
    }
  }

  /** Ends all lines, and returns the reads that waited. */
  clear(): Request[] {
    const reads = [...this.#lines.values()].flatMap(({ waiting }) => waiting.map(({ read }) => read))
    this.#lines.clear()
    return reads
  }

  #tickSoon(): void {
    if (this.#isTickDue) return
    this.#isTickDue = true
    this.#ports.scheduler.after(TICK_MS, () => {
      this.#isTickDue = false
      this.tick(this.#ports.clock.monotonicMs())
    })
  }

  #pass(line: Line<Request>, read: Request | undefined, nowMs: number): void {
    line.turn = read && { read }
    line.endMs = read === undefined ? nowMs + TURN_MS : Number.POSITIVE_INFINITY
    if (read !== undefined) this.#serve(read)
  }
}
