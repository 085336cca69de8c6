/** `rotunda/client` in Node. */

import { wasSlowLookup } from '../common/network/name-lookup.js'
import type { Client, ClientOptions } from './client.js'
import { targetOf } from './connection-target.js'
import { type ClientTls, nodePlatform, nodePlatformWith } from './node-platform.js'
import { normalUrl, openOn, untilConnected } from './open.js'

export * from './exports.js'
export type { ClientTls }

export interface NodeClientOptions extends ClientOptions {
  /** The client certificate and the trusted CAs. To renew them, give a function: each connection calls it. */
  readonly tls?: ClientTls | (() => ClientTls) | undefined
}

/** Returns a client at once. Its calls wait until a node answers. `urls` may also be one connection string. */
export function open(urls: string | readonly string[], options: NodeClientOptions = {}): Client {
  const target = targetOf(urls, options)
  const tls = target.options?.tls
  return openOn(tls === undefined ? nodePlatform : nodePlatformWith(tls), true, target.urls, target.options)
}

/**
 * Resolves with a client once a node answers. Rejects within `timeoutMs`, with the error of each address. The wait for
 * a slow name server does not count. `urls` may also be one connection string.
 */
export async function connect(
  urls: string | readonly string[],
  options?: NodeClientOptions,
): Promise<Client> {
  const names = () => [targetOf(urls).urls].flat().map((url) => new URL(normalUrl(url)).hostname)
  return await untilConnected(open(urls, options), () => wasSlowLookup(names()))
}
