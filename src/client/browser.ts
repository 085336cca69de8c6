/** `rotunda/client` in browsers, workers and other places with a `WebSocket` of their own. */

import { browserPlatform } from './browser-platform.js'
import type { Client, ClientOptions } from './client.js'
import { openOn, untilConnected } from './open.js'
import { checkOption } from './options/arguments.js'

export * from './exports.js'

/** Returns a client at once. Its calls wait until a node answers. */
export function open(urls: string | readonly string[], options?: ClientOptions): Client {
  const tls = (options as { tls?: unknown } | undefined)?.tls
  checkOption('tls', tls, !tls, 'left out: only the client for Node.js takes it')
  return openOn(browserPlatform, false, urls, options)
}

/** Resolves with a client once a node answers. Rejects within `timeoutMs`, with the error of each address. */
export async function connect(urls: string | readonly string[], options?: ClientOptions): Promise<Client> {
  return await untilConnected(open(urls, options))
}
