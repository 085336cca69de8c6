/**
 * Makes the client's `close` wait for a store's calls, most of which are several calls of the client. The store opens its
 * buckets through `db`, and passes the promise of each call through `awaited`.
 */
import type { Client } from '../client/client.js'
import type { Closing } from '../client/closing.js'

type Database = Partial<Pick<Client, 'bucket' | 'atomic' | 'deadline'>>

export class StoreCalls<Given extends Database> {
  readonly db: Given
  /** Undefined until a bucket is opened, and if the program gives buckets of its own. */
  #closing: Closing | undefined
  /** The calls that `close` waits for. The store's buckets stay open for them. */
  #pending = 0
  #goOn: ReturnType<Closing['steps']> | undefined

  constructor(db: Given) {
    this.db = withMethods(db, (name, call) => (name === 'deadline' ? call() : this.#lasting(call())))
  }

  #lasting(bucket: unknown): unknown {
    this.#closing ??= (bucket as { closing?: Closing }).closing
    this.#goOn ??= this.#closing?.steps()
    if (!this.#goOn) return bucket
    return withMethods(bucket as object, (name, call) => {
      const once = () => (this.#pending > 0 ? this.#goOn!(call) : call())
      if (name !== 'delete') return once()
      // A logout or an invalidation must not fail because its key was written meanwhile. The second delete is a new one.
      return (once() as Promise<unknown>).catch((error) =>
        error?.code === 'REPEAT_TOO_LATE' ? once() : Promise.reject(error),
      )
    })
  }

  /** `limitMs`: for a call that waits for the program, and so may never end. */
  awaited<Result>(call: Promise<Result>, limitMs?: number): Promise<Result> {
    const awaited = this.#closing?.awaits(call, limitMs) ?? call
    if (awaited === call) return call
    this.#pending++
    return awaited.finally(() => this.#pending--)
  }

  /** `store`, with every promise that its methods return `awaited`. */
  around<Store extends object>(store: Store): Store {
    return withMethods(store, (_, call) => {
      const result = call()
      return result instanceof Promise ? this.awaited(result) : result
    })
  }
}

/** `target`, with each call of a method passed through `around`. */
function withMethods<Target extends object>(
  target: Target,
  around: (name: string | symbol, call: () => unknown) => unknown,
): Target {
  return new Proxy({} as Target, {
    get(_, name) {
      const member = Reflect.get(target, name)
      if (typeof member !== 'function') return member
      return (...given: unknown[]) => around(name, () => member.apply(target, given))
    },
  })
}
