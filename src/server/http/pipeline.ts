/**
 * HTTP pipelining. A request begins when the earlier ones on its connection are answered. Only reads run concurrently
 * (RFC 9112, section 9.3.2).
 */

import { limits } from '../../common/limits.js'
import { setImmediate } from '../../common/real-timers.js'

export interface PipelinedRequest {
  readonly isRead: boolean
  begin(pipeline: Pipeline): void
}

export class Pipeline {
  #reads = 0
  #others = 0
  #waiting: PipelinedRequest[] = []

  /** Begins the request or queues it. False if the queue is full. */
  take(request: PipelinedRequest): boolean {
    if (this.#waiting.length === 0 && this.#mayBegin(request.isRead)) {
      this.#count(request.isRead, 1)
      request.begin(this)
      return true
    }
    if (this.#waiting.length >= limits.pipelinedRequests) return false
    this.#waiting.push(request)
    return true
  }

  answered(isRead: boolean): void {
    this.#count(isRead, -1)
    // Deferred, or requests that are answered synchronously would recurse.
    if (this.#waiting.length > 0) setImmediate(() => this.#beginNext())
  }

  #beginNext(): void {
    while (this.#waiting.length > 0 && this.#mayBegin(this.#waiting[0]!.isRead)) {
      const request = this.#waiting.shift()!
      this.#count(request.isRead, 1)
      request.begin(this)
    }
  }

  #mayBegin(isRead: boolean): boolean {
    return this.#others === 0 && (isRead || this.#reads === 0)
  }

  #count(isRead: boolean, by: 1 | -1): void {
    if (isRead) this.#reads += by
    else this.#others += by
  }
}
