/** `rotunda/client` in browsers, workers and other places with a `WebSocket` of their own. */

import { browserPlatform } from './browser-platform.js'
import type { Client, ClientOptions } from './client.js'
import { openOn, untilConnected } from './open.js'

export * from './exports.js'

/** A client at once; its calls wait until a node answers. */
export function open(urls: string | readonly string[], options?: ClientOptions): Client {
  return openOn(browserPlatform, false, urls, options)
}

/** A client that has reached a node. Rejects by the deadline (`timeoutMs`), naming each address and why. */
export async function connect(urls: string | readonly string[], options?: ClientOptions): Promise<Client> {
  return await untilConnected(open(urls, options))
}
