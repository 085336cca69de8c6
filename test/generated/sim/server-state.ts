import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { type ServerOptions, ServerState } from '../../../src/server/state.js'
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'

const nothing = () => {}

/** What the server's code needs to serve the node that runs on this host now. */
export function serverStateOf(
  { node, name }: SimHost,
  random: Prng,
  options?: Partial<ServerOptions>,
): ServerState {
  const database = node as RotundaNode
  // The run is judged by the node's log.
  const error = (event: string, fields?: Record<string, unknown>) =>
    event === 'request-failed'
      ? database.supervisor.lasting.bugs.report(fields?.reason)
      : console.error(event, fields)
  return new ServerState({
    ...{ database, clock: database.clock, random, version: '', nodeName: name, allowedHosts: [name] },
    log: { debug: nothing, info: nothing, warn: nothing, error } as never,
    audit: { record: nothing } as never,
    secrets: [Buffer.alloc(32)],
    ...options,
  })
}
