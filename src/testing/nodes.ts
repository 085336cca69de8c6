/** The nodes of a test cluster: how they start, and when they have recovered from faults. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sleep } from '../common/real-timers.js'
import { hashOf } from '../server/access.js'
import { FaultyNode } from './faulty-node.js'
import { LostAnswers } from './lost-answers.js'
import type { NodeName, TestClusterSettings } from './settings.js'
import { newToken } from './tokens.js'

const MOST_NODES = 9
const SETTINGS: readonly (keyof TestClusterSettings)[] = [
  'log',
  'allowOrigin',
  'valueBytes',
  'sites',
  'n',
  'requireAuth',
]

/** Few partitions move and compare quickly. */
const PARTITIONS = 16

const POLL_MS = 2
/** Counted in polls, at least 30 seconds, so that a breakpoint does not use them up. */
const MAX_POLLS = 15_000

export async function startNodes(settings: TestClusterSettings, wallMs: () => number): Promise<Nodes> {
  const isKnown = (name: string) => SETTINGS.some((known) => known === name)
  if (typeof settings !== 'object' || settings === null || !Object.keys(settings).every(isKnown))
    throw new TypeError(
      `startTestCluster starts three nodes or those of its sites, and takes only the settings ${SETTINGS.join(', ')}`,
    )
  const nodes = new Nodes(zonesOf(settings), wallMs)
  try {
    await nodes.start(settings)
    return nodes
  } catch (error) {
    await nodes.stopAll()
    throw error
  }
}

/** The zone of each node. */
function zonesOf({ sites = { default: 3 } }: TestClusterSettings): string[] {
  const sizes = typeof sites === 'object' && !Array.isArray(sites) ? Object.entries(sites ?? {}) : []
  const total = sizes.reduce((sum, [, size]) => sum + size, 0)
  if (sizes.some(([, size]) => !Number.isInteger(size) || size < 1) || total < 1 || total > MOST_NODES)
    throw new TypeError(
      `sites gives the nodes of each zone, such as { east: 2, west: 2 }, and at most ${MOST_NODES} in all`,
    )
  return sizes.flatMap(([zone, size]) => Array.from({ length: size }, () => zone))
}

export class Nodes {
  /** A token with the scope admin, if the nodes require one. */
  adminToken: string | undefined
  readonly #lostAnswers = new LostAnswers()
  readonly #wallMs: () => number
  readonly #zones: readonly string[]
  readonly #names: readonly NodeName[]
  readonly #all: readonly FaultyNode[]
  readonly #folder = mkdtempSync(join(tmpdir(), 'rotunda-test-'))

  constructor(zones: readonly string[], wallMs: () => number) {
    this.#wallMs = wallMs
    this.#zones = zones
    this.#names = zones.map((_, at) => `n${at + 1}` as NodeName)
    this.#all = this.#names.map((name) => new FaultyNode(name, wallMs, this.#lostAnswers))
  }

  get urls(): string[] {
    return this.#all.map(({ url }) => url)
  }

  async start({ sites: _, n, requireAuth = false, ...settings }: TestClusterSettings): Promise<void> {
    // A separate secret isolates the cluster from others on this host, and leaves the user's home directory alone.
    const secretFile = join(this.#folder, 'secret')
    writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 })
    let seed: string | undefined
    const shape = { partitions: PARTITIONS, n: n ?? (new Set(this.#zones).size === 2 ? 4 : 3) }
    for (const [at, node] of this.#all.entries()) {
      const cluster = seed === undefined ? shape : { join: seed }
      const data = join(this.#folder, node.name)
      const access = { secretFile, requireAuth, anonymousNarrowTokens: !requireAuth }
      const peerAddress = await node.start({
        ...settings,
        ...cluster,
        ...access,
        zone: this.#zones[at],
        data,
      })
      seed ??= peerAddress
    }
    await until(
      'its nodes have not all joined',
      () => this.#areConnected() && this.#all.every((node) => node.isStable),
    )
    if (requireAuth) this.adminToken = await this.createToken(['admin'])
  }

  async createToken(scopes: readonly string[]): Promise<string> {
    const { token, record } = newToken(scopes, this.#wallMs())
    const reached = this.#largestSide()
    await reached[0]!.changeToken({ kind: 'add', record })
    await until('its nodes have not all got the token', () =>
      reached.every((node) => node.tokenWith(record.hash) !== undefined),
    )
    return token
  }

  async revokeToken(token: string): Promise<void> {
    const reached = this.#largestSide()
    const record = typeof token === 'string' ? reached[0]!.tokenWith(hashOf(token)) : undefined
    if (record === undefined) throw new TypeError('the test cluster has no such token')
    await reached[0]!.changeToken({ kind: 'revoke', record })
    await until('a node still takes the token', () =>
      reached.every((node) => node.tokenWith(record.hash) === undefined),
    )
  }

  /** The most nodes that one of them reaches, that one first. */
  #largestSide(): FaultyNode[] {
    const sides = this.#all
      .filter((node) => node.reaches(node))
      .map((node) => [node, ...this.#all.filter((other) => other !== node && node.reaches(other))])
    if (sides.length === 0) throw new Error('all nodes of the test cluster are paused or stopped')
    return sides.sort((one, other) => other.length - one.length)[0]!
  }

  get lostAnswers(): number {
    return this.#lostAnswers.count
  }

  loseAnswers(count: number): void {
    if (!(count >= 0 && (Number.isInteger(count) || count === Number.POSITIVE_INFINITY)))
      throw new TypeError('loseAnswers takes a number of answers, or Infinity')
    this.#lostAnswers.left = count
  }

  named(name: NodeName): FaultyNode {
    const node = this.#all.find((each) => each.name === name)
    if (node === undefined)
      throw new TypeError(`a test cluster has the nodes ${this.#names.join(', ')}, and no ${String(name)}`)
    return node
  }

  inZone(zone: string): NodeName[] {
    if (!this.#zones.includes(zone))
      throw new TypeError(
        `the test cluster has the sites ${[...new Set(this.#zones)].join(', ')}, and no ${String(zone)}`,
      )
    return this.#names.filter((_, at) => this.#zones[at] === zone)
  }

  pause(names: readonly NodeName[]): void {
    for (const node of this.#some(names)) node.pause()
  }

  cut(names: readonly NodeName[]): void {
    for (const { name } of this.#some(names)) this.cutTogether([name as NodeName])
  }

  /** Cuts these nodes off from the others, but not from each other. */
  cutTogether(names: readonly NodeName[]): void {
    const apart = this.#some(names)
    for (const node of apart) {
      for (const other of this.#all.filter((each) => !apart.includes(each))) {
        node.cutFrom(other)
        other.cutFrom(node)
      }
    }
  }

  endFaults(): void {
    this.#lostAnswers.left = 0
    for (const node of this.#all) node.endFaults()
  }

  async heal(): Promise<void> {
    this.endFaults()
    await until('its nodes do not see each other', () => this.#areConnected())
    await until('a node still refuses writes', () => !this.#running().some((node) => node.readsBacklog))
    for (const node of this.#running()) node.forgetSickness()
    // Each partition has to agree once, not all at one moment: the test may go on writing.
    const agreed = new Set<number>()
    await until('its replicas still differ', () => {
      const roots = new Map(this.#running().map((node) => [node.name, node.treeRoots()]))
      const owners = this.#running()[0]?.owners() ?? []
      for (const [partition, names] of owners.entries()) {
        const held = new Set(names.flatMap((name) => roots.get(name)?.[partition] ?? []))
        if (held.size <= 1 && !held.has('')) agreed.add(partition)
      }
      return agreed.size >= owners.length
    })
  }

  async stop(names: readonly NodeName[]): Promise<void> {
    await Promise.all(this.#some(names).map((node) => node.stop()))
  }

  async restart(names: readonly NodeName[]): Promise<void> {
    const nodes = this.#some(names)
    await Promise.all(nodes.map((node) => Promise.all([node.stop(), node.startAgain()])))
    await until('a restarted node does not see the others', () =>
      nodes.every((node) =>
        this.#all.every(
          (other) => other === node || !node.reaches(other) || (node.sees(other) && other.sees(node)),
        ),
      ),
    )
  }

  async stopAll(): Promise<void> {
    await this.stop(this.#names)
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  }

  #some(names: readonly NodeName[]): FaultyNode[] {
    if (names.length === 0) throw new TypeError(`name one or more of the nodes ${this.#names.join(', ')}`)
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
