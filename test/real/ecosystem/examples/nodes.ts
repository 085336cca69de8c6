/** Real nodes for checks that run without ava. */
import type { TestContext } from 'node:test'
import type { ExecutionContext } from 'ava'
import { ProcessCluster } from '../../../support/processes/cluster.js'

/** Starts three nodes, which stop when the test ends. */
export function startNodes(t: TestContext): Promise<ProcessCluster> {
  const ava = {
    passed: true,
    log: () => {},
    teardown: (end: () => Promise<void>) => t.after(end),
  }
  return ProcessCluster.start(ava as unknown as ExecutionContext, { flags: ['--engine', 'memory'] })
}
