/** `rotunda/testing`: a cluster in the process of a test, with the faults that applications have to survive. */

import type { TestClusterSettings } from './settings.js'
import { TestCluster } from './test-cluster.js'

export type { NodeName, TestClusterSettings } from './settings.js'
export type { TestCluster, TestNode, TestSite } from './test-cluster.js'

/** Starts the nodes n1, n2 and n3, or those of `sites`, in memory, on free ports of 127.0.0.1. Resolves when all have joined. */
export async function startTestCluster(settings: TestClusterSettings = {}): Promise<TestCluster> {
  const { startNodes } = await import('./nodes.js')
  // The test's own clock: values expire when a test moves it.
  return new TestCluster(await startNodes(settings, () => Date.now()))
}
