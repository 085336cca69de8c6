/**
 * What a part of a node takes part in, beside the requests of clients. It names only what concerns it; `Services` sees to it that it hears of that, and
 * `running.ts` lists all of them.
 */
import type { Hello } from '../ports/network.js'
import type { BackgroundTask } from '../protocol/background/governor.js'
import type { Input } from '../protocol/effects.js'
import type { Message, MessageType } from '../wire/messages.js'
import type { Slices } from './slices.js'
import type { ReopenReport } from './storage/index.js'

/** Nothing more is to be expected of this peer for now: `lost` with its connection, or `suspected`, as it does not answer. */
export type PeerUnavailable = Input & { readonly kind: 'lost' | 'suspected' }

/** By the name of the message, who takes it. It may throw WireError for what this peer must not send. */
export type MessageHandlers = {
  readonly [Type in MessageType]?: (from: string, message: Extract<Message, { type: Type }>) => void
}

export interface Service {
  /** Its ticks, its conversations and the messages that it takes are counted as slices of this work (slices.ts). Absent: they are too little to be. */
  readonly task?: BackgroundTask
  /** Questions and news of peers that are its business. Two services take no message of one name. */
  readonly handlers?: MessageHandlers
  /** Answers that it waits for otherwise than by the number of a conversation. */
  readonly replyHandlers?: MessageHandlers
  /** Its work goes on as fast as it may: the next tick comes soon. */
  readonly isBusy?: boolean
  /** The number is of a conversation that it has under way, of those that `Conversations.nextId` gave it. */
  owns?(conversation: number): boolean
  /** An input for such a conversation. */
  step?(conversation: number, input: Input): void
  peerUp?(peer: string, hello: Hello): void
  away?(input: PeerUnavailable): void
  /** Another state of membership is in force; `ringChanged`: and with it other lists of owners. */
  adopted?(ringChanged: boolean): void
  /** The storage was fenced and is open again, perhaps with fewer rows. */
  reopened?(report: ReopenReport): void
  /** Comes all the time, every 25 to 250 ms; `pausedMs`: it should have come so much earlier. */
  tick?(nowMs: number, pausedMs: number): void
}

/** All services of a node. Each hears of what concerns it, one after the other in the order of their list. */

export interface MessageRoute {
  /** Its messages are answers: who sends one is there. */
  readonly isAnswer: boolean
  handle(from: string, message: Message): void
}

export class Services {
  readonly #slices: Pick<Slices, 'run'>
  readonly #all: readonly Service[]
  readonly #routes = new Map<MessageType, MessageRoute>()

  /** Throws where two of them take the same message. */
  constructor(slices: Pick<Slices, 'run'>, all: readonly Service[]) {
    this.#slices = slices
    this.#all = all
    for (const service of all) {
      this.#register(service, service.handlers, false)
      this.#register(service, service.replyHandlers, true)
    }
  }

  /** Undefined: no service takes such messages. */
  routeOf(type: MessageType): MessageRoute | undefined {
    return this.#routes.get(type)
  }

  /** One of them has a conversation with this number. They are asked what they have at hand, so that no number has to be given back. */
  owns(conversation: number): boolean {
    return this.#ownerOf(conversation) !== undefined
  }

  step(conversation: number, input: Input): void {
    const owner = this.#ownerOf(conversation)
    if (owner !== undefined) this.#runSlice(owner, () => owner.step?.(conversation, input))
  }

  get isBusy(): boolean {
    return this.#all.some(({ isBusy }) => isBusy)
  }

  peerUp(peer: string, hello: Hello): void {
    for (const service of this.#all) service.peerUp?.(peer, hello)
  }

  away(input: PeerUnavailable): void {
    for (const service of this.#all) service.away?.(input)
  }

  adopted(ringChanged: boolean): void {
    for (const service of this.#all) service.adopted?.(ringChanged)
  }

  reopened(report: ReopenReport): void {
    for (const service of this.#all) service.reopened?.(report)
  }

  tick(nowMs: number, pausedMs: number): void {
    for (const service of this.#all)
      if (service.tick !== undefined) this.#runSlice(service, () => service.tick?.(nowMs, pausedMs))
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
