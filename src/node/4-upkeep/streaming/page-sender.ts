/**
 * Serves pages of whole partitions to peers that are being refilled, or are to own them (partition-copier.ts).
 * Requests wait in one queue, and are read one at a time, as the governor, the transfer rate and the connection allow.
 */
import { limits } from '../../../common/limits.js'
import { Copy } from '../../../formats/record-fields.js'
import { rowObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type Ring, sameDigest } from '../../../protocol/membership/ring.js'
import type { Ticket } from '../../../protocol/replica/read-gate.js'
import { type Message, ReplicaStatus } from '../../../wire/messages.js'
import type { PartitionRead } from '../../../wire/scans.js'
import type { InFlightTracker } from '../../1-base/in-flight-tracker.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { ScanPage, StorageGuard } from '../../1-base/storage/index.js'
import type { Outbox } from '../../2-local/peers/outbox.js'
import { lacksVersions } from '../../2-local/replica/replica.js'
import type { StreamThrottle } from './stream-throttle.js'

const NOTHING = new Uint8Array(0)

export interface PageSenderDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly membership: Membership
  readonly governor: Governor
  /** Rows that were read and not yet sent. */
  readonly reads: InFlightTracker
  readonly throttle: StreamThrottle
  readonly outbox: Pick<Outbox, 'isCongested'>
  reply(to: string, message: Message): void
  /** How much this replica has of the partitions from this one on, while it is refilled. */
  copiesFrom(partition: number): Uint8Array
  /** A peer has got no page. */
  scanFailed(peer: string): void
}

interface Request {
  readonly peer: string
  readonly asked: PartitionRead
}

/** The partitions that a request covers, and this replica's copies from the first on, unless all are whole. */
interface Span {
  readonly first: number
  readonly end: number
  readonly copies: Uint8Array | undefined
  readonly ticket: Ticket
}

export class PageSender implements Service {
  readonly task = 'rebuild'
  readonly handlers: MessageHandlers = {
    partitionRead: (peer, asked) => this.#take({ peer, asked }),
  }
  readonly #deps: PageSenderDeps
  /** At most `limits.copyLanes` for each peer. */
  #waiting: Request[] = []
  /** From the scan until the page has left. */
  #serving: Request | undefined

  constructor(deps: PageSenderDeps) {
    this.#deps = deps
  }

  get isBusy(): boolean {
    return this.#serving !== undefined || this.#waiting.length > 0
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind === 'lost') this.#waiting = this.#waiting.filter(({ peer }) => peer !== to)
  }

  tick(): void {
    this.#serveNext()
  }

  /** A repeated request is answered once. */
  #take(request: Request): void {
    const own = [...this.#waiting, this.#serving].filter((one) => one?.peer === request.peer)
    const isRepeated = own.some((one) => one?.asked.id === request.asked.id)
    if (isRepeated || own.length >= limits.copyLanes) return this.#refuse(request, ReplicaStatus.overloaded)
    this.#waiting.push(request)
    this.#serveNext()
  }

  #serveNext(): void {
    const { clock, governor, outbox } = this.#deps
    while (this.#serving === undefined && this.#waiting.length > 0 && governor.mayPage(clock.monotonicMs())) {
      const at = this.#waiting.findIndex(({ peer }) => !outbox.isCongested(peer))
      if (at < 0) return
      const request = this.#waiting.splice(at, 1)[0]!
      const span = this.#spanOf(request)
      if (span === undefined) this.#refuse(request, ReplicaStatus.stale)
      else this.#scan(request, span)
    }
  }

  /** Undefined if the peer goes by other owners. This node may then have dropped rows that the peer expects. */
  #spanOf({ asked }: Request): Span | undefined {
    const { ring, gate } = this.#deps.membership
    const { end } = asked
    const first = asked.from.length < 2 ? 0 : ring.partitionOf(asked.from)
    if (end <= first || end > ring.partitions) return undefined
    if (!sameDigest(asked.ring, ring.digestOfRun(first, end))) return undefined
    const ticket = gate.ticket()
    // Taken before the scan, which may miss what is copied meanwhile.
    return { first, end, ticket, copies: gate.wasWhole(ticket) ? undefined : this.#deps.copiesFrom(first) }
  }

  #scan(request: Request, span: Span): void {
    const { clock, guard, membership, governor, reads, throttle } = this.#deps
    const { asked } = request
    const { ring } = membership
    const most = governor.pageSize
    const { to } = ring.rangeOf(span.end - 1)
    const range = {
      from: asked.from,
      ...(to && { to }),
      maxRows: Math.min(asked.maxRows, most.maxRows) || 1,
      maxBytes: Math.min(asked.maxBytes, most.maxBytes, Math.ceil(throttle.pieceBytes)) || 1,
    }
    const begun = reads.enter()
    const ended = () => {
      reads.leave(begun)
      this.#serving = undefined
      this.#serveNext()
    }
    this.#serving = request
    governor.pageBegan(clock.monotonicMs())
    guard.scan(range, (page) => {
      guard.slices.run('rebuild', () => this.#send(request, span, page, ended))
      governor.pageEnded(clock.monotonicMs(), page.rows.length)
    })
  }

  #send(request: Request, span: Span, page: ScanPage, ended: () => void): void {
    const { membership, reply, throttle, scanFailed } = this.#deps
    const { peer, asked } = request
    const { ring, gate } = membership
    if (page.failed || this.#spanOf(request) === undefined) {
      if (page.failed) scanFailed(peer)
      this.#refuse(request, page.failed ? ReplicaStatus.unavailable : ReplicaStatus.stale)
      return ended()
    }
    const rows: { rowKey: Uint8Array; object: Uint8Array }[] = []
    for (const { rowKey, row } of page.rows)
      if (row !== 'unreadable' && ring.holdersOf(rowKey).includes(peer))
        rows.push({ rowKey, object: rowObject(row) })
    const incomplete = !gate.wasWhole(span.ticket) || page.damaged || page.rows.some(lacksVersions)
    const doubt = { incomplete, ...(incomplete && { copies: copiesOn(page, span, ring) }) }
    const next = page.next ?? NOTHING
    const leave = () => {
      reply(peer, { type: 'rangeRows', id: asked.id, status: ReplicaStatus.ok, ...doubt, next, rows })
      ended()
    }
    throttle.send('pages', rows, { leave })
  }

  #refuse({ peer, asked: { id } }: Request, status: ReplicaStatus): void {
    this.#deps.reply(peer, { type: 'rangeRows', id, status, incomplete: true, next: NOTHING, rows: [] })
  }
}

/** This replica's copy of each partition that the page touches. */
function copiesOn({ rows, next, damaged }: ScanPage, { first, end, copies }: Span, ring: Ring): Uint8Array {
  const last = next === undefined ? end - 1 : ring.partitionOf(next)
  const hurt = new Set(rows.filter(lacksVersions).map(({ rowKey }) => ring.partitionOf(rowKey)))
  return Uint8Array.from({ length: last - first + 1 }, (_, index) => {
    // Damage that is not tied to a row may hide any.
    const isHurt = hurt.size === 0 ? damaged : hurt.has(first + index)
    return Math.min(copies?.[index] ?? Copy.whole, isHurt ? Copy.part : Copy.whole)
  })
}
