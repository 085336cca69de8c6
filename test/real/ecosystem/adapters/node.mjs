import { once } from 'node:events'
import { startNode } from 'rotunda'
import { afterAll, onTestFinished } from 'vitest'

/** For `vi.waitFor`. */
export const PATIENT = { timeout: 30_000 }

/** True in the run with the oldest versions of the packages, which lack some features. */
export const IS_OLDEST = process.env.VERSIONS === 'oldest'

/** Serves an application of Express during one test. Resolves with its URL. */
export async function served(app) {
  const server = app.listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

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
