/** The three nodes of a test cluster: how they start, and when they have recovered from faults. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sleep } from '../common/real-timers.js'
import { FaultyNode } from './faulty-node.js'
import type { NodeName, TestClusterSettings } from './test-cluster.js'

const NAMES: readonly NodeName[] = ['n1', 'n2', 'n3']
const SETTINGS: readonly (keyof TestClusterSettings)[] = ['log', 'allowOrigin', 'valueBytes']

/** Few partitions move and compare quickly. With three nodes and three replicas, their number changes nothing else. */
const PARTITIONS = 16

const POLL_MS = 2
/** Counted in polls, at least 30 seconds, so that a breakpoint does not use them up. */
const MAX_POLLS = 15_000

export async function startNodes(settings: TestClusterSettings, wallMs: () => number): Promise<Nodes> {
  const isKnown = (name: string) => SETTINGS.some((known) => known === name)
  if (typeof settings !== 'object' || settings === null || !Object.keys(settings).every(isKnown))
    throw new TypeError(
      `startTestCluster starts three nodes, and takes only the settings ${SETTINGS.join(', ')}`,
    )
  const nodes = new Nodes()
  try {
    await nodes.start(settings, wallMs)
    return nodes
  } catch (error) {
    await nodes.stopAll()
    throw error
  }
}

export class Nodes {
  readonly #all = NAMES.map((name) => new FaultyNode(name))
  readonly #folder = mkdtempSync(join(tmpdir(), 'rotunda-test-'))

  get urls(): string[] {
    return this.#all.map(({ url }) => url)
  }

  async start(settings: TestClusterSettings, wallMs: () => number): Promise<void> {
    // A separate secret isolates the cluster from others on this host, and leaves the user's home directory alone.
    const secretFile = join(this.#folder, 'secret')
    writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 })
    let seed: string | undefined
    for (const node of this.#all) {
      const cluster = seed === undefined ? { partitions: PARTITIONS } : { join: seed }
      const data = join(this.#folder, node.name)
      const { peerAddress } = await node.start({ ...settings, ...cluster, secretFile, data }, wallMs)
      seed ??= peerAddress
    }
    await until(
      'its nodes have not all joined',
      () => this.#areConnected() && this.#all.every((node) => node.isStable),
    )
  }

  named(name: NodeName): FaultyNode {
    const node = this.#all.find((each) => each.name === name)
    if (node === undefined)
      throw new TypeError(`a test cluster has the nodes ${NAMES.join(', ')}, and no ${String(name)}`)
    return node
  }

  pause(names: readonly NodeName[]): void {
    for (const node of this.#some(names)) node.pause()
  }

  cut(names: readonly NodeName[]): void {
    for (const node of this.#some(names)) {
      for (const other of this.#all.filter((each) => each !== node)) {
        node.cutFrom(other)
        other.cutFrom(node)
      }
    }
  }

  endFaults(): void {
    for (const node of this.#all) node.endFaults()
  }

  async heal(): Promise<void> {
    this.endFaults()
    await until('its nodes do not see each other', () => this.#areConnected())
    // Each partition has to agree once, not all at one moment: the test may go on writing.
    const agreed = new Set<number>()
    await until('its replicas still differ', () => {
      const [first = [], ...others] = this.#running().map((node) => node.treeRoots())
      for (const [partition, root] of first.entries())
        if (root !== '' && others.every((roots) => roots[partition] === root)) agreed.add(partition)
      return agreed.size >= first.length
    })
  }

  async stop(names: readonly NodeName[]): Promise<void> {
    await Promise.all(this.#some(names).map((node) => node.stop()))
  }

  async stopAll(): Promise<void> {
    await this.stop(NAMES)
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  }

  #some(names: readonly NodeName[]): FaultyNode[] {
    if (names.length === 0) throw new TypeError(`name one or more of the nodes ${NAMES.join(', ')}`)
    return names.map((name) => this.named(name))
  }

  #running(): FaultyNode[] {
    return this.#all.filter((node) => !node.isStopped)
  }

  #areConnected(): boolean {
    const running = this.#running()
    return running.every((node) => running.every((other) => other === node || node.sees(other)))
  }
}

async function until(problem: string, isDone: () => boolean): Promise<void> {
  for (let polls = 0; polls < MAX_POLLS; polls++) {
    await sleep(POLL_MS)
    if (isDone()) return
  }
  throw new Error(`the test cluster gave up waiting: ${problem}; the setting log shows what they do`)
}
