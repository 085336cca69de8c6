/** Watches one key. Its cursor is a digest of the state that it showed, so it needs no member's log. */
import { isKeyCursor, keyCursor } from '../../../protocol/watch/cursor.js'
import type { WatchRequest } from '../../1-base/api/requests.js'
import type { Change } from './backlog.js'
import type { Topic } from './topic.js'
import { type CatchUp, Watcher, type WatcherHost } from './watcher.js'

/** Differs from the cursor of every state. */
const UNKNOWN = new Uint8Array(0)
const FROM_THE_START = new Uint8Array(0)

export class KeyWatcher extends Watcher {
  /** Undefined while the first state is unknown and is not to be shown. */
  #cursor: Uint8Array | undefined
  #hasRead = false

  constructor(host: WatcherHost, topic: Topic, request: WatchRequest, wake: () => void) {
    super(host, topic, request, wake)
    const { cursor } = request
    if (cursor === undefined) return
    if (!isKeyCursor(cursor)) this.restart('cursor')
    // A missing key is shown again: the client may have seen a value after this cursor, which has gone since.
    else this.#cursor = keyCursor(undefined).equals(cursor) ? UNKNOWN : new Uint8Array(cursor)
  }

  protected reset(): void {
    this.#cursor = keyCursor(undefined)
    this.#hasRead = false
  }

  protected rewind(): void {
    this.#cursor = UNKNOWN
    this.#hasRead = false
  }

  protected catchUp(): CatchUp {
    if (this.#hasRead) return 'caught-up'
    if (!this.topic.isSubscribed) return 'blocked'
    return this.readPage(
      (done) => this.topic.scan(FROM_THE_START, undefined, done),
      ({ items: [state] }, overtaken) => {
        this.#hasRead = true
        this.#cursor ??= state!.cursor
        if (overtaken.size === 0) this.show(state!)
      },
    )
  }

  protected cursor(): Uint8Array | undefined {
    return this.#hasRead ? this.#cursor : undefined
  }

  protected show(change: Change): void {
    if (this.#cursor !== undefined && Buffer.compare(change.cursor!, this.#cursor) === 0) return
    this.#cursor = change.cursor
    this.backlog.add(change)
    this.wake()
  }
}
