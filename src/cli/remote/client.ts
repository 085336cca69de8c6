/** Opens the client library for bulk commands, with the same certificates and token as the other commands. */
import type { Client, ClientOptions } from '../../client/client.js'
import { RotundaError } from '../../client/errors.js'
import { connect } from '../../client/node.js'
import { Fault } from '../../config/errors.js'
import type { Settings } from '../../config/settings.js'
import { tlsOptions, tokenOption } from './credentials.js'
import { ask, withAdvice } from './http.js'
import { supportedCluster } from './supported-cluster.js'

/** The first URL is that of the chosen node. Throws Fault if it cannot be reached, or its cluster is too old. */
export async function connectClient(
  urls: readonly URL[],
  options: Pick<ClientOptions, 'timeoutMs' | 'onEvent'>,
): Promise<Client> {
  if (urls.some(({ username, password }) => username !== '' || password !== ''))
    throw new Fault('this command cannot send a user and password to a proxy; give it the address of a node')
  // Ask over HTTP first, so that connection errors read the same as in other commands. The client handles refusals.
  const answer = await ask(urls[0]!, { method: 'GET', path: '/v1/cluster' })
  if (answer.status === 200) supportedCluster(answer, urls[0]!)
  try {
    const hrefs = urls.map(({ href }) => href)
    return await connect(hrefs, { ...options, ...tokenOption(), tls: tlsOptions() })
  } catch (error) {
    throw faultOf(error)
  }
}

/** Turns a client error into a Fault. Other errors are bugs and stay unchanged. */
export function faultOf(error: unknown): unknown {
  return error instanceof RotundaError ? new Fault(withAdvice(error)) : error
}

const PAGE_KEYS = 1_000
/** If a page with values fails for this long, the rest is listed without them. */
const VALUES_MS = 5_000

interface Page {
  readonly keys: readonly (string | Uint8Array)[]
  /** For each key the answer of a get, if values were asked for. */
  readonly entries?: readonly object[]
  readonly cursor: string | null
}

export type KeyRange = Partial<Pick<Settings, 'prefix' | 'start' | 'end' | 'reverse' | 'limit' | 'atomic'>>

/** The keys of a range, including binary ones. */
export async function* listKeys(
  client: Client,
  bucket: string,
  range: KeyRange = {},
): AsyncGenerator<Uint8Array> {
  for await (const { keys } of listPages(client, bucket, range, false))
    for (const key of keys) yield Buffer.from(key)
}

export async function* listPages(
  client: Client,
  bucket: string,
  range: KeyRange,
  withValues: boolean,
): AsyncGenerator<Page> {
  const { prefix, start, end, reverse } = range
  let left = range.limit ?? Number.POSITIVE_INFINITY
  let cursor: string | undefined
  let asksValues = withValues
  do {
    const limit = Math.min(left, PAGE_KEYS)
    const fields = { op: 'list', bucket, prefix, start, end, reverse: reverse || undefined, limit, cursor }
    const ask = (values?: true) => {
      const deadline = client.deadline(values ? { timeoutMs: VALUES_MS } : {})
      return client.call({ ...fields, atomic: range.atomic || undefined, values }, false, deadline)
    }
    // A small node refuses a page with a very large value, which a get returns.
    const page = (await ask(asksValues || undefined).catch((error: unknown) => {
      if (!asksValues || !(error instanceof RotundaError)) throw error
      asksValues = false
      return ask()
    })) as unknown as Page
    yield page
    left -= page.keys.length
    cursor = page.cursor ?? undefined
  } while (cursor !== undefined && left > 0)
}
