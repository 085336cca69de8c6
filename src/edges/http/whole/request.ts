import type { BodySink } from '../edge-request.js'
import type { Head, HeadFields } from '../head-fields.js'
import type { Target } from '../target.js'
import type { EdgeSocket } from '../types.js'
import type { WholeHead } from './head.js'

/** A request that came whole: as its exchange looks at it, like an `EdgeRequest`. */
export class WholeRequest {
  readonly unread = undefined
  readonly awaitsContinue = false
  readonly httpVersion = '1.1'
  readonly method: string
  readonly url: string
  readonly rawHeaders: readonly string[]
  readonly head: Head
  readonly target: Target
  readonly socket: EdgeSocket
  #body: Buffer | undefined

  constructor(
    socket: EdgeSocket,
    { method, url, rawHeaders, head }: WholeHead,
    target: Target,
    body: Buffer,
  ) {
    this.socket = socket
    this.method = method
    this.url = url
    this.rawHeaders = rawHeaders
    this.head = head
    this.target = target
    this.#body = body
  }

  get fields(): HeadFields {
    return this.head.fields
  }

  get announcesBody(): boolean {
    return this.#body !== undefined && this.#body.length > 0
  }

  /** Gives the body to `sink`, all at once. */
  sendTo(sink: BodySink): void {
    const body = this.#body
    // An idle connection remembers its last request, and that must not remember the value.
    this.#body = undefined
    if (body !== undefined) sink.chunk(body)
    sink.end()
  }

  /** Nothing more comes. */
  leaveSink(): void {
    this.#body = undefined
  }
}
