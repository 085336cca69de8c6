/**
 * Keeps a live window equal to its query where the node cannot: for Dates, schemas, merges and codecs.
 *
 * It asks the query's probes before the window opens. Those whose answer may change, such as the first time of an empty
 * field, stay open as small windows of their own. After a change in one, it looks again, and aims the window anew or ends it.
 */
import { RotundaError } from '../errors.js'
import type { Fields } from '../transport/target.js'
import type { EndlessWatch, Pilot, WatchEvent } from '../watch/watch.js'
import { BACK } from './listing.js'
import type { Entry } from './read-terms.js'

export type PilotedWindow = EndlessWatch<WatchEvent<unknown>>

/** What the probes of a query have found. */
export interface Look {
  readonly conditions: Fields
  /** The requests of windows, whose keys call for another look. */
  readonly lookouts: readonly Fields[]
  /** False for a key that the node lists, and that does not match as it is read. */
  readonly keeps: ((value: unknown, entry: Entry) => boolean) | undefined
}

export interface PilotHost {
  look(signal: AbortSignal): Promise<Look>
  open(fields: Fields): PilotedWindow
}

/** Between two looks. */
const PAUSE_MS = 250

export class WindowPilot implements Pilot<WatchEvent<unknown>> {
  readonly #host: PilotHost
  readonly #window: PilotedWindow
  readonly #ended = new AbortController()
  readonly #lookouts = new Map<string, PilotedWindow>()
  #look: Look | undefined
  #isLooking = false
  #mustLook = false
  readonly #limit: number | undefined
  /** The limit that the node was given. Keys that do not match as they are read take places there. */
  #places: number | undefined
  /** With a limit: the position of each key that the node has in the window. */
  readonly #positions = new Map<unknown, string>()
  readonly #hidden = new Set<unknown>()
  /** 1 if the node fills the window from its lowest position. Before a page's `previous`, it fills from the far end. */
  readonly #direction: number
  #isReady = false

  constructor(host: PilotHost, window: PilotedWindow, { limit, reverse, page }: Fields) {
    this.#host = host
    this.#window = window
    this.#limit = this.#places = limit as number | undefined
    this.#direction = !reverse === `${page}`.startsWith(BACK) ? -1 : 1
  }

  begin(): void {
    this.#mustLook = true
    if (!this.#isLooking) void this.#lookOn()
  }

  end(): void {
    this.#ended.abort()
    this.#watch([])
  }

  take(event: WatchEvent<unknown>, entry?: Entry): WatchEvent<unknown> | undefined {
    const { keeps } = this.#look!
    if (keeps === undefined) return event
    const isHidden = event.type === 'change' && event.found && !keeps(event.value, entry!)
    if (this.#limit !== undefined) this.#note(event, isHidden)
    const places = this.#isReady ? this.#placesNeeded() : this.#places
    if (places === this.#places)
      return isHidden
        ? { type: 'change', key: event.key, found: false, context: null, versions: [], cursor: undefined }
        : event
    this.#places = places
    this.#window.aim({ limit: places })
    return undefined
  }

  #note(event: WatchEvent<unknown>, isHidden: boolean): void {
    if (event.type === 'restart' || event.type === 'ready') {
      this.#isReady = event.type === 'ready'
      if (!this.#isReady) for (const keys of [this.#positions, this.#hidden]) keys.clear()
      return
    }
    const { key } = event
    if (event.type === 'error' || event.found) this.#positions.set(`${key}`, this.#window.position!)
    else this.#positions.delete(`${key}`)
    if (isHidden) this.#hidden.add(key)
    else this.#hidden.delete(key)
  }

  #placesNeeded(): number {
    const [positions, hidden, places] = [this.#positions, this.#hidden, this.#places!]
    let room = this.#limit!
    const shown = positions.size - hidden.size
    if (shown <= room) return shown < room && positions.size >= places ? places + hidden.size : places
    const order = [...positions].sort(([, one], [, other]) => (one < other ? -1 : 1) * this.#direction)
    return 1 + order.findIndex(([key]) => !hidden.has(key) && --room === 0)
  }

  async #lookOn(): Promise<void> {
    const { signal } = this.#ended
    this.#isLooking = true
    while (this.#mustLook && !signal.aborted) {
      this.#mustLook = false
      try {
        const look = await this.#host.look(signal)
        const isNews = JSON.stringify(look.conditions) !== JSON.stringify(this.#look?.conditions)
        this.#look = look
        if (isNews) this.#window.aim(look.conditions)
        if (!signal.aborted) this.#watch(look.lookouts)
      } catch (error) {
        if (error instanceof RotundaError && error.isRetryable) this.#mustLook = true
        else this.#window.fail(error)
      }
      if (!signal.aborted)
        await new Promise<void>((end) => this.#window.platform.later(PAUSE_MS, end, !this.#mustLook))
    }
    this.#isLooking = false
  }

  #watch(requests: readonly Fields[]): void {
    const wanted = new Map(requests.map((fields) => [JSON.stringify(fields), fields]))
    for (const [name, lookout] of this.#lookouts)
      if (!wanted.delete(name)) {
        this.#lookouts.delete(name)
        void lookout.return()
      }
    for (const [name, fields] of wanted) {
      const lookout = this.#host.open(fields)
      lookout.patienceMs = Number.POSITIVE_INFINITY
      this.#lookouts.set(name, lookout)
      // What ends a lookout ends the window too, or is the refusal of a node that sets no keys aside.
      this.#follow(lookout).catch(() => {})
    }
  }

  async #follow(lookout: PilotedWindow): Promise<void> {
    for await (const { type } of lookout) if (type === 'change' || type === 'error') this.begin()
  }
}
