/** A member is restarted with other numbers of cores while its data still moves between its processes. */
import test from 'ava'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { placeholderFacts } from '../../../../src/protocol/membership/replacement.js'
import { nextChange, withChange, withFacts } from '../../../../src/protocol/membership/state.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEYS = Array.from({ length: 24 }, (_, at) => `k${at}`)

/** The first member of a cluster. Its processes are supervised as by `CoreProcesses`: one directory for each name. */
class Member {
  readonly cluster: ScriptedCluster
  readonly first: SimHost
  readonly #further: readonly SimHost[]
  readonly #started = new Set<SimHost>()

  constructor(members: number, cores: number) {
    this.cluster = ScriptedCluster.formed(members)
    this.first = this.cluster.hosts[0]!
    this.#further = [2, 3].map((number) => this.cluster.makeCore(this.first, number))
    this.settleWith(cores)
    for (const key of KEYS) this.cluster.write(this.first, 'put', key, 'all', { value: Buffer.alloc(30_000) })
  }

  /** Kills all its processes, and lets it run for `ms` after the start. */
  restart(cores: number, ms: number, options: Partial<NodeOptions> = { transferRate: 65_536 }): void {
    const { cluster, first } = this
    cluster.options = options
    this.#started.clear()
    cluster.kill([first, ...this.#further].filter(({ state }) => state !== 'off'))
    first.useCores(cores)
    cluster.start([first])
    for (let waitedMs = 0; waitedMs < ms; waitedMs += 50) {
      cluster.wait(50)
      this.#supervise()
    }
  }

  settleWith(cores: number): void {
    const { cluster } = this
    this.restart(cores, 0, {})
    const all = [...cluster.hosts, ...this.#further.slice(0, cores - 1)]
    cluster.until('settled', () => {
      this.#supervise()
      return cluster.isSettled(all) && this.names.length === cores
    })
  }

  /** Of its present processes. */
  get names(): string[] {
    const members = this.first.node?.cluster().members ?? []
    const own = members.filter(({ name, status }) => name.startsWith('n1') && status !== 'removed')
    return own.map(({ name }) => name).sort()
  }

  /** A process that ends by itself has left, and its directory is set aside. */
  #supervise(): void {
    for (const core of this.#further) {
      if (core.state !== 'off') continue
      if (this.#started.delete(core)) core.disk.wipe()
      if (!this.names.includes(core.name)) continue
      this.#started.add(core)
      this.cluster.start([core])
    }
  }
}

const hasAllKeys = ({ cluster, first }: Member) => KEYS.every((key) => cluster.has(first, key) === true)

const CASES: readonly (readonly [members: number, cores: readonly number[], killedAfterMs: number])[] = [
  [1, [2, 1, 2], 600],
  [1, [1, 2, 1], 600],
  [1, [3, 1, 2], 600],
  [1, [2, 1, 3, 1, 2], 600],
  [3, [3, 2, 3], 1_000],
]

for (const [members, cores, killedAfterMs] of CASES)
  test(`one of ${members} members settles after ${cores.join(', ')} cores, ${killedAfterMs} ms apart`, (t) => {
    const member = new Member(members, cores[0]!)
    for (const count of cores.slice(1, -1)) member.restart(count, killedAfterMs)
    member.settleWith(cores.at(-1)!)
    t.true(hasAllKeys(member))
  })

test('a member gives up a place that an earlier release has reserved for the name of a leaving process', (t) => {
  const member = new Member(1, 2)
  member.restart(1, 600)
  const { membership, membershipService } = (member.first.node as RotundaNode).supervisor.running!.parts
  const { self, state } = membership
  const place = placeholderFacts('f'.repeat(32), 'n1/2')
  const act = { kind: 'cores', member: self, weight: 1, zone: '', cores: [place.id] } as const
  const reserved = withFacts(withChange(state, nextChange(state, self, act, 1)), place)
  member.first.process!.enter('reserve', () => membershipService.offer(reserved))
  member.cluster.timeline.runUntil(member.cluster.timeline.nowMs + 1_000, () => member.names.length === 3)
  t.deepEqual(member.names, ['n1', 'n1/2', 'n1/2'])
  member.settleWith(2)
  t.true(hasAllKeys(member))
})
