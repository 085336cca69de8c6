/** Ordinary incidents, and what each tool must and must not say about them. incidents.test.ts plays them. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { ExecutionContext } from 'ava'
import { connect } from '../../../src/client/node.js'
import { rotunda } from '../../support/processes/run.js'
import type { TestNode } from '../../support/processes/test-node.js'
import { canTrace, Tracer } from '../../support/processes/tracer.js'
import { until } from '../../support/processes/until.js'

export interface Scene {
  readonly t: ExecutionContext
  /** It takes the clients' calls and the operator's questions. */
  readonly n1: TestNode
  readonly n2: TestNode
  readonly n3: TestNode
}

export interface Cell {
  readonly says: readonly RegExp[]
  readonly never?: RegExp
}

export interface Incident {
  /** Returns how to end it, unless starting the missing nodes does. */
  begin(scene: Scene): Promise<unknown>
  /** Played for each change. The others are played in the full run. */
  readonly isUsual?: true
  readonly needs?: readonly [what: string, isThere: boolean]
  /** What Prometheus gets from n3, if its process does not tell. */
  readonly n3?: 'frozen' | 'retired'
  readonly doctor: Cell
  readonly status: Cell
  /** All that fire. */
  readonly alerts: readonly string[]
  /** Of all nodes, as readable lines. */
  readonly logs: Cell
  /** What the logs say once it is over. */
  readonly afterwards?: Cell
}

const began = (node: string, condition: string, member: string, rest = '') =>
  new RegExp(`${node} condition-began: .* condition=${condition} member=${member}${rest}`)
const ended = (node: string, condition: string, member: string, failedCalls = '\\d+') =>
  new RegExp(
    `${node} condition-ended: .* condition=${condition} member=${member} seconds=\\d+ failedCalls=${failedCalls}`,
  )

async function restart(node: TestNode, ...flags: string[]): Promise<() => Promise<unknown>> {
  await node.stop()
  node.launch(...flags)
  await until('it listens', () => node.passes('/health/live'))
  return () => node.stop()
}

export const INCIDENTS: Readonly<Record<string, Incident>> = {
  'a healthy cluster': {
    begin: async () => {},
    doctor: { says: [/^All is well/] },
    status: { says: [/^3 members .*\n\nNAME/] },
    alerts: [],
    logs: { says: [], never: /condition-|unclean-start| error / },
  },
  'a disk that takes 900 ms': {
    needs: ['strace', canTrace()],
    async begin({ t, n3 }) {
      const tracer = await Tracer.slowSyncs(n3.pid, 900)
      t.teardown(() => tracer.detach())
      return () => tracer.detach()
    },
    doctor: { says: [/^now +n3's disk is slow: a write takes \d+ ms/], never: /busy|127\.0\.0\.1/ },
    status: { says: [/n3's disk is slow/] },
    alerts: ['DiskSlow'],
    logs: { says: [began('n3', 'disk-slow', 'n3')] },
    afterwards: { says: [ended('n3', 'disk-slow', 'n3')] },
  },
  'a stop, while no value has expired': {
    begin: ({ n3 }) => n3.stop(),
    doctor: { says: [/^now +n3 .*stopped cleanly\n +Start it again/], never: /crash|frozen|expired/ },
    status: { says: [/n3 .*stopped cleanly/], never: /expired/ },
    alerts: ['MemberAway', 'NodeDown'],
    logs: {
      says: [
        began('n1', 'member-unreachable', 'n3', '.*stopped cleanly'),
        began('n.', 'hints-waiting', 'n3'),
      ],
    },
    afterwards: {
      says: [ended('n1', 'member-unreachable', 'n3'), ended('n.', 'hints-waiting', 'n3')],
      never: /unclean-start/,
    },
  },
  'a kill': {
    isUsual: true,
    begin: ({ n3 }) => n3.kill(),
    doctor: { says: [/^now +n3 .*crash or kill\n +Start it again/], never: /stopped cleanly|frozen|expired/ },
    status: { says: [/n3 .*crash or kill/], never: /expired/ },
    alerts: ['MemberAway', 'NodeDown'],
    logs: { says: [began('n1', 'member-unreachable', 'n3', '.*crash or kill')] },
    afterwards: { says: [/n3 unclean-start/, ended('n1', 'member-unreachable', 'n3')] },
  },
  'a freeze': {
    needs: ['SIGSTOP', process.platform !== 'win32'],
    n3: 'frozen',
    async begin({ n1, n2, n3 }) {
      n3.signal('SIGSTOP')
      for (const node of [n1, n2])
        await until(
          'its connection is closed',
          async () => (await node.metric('peers_connected')) === 1,
          120_000,
        )
      return () => n3.signal('SIGCONT')
    },
    doctor: { says: [/^now +n3 .*fell silent.*\n.*frozen/], never: /start it again|crash|stopped cleanly/i },
    status: { says: [/n3 .*fell silent/] },
    alerts: ['MemberAway', 'NodeDown'],
    logs: { says: [began('n1', 'member-unreachable', 'n3', '.*fell silent')] },
    afterwards: {
      says: [/n3 stood-still/, ended('n1', 'member-unreachable', 'n3')],
      never: /unclean-start|storage-stalled/,
    },
  },
  'a node that keeps pausing': {
    needs: ['SIGSTOP', process.platform !== 'win32'],
    async begin({ t, n3 }) {
      let turn = 0
      const timer = setInterval(() => n3.signal(turn++ % 4 === 3 ? 'SIGCONT' : 'SIGSTOP'), 200)
      const end = () => {
        clearInterval(timer)
        n3.signal('SIGCONT')
      }
      t.teardown(end)
      return end
    },
    doctor: { says: [/^now +n3 keeps pausing/], never: /disk is|link between/ },
    status: { says: [/n3 keeps pausing/] },
    alerts: ['NodeSick'],
    logs: { says: [began('n3', 'sick', 'n3', '.*keeps pausing')] },
    afterwards: { says: [ended('n3', 'sick', 'n3')], never: /poor-link|disk-slow|storage-stalled/ },
  },
  'two members stopped': {
    isUsual: true,
    begin: ({ n2, n3 }) => Promise.all([n2.stop(), n3.stop()]),
    doctor: {
      says: [/^now +n2 .*stopped cleanly/, /n3 .*stopped cleanly/, /n1 cannot serve/],
      never: /network/,
    },
    status: { says: [/n2 .*stopped cleanly/, /n3 .*stopped cleanly/] },
    alerts: ['MemberAway', 'MostRequestsFail', 'NodeDown', 'RequestsFail'],
    logs: {
      says: [
        began('n1', 'no-majority', 'n1', '.*without n2, n3'),
        began('n1', 'calls-fail', 'n1', '.*reads: QUORUM_UNMET'),
      ],
    },
    afterwards: { says: [ended('n1', 'no-majority', 'n1', '[1-9]')] },
  },
  'a full disk': {
    begin: ({ n3 }) => restart(n3, '--free-space-floor', '100000GiB'),
    doctor: { says: [/^now +n3 is out of disk space/], never: /unreachable/ },
    status: { says: [/n3 is out of disk space/] },
    alerts: ['DiskFull'],
    logs: { says: [began('n3', 'disk-full', 'n3')] },
  },
  'a leave, and fewer members than N': {
    n3: 'retired',
    async begin({ t, n1, n3 }) {
      const plan = await rotunda(['ring', 'plan', 'join', 'n4', '--url', n1.url])
      t.regex(`${plan.stdout}`, /BYTES is what is sent\. RECEIVES is the disk space/)
      t.like(await rotunda(['leave', 'n3', '--url', n1.url]), { code: 0 })
      await n3.ended()
    },
    doctor: { says: [/^now +The cluster has 2 members.*fewer than N = 3/], never: /unreachable/ },
    status: { says: [/^n3 .* left /m, /fewer than N/], never: /removed/ },
    alerts: ['TooFewMembers'],
    logs: {
      says: [
        /n1 ring-changed: .* change=leave member=n3 partitionsMoving=0/,
        began('n1', 'too-few-members', 'n1'),
      ],
      never: /(n1 ring-changed.*){4}/s,
    },
  },
  'a wrong secret': {
    async begin({ n3 }) {
      const file = n3.setup.flags[n3.setup.flags.indexOf('--secret-file') + 1]!
      const secret = readFileSync(file)
      writeFileSync(file, '0123456789abcdef'.repeat(4))
      return restart(n3).finally(() => writeFileSync(file, secret))
    },
    doctor: { says: [/^now .*secrets differ/], never: /clock|stopped cleanly|Start it again/ },
    status: { says: [/secrets differ/], never: /clock|stopped cleanly/ },
    alerts: ['MemberAway'],
    logs: {
      says: [
        /n3 ready: this node has started, and listens/,
        began('n3', 'not-ready', 'n3'),
        began('n3', 'member-unreachable', 'n1', '.*secrets differ'),
      ],
      never: /serves clients|clocks-disagree/,
    },
    afterwards: { says: [ended('n1', 'member-unreachable', 'n3')] },
  },
  'a lone backfill': {
    async begin({ n1, n2, n3 }) {
      const db = await connect(n1.url, { timeoutMs: 120_000 })
      const bucket = db.bucket<{ at: number }>('backfill')
      const backfill = (_: unknown, at: number) => bucket.update(`${at}`, () => ({ at }))
      const hasShed = async () => {
        await Promise.all(Array.from({ length: 4_000 }, backfill))
        return (await Promise.all([n1, n2, n3].map((node) => node.metric('requests_shed_total')))).some(
          Boolean,
        )
      }
      await until('a node refuses some of its requests', hasShed, 120_000).finally(() => db.close())
    },
    doctor: { says: [], never: /flood|^now .*: \d+ refused for overload \(OVERLOADED\)$/m },
    status: { says: [/^3 members/], never: /flood/ },
    alerts: ['Overloaded'],
    logs: { says: [began('n.', 'calls-fail', 'n.', '.*OVERLOADED')] },
    afterwards: { says: [ended('n.', 'calls-fail', 'n.', '[1-9]')] },
  },
}
