/** Creates a client on any platform: checks URLs and options, and picks the transport. */
import { isConnectionString } from '../common/network/connection-string.js'
import { quorumSyntax, quorumWord } from '../common/quorum-words.js'
import { bound } from './async-context.js'
import { Client, type ClientOptions, type Transport } from './client.js'
import { DEFAULT_TIMEOUT_MS } from './deadline.js'
import type { ClientEvent } from './events.js'
import { badArgument, checkOption } from './options/arguments.js'
import { checkOptions, TAKES } from './options/option-check.js'
import type { Platform } from './platform.js'
import { ConnectionPool } from './transport/connection-pool.js'
import { HttpTargets } from './transport/http-targets.js'
import { TokenSource } from './transport/token-source.js'

/** Also accepts `n1:7400` and `ws://…`. */
export function normalUrl(given: unknown): string {
  const text = given instanceof URL ? given.href : given
  const refuse = (): never => {
    const shown =
      typeof text === 'string' ? JSON.stringify(text) : Object(text) === text ? 'an object' : String(text)
    throw badArgument(`${shown} is not the URL of a node, such as http://127.0.0.1:7400`)
  }
  // In Node, `open` has taken it apart before.
  if (typeof text === 'string' && isConnectionString(text))
    throw badArgument('a connection string is for Node.js only: give URLs, and a narrow token')
  // A port alone would be read as an IP address, and a path as a host.
  if (typeof text !== 'string' || /^\s*(\d+\s*$|\.|\/[^/])/.test(text)) return refuse()
  const withScheme = /^[a-z]+:\/\//i.test(text) ? text.replace(/^ws/i, 'http') : `http://${text}`
  let url: URL
  try {
    url = new URL(withScheme)
  } catch {
    return refuse()
  }
  // These come from a template string with an unset variable.
  if (/^(undefined|null|true|false)$/.test(url.hostname)) refuse()
  if (url.protocol !== 'http:' && url.protocol !== 'https:')
    throw new TypeError(`${JSON.stringify(text)} is not the URL of a node: use http or https`)
  return `${url.origin}${url.pathname.replace(/\/$/, '')}`
}

function tokenOf(platform: Platform, { token, transport }: ClientOptions): TokenSource | undefined {
  if (token === undefined) return undefined
  // A socket serves all requests, so its token is not that of the one that has caused it.
  return new TokenSource(typeof token === 'function' && transport !== 'http' ? bound(platform, token) : token)
}

function checkClientOptions(options: ClientOptions): void {
  checkOptions(TAKES.client.connect, options)
  const { token, transport, maxPending, onEvent, zone, rerun, direct } = options
  checkOption('zone', zone, typeof zone === 'string' && zone !== '', 'the name of a zone')
  for (const name of ['r', 'w'] as const) {
    const choice = options[name]
    checkOption(
      name,
      choice,
      !!quorumWord(name, choice) || (Number.isInteger(choice) && Number(choice) > 0),
      quorumSyntax(name),
    )
  }
  checkOption('token', token, /string|function/.test(typeof token), 'a string or a function')
  checkOption('transport', transport, /^(websocket|http)$/.test(transport!), "'websocket' or 'http'")
  checkOption('direct', direct, !direct || transport !== 'http', "left out with transport: 'http'")
  checkOption('rerun', rerun, typeof rerun === 'boolean', 'true or false')
  checkOption('maxPending', maxPending, maxPending! >= 1, 'a number above 0')
  checkOption('onEvent', onEvent, !onEvent || typeof onEvent === 'function', 'a function')
}

export function openOn(
  platform: Platform,
  directByDefault: boolean,
  given: string | readonly string[],
  options: ClientOptions = {},
): Client {
  const urls = [...new Set([given].flat().map(normalUrl))]
  if (urls.length === 0) throw new TypeError('a client needs the URL of at least one node')
  checkClientOptions(options)
  const token = tokenOf(platform, options)
  let client: Client | undefined
  const transport: Transport =
    options.transport === 'http'
      ? new HttpTargets(platform, urls, token?.ask, options.zone)
      : new ConnectionPool(platform, {
          urls,
          direct: options.direct ?? directByDefault,
          zone: options.zone,
          timeoutMs: options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
          token,
          emit: bound(platform, (event: ClientEvent) => client?.tell(event)),
        })
  client = new Client(platform, transport, options, token)
  return client
}

/** Resolves once any URL has answered. Rejects by the deadline, with the error of each address, unless `mayRetry` allows a second try. */
export async function untilConnected(client: Client, mayRetry?: () => Promise<boolean>): Promise<Client> {
  try {
    await client.call({ op: 'ping' }, false, client.deadline({}))
    return client
  } catch (error) {
    if (await mayRetry?.()) return await untilConnected(client)
    await client.close()
    throw error
  }
}
