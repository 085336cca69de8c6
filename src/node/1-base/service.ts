/**
 * Background services and the dispatch of events to them. A service implements only the hooks that it needs.
 * wiring/parts.ts lists all services.
 */

import type { Hello } from '../../ports/network.js'
import type { BackgroundTask } from '../../protocol/background/governor.js'
import type { Input } from '../../protocol/effects.js'
import type { Message, MessageType } from '../../wire/messages.js'
import type { PeerReports } from './peer-reports.js'
import type { Slices } from './slices.js'
import type { ReopenReport } from './storage/index.js'
import type { Waits } from './waits.js'

/** `lost`: the connection closed. `suspected`: the peer does not answer. */
export type PeerUnavailable = Input & { readonly kind: 'lost' | 'suspected' }

/** Handlers by message type. A handler may throw WireError for a message that the peer must not send. */
export type MessageHandlers = {
  readonly [Type in MessageType]?: (from: string, message: Extract<Message, { type: Type }>) => void
}

export interface Service {
  /**
   * The task under which its ticks, conversations and messages are timed (slices.ts). Absent if the work is
   * negligible.
   */
  readonly task?: BackgroundTask
  /** Handlers for requests and notifications from peers. Each message type belongs to one service. */
  readonly handlers?: MessageHandlers
  /** Handlers for replies that are not routed by conversation id. */
  readonly replyHandlers?: MessageHandlers
  readonly waits?: Pick<Waits<never>, 'expire' | 'abort'>
  readonly peerReports?: Pick<PeerReports<unknown>, 'forget'>
  /** True if it wants the next tick soon. */
  readonly isBusy?: boolean
  /** It is busy only with clients' requests, which a stop lets finish. */
  readonly delaysStop?: true
  /** All that it holds from `Conversations.nextId`. They are not issued again when ids wrap. */
  idsInUse?(): Iterable<number>
  /**
   * True if it runs the conversation with this id. Prefer `Conversations`. That fits no machine whose sends are paced,
   * that has several ids or effects of its own, or whose steps must be timed under `task`.
   */
  owns?(conversation: number): boolean
  /** An input for such a conversation. */
  step?(conversation: number, input: Input): void
  peerUp?(peer: string, hello: Hello): void
  away?(input: PeerUnavailable): void
  /** A new membership state took effect. `ringChanged`: the owners changed too. */
  adopted?(ringChanged: boolean): void
  /** The storage was fenced and is open again, with all acknowledged rows. After a loss the node starts again instead. */
  reopened?(report: ReopenReport): void
  /** Called every 25 to 250 ms. `pausedMs` is how late the tick is. */
  tick?(nowMs: number, pausedMs: number): void
  /** The run ends while the process goes on. Answers the requests that are neither conversations nor `waits`. */
  abort?(): void
  /** Of a service for requests: takes what its other hooks throw. Without it, that ends the process (bugs.ts). */
  onBug?(error: unknown): void
  /** No event follows. Cancels its timers. */
  stop?(): void
}

export interface MessageRoute {
  /** The message is a reply, which shows that the peer is responsive. */
  readonly isAnswer: boolean
  handle(from: string, message: Message): void
}

function tell(service: Service, event: () => void): void {
  if (service.onBug === undefined) return event()
  try {
    event()
  } catch (error) {
    service.onBug(error)
  }
}

export class Services {
  readonly #slices: Pick<Slices, 'run'>
  readonly #all: readonly Service[]
  readonly #routes = new Map<MessageType, MessageRoute>()

  /** Events go to the services in the order of `all`. Throws if two handle the same message type. */
  constructor(slices: Pick<Slices, 'run'>, all: readonly Service[]) {
    this.#slices = slices
    this.#all = all
    for (const service of all) {
      this.#register(service, service.handlers, false)
      this.#register(service, service.replyHandlers, true)
    }
  }

  routeOf(type: MessageType): MessageRoute | undefined {
    return this.#routes.get(type)
  }

  readonly idsInUse = () => this.#all.flatMap((service) => [...(service.idsInUse?.() ?? [])])

  /** Asks each service, so that ids need not be registered and released. */
  owns(conversation: number): boolean {
    return this.#ownerOf(conversation) !== undefined
  }

  step(conversation: number, input: Input): void {
    const owner = this.#ownerOf(conversation)
    if (owner !== undefined) tell(owner, () => this.#runSlice(owner, () => owner.step?.(conversation, input)))
  }

  get isBusy(): boolean {
    return this.#all.some(({ isBusy }) => isBusy)
  }

  get delayStop(): boolean {
    return this.#all.some(({ delaysStop, isBusy }) => delaysStop && isBusy)
  }

  peerUp(peer: string, hello: Hello): void {
    for (const service of this.#all) tell(service, () => service.peerUp?.(peer, hello))
  }

  away(input: PeerUnavailable): void {
    for (const service of this.#all) {
      if (input.kind === 'lost') service.peerReports?.forget(input.to)
      tell(service, () => service.away?.(input))
    }
  }

  adopted(ringChanged: boolean): void {
    for (const service of this.#all) tell(service, () => service.adopted?.(ringChanged))
  }

  reopened(report: ReopenReport): void {
    for (const service of this.#all) service.reopened?.(report)
  }

  tick(nowMs: number, pausedMs: number): void {
    for (const service of this.#all)
      tell(service, () => {
        service.waits?.expire(nowMs)
        if (service.tick !== undefined) this.#runSlice(service, () => service.tick?.(nowMs, pausedMs))
      })
  }

  abort(): void {
    for (const service of this.#all) {
      service.abort?.()
      service.waits?.abort()
    }
  }

  stop(): void {
    for (const service of this.#all) service.stop?.()
  }

  #ownerOf(conversation: number): Service | undefined {
    return this.#all.find((service) => service.owns?.(conversation))
  }

  #runSlice({ task }: Service, slice: () => void): void {
    if (task === undefined) slice()
    else this.#slices.run(task, slice)
  }

  #register(service: Service, handlers: MessageHandlers = {}, isAnswer: boolean): void {
    for (const [name, handler] of Object.entries(handlers)) {
      const type = name as MessageType
      if (this.#routes.has(type)) throw new Error(`two services take ${type}: only one of them may`)
      const handle = handler as MessageRoute['handle']
      this.#routes.set(type, {
        isAnswer,
        handle: (from, message) => this.#runSlice(service, () => handle(from, message)),
      })
    }
  }
}
