/** `rotunda/testing`: a cluster in the process of a test, with the faults that applications have to survive. */
import { TestCluster, type TestClusterSettings } from './test-cluster.js'

export type { NodeName, TestCluster, TestClusterSettings, TestNode } from './test-cluster.js'

/** Starts the nodes n1, n2 and n3 in memory, on free ports of 127.0.0.1. Resolves when each of them holds a replica of every key. */
export async function startTestCluster(settings: TestClusterSettings = {}): Promise<TestCluster> {
  const { startNodes } = await import('./nodes.js')
  // The test's own clock: values expire when a test moves it.
  return new TestCluster(await startNodes(settings, () => Date.now()))
}
