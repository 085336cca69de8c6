/** The keys of a bucket as an iteration, one page ahead of who reads them. */
import type { Caller, CallOptions } from './client.js'
import { CodecError } from './errors.js'
import type { Reply } from './target.js'
import { onAbort } from './waiting.js'

const PAGE_KEYS = 500

export async function* listedKeys(
  caller: Caller,
  bucket: string | Uint8Array,
  { prefix, signal, ...options }: { readonly prefix?: string } & CallOptions,
): AsyncGenerator<string, void, undefined> {
  // What ends the iteration ends the page that is on its way as well.
  const ended = new AbortController()
  const abort = (): void => ended.abort(signal?.reason)
  if (signal?.aborted === true) abort()
  const stopListening = onAbort(signal, abort)
  /** What it rejects with is kept until somebody wants the page. */
  const page = (cursor: unknown): Promise<Reply | { readonly error: unknown }> =>
    caller
      .call(
        { op: 'list', bucket, prefix, limit: PAGE_KEYS, cursor },
        false,
        caller.deadline({ ...options, signal: ended.signal }),
      )
      .catch((error: unknown) => ({ error }))
  try {
    let next = page(undefined)
    for (;;) {
      const reply = await next
      if (!('status' in reply)) throw reply.error
      const { keys, cursor } = reply as Reply & { readonly keys: readonly (string | Uint8Array)[] }
      const isLast = typeof cursor !== 'string'
      if (!isLast) next = page(cursor)
      for (const key of keys) yield textOf(key)
      if (isLast) return
    }
  } finally {
    stopListening?.()
    ended.abort()
  }
}

function textOf(key: string | Uint8Array): string {
  if (typeof key === 'string') return key
  throw new CodecError('a key of this bucket is no text; HTTP and the command line list it', key)
}
