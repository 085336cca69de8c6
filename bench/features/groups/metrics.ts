import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from '../../support/harness/cluster.js'

/** Reads all nodes' metrics. The result gives the sum of the lines that begin with a name. */
export async function metricsOf({ urls }: Cluster): Promise<(name: string) => number> {
  const texts = await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()))
  const lines = texts.join('\n').split('\n')
  return (name) =>
    lines
      .filter((line) => line.startsWith(`rotunda_${name}`))
      .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

export async function untilTreesAreBuilt(cluster: Cluster): Promise<void> {
  while ((await metricsOf(cluster))('trees_stale') > 0) await sleep(1_000)
}
