/** The client library, for the commands that ask for many keys: opened as all commands ask, with the same certificates and the same token. */
import type { Client } from '../../client/client.js'
import { RotundaError } from '../../client/errors.js'
import { connect } from '../../client/node.js'
import { Fault } from '../errors.js'
import { tlsOptions, tokenOption } from './credentials.js'
import { ask, withAdvice } from './http.js'

/** A client that has reached a node. Throws a Fault that says why there is none. */
export async function connectClient(url: URL, options: { readonly timeoutMs: number }): Promise<Client> {
  if (url.username !== '' || url.password !== '')
    throw new Fault('this command shows no user and password to a proxy; give it the address of a node')
  // Who cannot be reached at all is told in the words of the other commands.
  await ask(url, { method: 'GET', path: '/health/live' })
  try {
    return await connect(url.href, { ...options, ...tokenOption(), tls: tlsOptions() })
  } catch (error) {
    throw faultOf(error)
  }
}

/** What a call of the client ended with, for a person; whatever else was thrown is a bug, and stays as it is. */
export function faultOf(error: unknown): unknown {
  return error instanceof RotundaError ? new Fault(withAdvice(error.code, error.message)) : error
}

const PAGE_KEYS = 1_000

interface Page {
  readonly keys: readonly (string | Uint8Array)[]
  readonly cursor: string | null
}

/** All keys of a bucket in the order of their bytes, also those that are no text. */
export async function* listKeys(client: Client, bucket: string, prefix?: string): AsyncGenerator<Uint8Array> {
  let cursor: string | undefined
  do {
    const fields = { op: 'list', bucket, prefix, limit: PAGE_KEYS, cursor }
    const page = (await client.call(fields, false, client.deadline({}))) as unknown as Page
    for (const key of page.keys) yield Buffer.from(key)
    cursor = page.cursor ?? undefined
  } while (cursor !== undefined)
}
