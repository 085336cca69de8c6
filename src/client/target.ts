/** What a call is given to: a node reached in some way. */

/** Fields of a request as the contract of the WebSocket names them; `id` is added by who carries it. */
export type Fields = Readonly<Record<string, unknown>>

/** What a node said; `status` is 'error' with `code`, `message` and, of a write, `written`. */
export type Reply = { readonly status: string } & Readonly<Record<string, unknown>>

/** The way there broke before an answer came. */
export interface Lost {
  readonly status: 'lost'
  readonly reason: string
  /** The node may have begun it. */
  readonly mayHaveBegun: boolean
}

export interface Target {
  readonly address: string
  /** When it was last heard, on the platform's monotonic clock. */
  readonly lastHeardMs: number
  /** It has been probed and has not answered yet. */
  readonly isSuspected?: boolean
  /** Each request has a connection of its own, so a second one may get through where the first hangs. */
  readonly hasPool?: boolean
  /** `done` is called once, later. The function that comes back forgets the request: then it is not called. */
  ask(fields: Fields, done: (reply: Reply | Lost) => void): () => void
  /** Asks for a sign of life; if none comes in time, whatever waits for this node is lost. */
  probe(): void
}

/** A request for one key or bucket, as far as it decides who is asked. */
export interface TargetQuery {
  readonly fields: Fields
  readonly isWrite: boolean
  /** Asked already, for this call. */
  readonly tried: readonly Target[]
}

export interface Targets {
  /** Who is to be asked next; undefined: nobody can be, now. */
  choose(asked: TargetQuery): Target | undefined
  /** Calls `again` once, when there may be somebody; the function that comes back takes that back. */
  wait(again: () => void): () => void
  /** False while no connection works. */
  readonly isReachable?: boolean
  /** Why nobody can be reached, for the error. */
  readonly connectErrors: readonly { readonly address: string; readonly reason: string }[]
}
