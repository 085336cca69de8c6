/** What a program may import from `rotunda`: a node in its own process, the table of errors that nodes answer with, and this package's version. */
import { Client } from './client/client.js'
import type { NodeSettings } from './embedded/settings.js'
import type { StartedNode } from './embedded/start-node.js'

export type { Database } from './client/client.js'
export {
  ERRORS,
  type ErrorCode,
  type ErrorKind,
  type ErrorNumbers,
  type ErrorReason,
} from './common/errors.js'
export { VERSION } from './common/version.js'
export type { NodeSettings } from './embedded/settings.js'
export type { StartedNode } from './embedded/start-node.js'

/** Starts a node in this process. Resolves when it serves. Native code is loaded now, and not by the import. */
export async function startNode(settings: NodeSettings): Promise<StartedNode> {
  const { startNode } = await import('./embedded/start-node.js')
  // Under Jest the node runs outside of the test's sandbox. Its client is loaded here, so that values belong to the test's realm.
  return startNode(settings, { clientClass: Client })
}
