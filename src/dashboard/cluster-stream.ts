/**
 * Keeps the stream of the cluster's state open while the tab is visible.
 *
 * A browser makes six connections to a host, so six windows with a stream each would block every other request. The
 * windows of one node and token therefore share a stream: each passes on what it gets, and closes its own stream when
 * it hears of a newer one. A stream begins with the complete state, so nobody misses anything by that. When the stream
 * ends or falls silent, each window opens its own again.
 */
import type { ClusterEventJson } from '../common/status/cluster-json.js'
import { askEvents, NoAnswerError, needsOtherToken, token } from './api.js'
import type { ClusterState } from './cluster-state.js'

/** The node sends an event every two seconds. */
const SILENT_MS = 6_000
const FIRST_RETRY_MS = 250
const RETRY_MS = 2_000

/** What windows tell each other. */
interface Relayed {
  /** When the stream was opened, with a random fraction to tell streams apart. */
  readonly stream: number
  /** Undefined if the stream has ended. */
  readonly event: ClusterEventJson | undefined
}

export class ClusterStream {
  readonly #state: ClusterState
  #windows: BroadcastChannel | undefined
  /** The stream that this window listens to. */
  #stream = 0
  /** Set if it is this window's own. */
  #own: AbortController | undefined
  /** Waits for the next event, or for the next try. */
  #timer: ReturnType<typeof setTimeout> | undefined
  #retryMs = FIRST_RETRY_MS

  constructor(state: ClusterState) {
    this.#state = state
    document.addEventListener('visibilitychange', () => this.open())
  }

  /** Begins anew, with the present token. A hidden tab only stops. */
  open(): void {
    this.#close()
    if (document.hidden) return
    // Only those who have the same token can know the name.
    this.#windows = new BroadcastChannel(`${new URL('.', document.baseURI)} ${token.value ?? ''}`)
    this.#windows.onmessage = ({ data }) => this.#heard(data)
    this.#stream = Date.now() + Math.random()
    this.#own = new AbortController()
    this.#expectEvent()
    void this.#read(this.#own.signal)
  }

  async #read(signal: AbortSignal): Promise<void> {
    try {
      for await (const event of askEvents<ClusterEventJson>('v1/cluster', signal)) {
        if (signal.aborted) return
        this.#relay(event)
        this.#take(event)
      }
    } catch (error) {
      if (!signal.aborted) this.#fail(error as Error)
    }
  }

  #heard({ stream, event }: Relayed): void {
    if (event === undefined) {
      if (stream === this.#stream) this.open()
    } else if (stream === this.#stream || (stream > this.#stream && event.ring !== undefined)) {
      this.#own?.abort()
      this.#own = undefined
      this.#stream = stream
      this.#take(event)
    }
  }

  #relay(event: ClusterEventJson | undefined): void {
    this.#windows?.postMessage({ stream: this.#stream, event } satisfies Relayed)
  }

  #take(event: ClusterEventJson): void {
    this.#retryMs = FIRST_RETRY_MS
    this.#expectEvent()
    void this.#state.take(event)
  }

  #expectEvent(): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(
      () => this.#fail(new NoAnswerError('it has sent nothing for a while')),
      SILENT_MS,
    )
  }

  #fail(error: Error): void {
    this.#close()
    this.#state.fail(error)
    if (needsOtherToken(error)) return
    this.#timer = setTimeout(() => this.open(), this.#retryMs)
    this.#retryMs = RETRY_MS
  }

  #close(): void {
    clearTimeout(this.#timer)
    if (this.#own !== undefined) this.#relay(undefined)
    this.#own?.abort()
    this.#own = undefined
    this.#windows?.close()
    this.#windows = undefined
  }
}
