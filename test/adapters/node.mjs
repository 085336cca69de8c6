import { startNode } from 'rotunda'
import { afterAll } from 'vitest'

/** For `vi.waitFor`. */
export const PATIENT = { timeout: 30_000 }

/** A node for the tests of one file. */
export async function startedNode() {
  const node = await startNode({
    name: 'a',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  afterAll(() => node.stop())
  return node
}
