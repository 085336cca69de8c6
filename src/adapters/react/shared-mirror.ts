/**
 * One mirror for all components that ask for it. They get frozen states of it, since React and its compiler notice a
 * change only by a new object.
 */
import type { Caller } from '../../client/caller.js'
import type { RotundaError } from '../../client/errors.js'
import type { Timer } from '../../client/platform.js'
import type { Mirror } from '../../client/watch/mirror.js'
import { backoffMs, jittered } from '../../common/backoff.js'

/** What a mirror has at one moment. It is the same object until something changes, and so is `entries`. */
export interface MirrorState<Value> {
  /** The keys with their values; those of a live window are in its order. Empty until `isComplete`. */
  readonly entries: readonly (readonly [key: string, value: Value])[]
  /** False until the first copy is whole. */
  readonly isComplete: boolean
  /** False while it is disconnected, cut off or catching up, and after its end. */
  readonly isCurrent: boolean
  /** Why the mirror could not be opened or has ended, or else the first of `errors`. */
  readonly error: Error | undefined
  /** The keys that `entries` lacks because `get` would reject them, each with its error. */
  readonly errors: ReadonlyMap<string, Error>
}

export const EMPTY: MirrorState<never> = Object.freeze({
  entries: Object.freeze([]),
  isComplete: false,
  isCurrent: false,
  error: undefined,
  errors: new Map(),
})

const RETRY_MS = { first: 500, longest: 30_000 }

type Open = (signal: AbortSignal) => Promise<Mirror<unknown>>

export class SharedMirror {
  /** Undefined until the first mirror is complete or fails. */
  state: MirrorState<unknown> | undefined
  readonly #caller: Caller
  readonly #openMirror: Open
  readonly #forget: () => void
  readonly #stopListening: (() => void) | undefined
  readonly #listeners = new Set<() => void>()
  /** Ends the present mirror. */
  #opened = new AbortController()
  #hasFailed = false
  #retries = 0
  /** For the next state, or the next try. */
  #timer: Timer | undefined
  #closing: Timer | undefined

  /** `forget` is called when it closes. */
  constructor(caller: Caller, open: Open, forget: () => void) {
    this.#caller = caller
    this.#openMirror = open
    this.#forget = forget
    this.#stopListening = caller.onUserChange?.(() => {
      if (!this.#hasFailed) return
      this.#open()
      this.#show(EMPTY)
    })
    this.#open()
  }

  /** A new listener makes a mirror that has failed try again. */
  subscribe(listener: () => void): () => void {
    this.#closing?.cancel()
    this.#listeners.add(listener)
    if (this.#hasFailed && this.#timer === undefined) this.#open()
    return () => {
      this.#listeners.delete(listener)
      // Not at once: strict mode subscribes again, and so may a component that takes this one's place.
      if (this.#listeners.size === 0) this.#closing = this.#caller.platform.later(0, () => this.#close())
    }
  }

  #close(): void {
    this.#end()
    this.#stopListening?.()
    this.#forget()
  }

  #end(): void {
    this.#opened.abort()
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** The state stays until the new mirror is complete or fails. */
  #open(): void {
    this.#end()
    this.#hasFailed = false
    this.#opened = new AbortController()
    const { signal } = this.#opened
    this.#openMirror(signal).then(
      (mirror) => this.#follow(mirror, signal),
      (error) => signal.aborted || this.#settle({ ...EMPTY, error }, error),
    )
  }

  #follow(mirror: Mirror<unknown>, signal: AbortSignal): void {
    let shownRevision: number | undefined
    const take = (): void => {
      this.#timer = undefined
      const { revision, isComplete, isCurrent, error } = mirror
      if (!isComplete && error === undefined) return
      const { entries, errors } =
        revision === shownRevision
          ? this.state!
          : { entries: Object.freeze([...mirror]), errors: new Map(mirror.errors) }
      shownRevision = revision
      const [unreadable] = errors.values()
      this.#settle({ entries, isComplete, isCurrent, error: (error as Error) ?? unreadable, errors }, error)
    }
    // A state copies all entries, so the changes that arrive together share one.
    const changed = (): void => {
      if (signal.aborted) return
      this.#hasFailed = mirror.error !== undefined
      this.#timer ??= this.#caller.platform.later(0, take)
    }
    mirror.subscribe(changed)
    mirror.subscribeToStatus(changed)
    changed()
  }

  /** `failure` is why the mirror has ended, if it has. */
  #settle(state: MirrorState<unknown>, failure: unknown): void {
    const { platform } = this.#caller
    this.#hasFailed = failure !== undefined
    if (!this.#hasFailed) this.#retries = 0
    else if ((failure as RotundaError | null)?.isRetryable) {
      const pauseMs = backoffMs(this.#retries++, RETRY_MS.first, RETRY_MS.longest)
      this.#timer = platform.later(jittered(pauseMs, platform.random()), () => this.#open())
    }
    this.#show(state)
  }

  #show(state: MirrorState<unknown>): void {
    this.state = Object.freeze(state)
    for (const listener of [...this.#listeners]) listener()
  }
}
