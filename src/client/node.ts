/** `rotunda/client` in Node. */
import type { Client, ClientOptions } from './client.js'
import { type ClientTls, nodePlatform, nodePlatformWith } from './node-platform.js'
import { openOn, untilConnected } from './open.js'

export * from './exports.js'
export type { ClientTls }

export interface NodeClientOptions extends ClientOptions {
  /** For nodes with TLS: a certificate to show them, and whose certificates to trust. A function is asked anew for each connection, so that a renewed one is shown. */
  readonly tls?: ClientTls | (() => ClientTls)
}

/** A client at once; its calls wait until a node answers. */
export function open(urls: string | readonly string[], options: NodeClientOptions = {}): Client {
  const platform = options?.tls === undefined ? nodePlatform : nodePlatformWith(options.tls)
  return openOn(platform, true, urls, options)
}

/** A client that has reached a node. Rejects by the deadline (`timeoutMs`), naming each address and why. */
export async function connect(
  urls: string | readonly string[],
  options?: NodeClientOptions,
): Promise<Client> {
  return await untilConnected(open(urls, options))
}
