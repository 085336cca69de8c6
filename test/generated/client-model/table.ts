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
  /** By bucket. */
  readonly requests: Map<string, number>
  /** False for the client of an earlier release, whose cases are only recorded. */
  readonly isJudged: boolean
  record(id: string, one: Case): void
}

/** One write through a schema, to be compared with the same one of another release. */
export interface Case extends Outcome {
  /** It has done what its caller expects. */
  readonly isExact: boolean
  readonly requests: number
  /** A change reads first, and may ask whether its document exists. */
  readonly isChange?: boolean
  /** The manual lets it be refused. */
  readonly mayBeRefused?: boolean
  readonly story: readonly unknown[]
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

/** The outcome of a call, with its requests. */
export async function measured(table: Table, bucket: string, call: () => Promise<unknown>) {
  table.requests.delete(bucket)
  const outcome = await outcomeOf(call())
  return { ...outcome, requests: table.requests.get(bucket) ?? 0 }
}
