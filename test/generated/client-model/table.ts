/** What all seeds of a run share. The clients are given, so any release can be played. */
import type { Any } from './dice.js'

export interface Table {
  /** A seed takes one of them. */
  readonly clients: readonly Any[]
  /** Another program. */
  readonly rival: Any
  readonly skip: symbol
  /** The calls made, by kind of bucket and method. */
  readonly calls: Map<string, number>
  /** By bucket. A repeated one is here again. */
  readonly warnings: Map<string, string[]>
}

/** A bucket whose calls are counted. */
export function opened({ calls }: Table, client: Any, kind: string, name: string, options?: object): Any {
  return new Proxy(client[kind](name, options), {
    get:
      (bucket, method: string) =>
      (...given: unknown[]) => {
        calls.set(`${kind}.${method}`, (calls.get(`${kind}.${method}`) ?? 0) + 1)
        return bucket[method](...given)
      },
  })
}

export interface Outcome {
  readonly result?: Any
  readonly error?: Any
}

export function outcomeOf(call: Promise<unknown>): Promise<Outcome> {
  return call.then(
    (result) => ({ result }),
    (error) => ({ error }),
  )
}
