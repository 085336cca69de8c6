/**
 * The plan of a chain: a few faults and changes that overlap and aim at one node, the victim. Each step begins at a
 * milestone of the recovery from the last one. In ordinary seeds such steps are seconds apart and strike any node.
 */
import type { Name } from '../features.js'
import { Prng } from '../prng.js'
import type { ConfigOverrides } from '../swarm.js'

/** They last for some steps, and may strike any node. */
export const OUTAGES = [
  'kill',
  'power',
  'stop',
  'address',
  'pause',
  'cut',
  'link',
  'full',
  'tight',
  'slow',
  'io-error',
] as const
/** Only the victim has these, since the promises hold for one lost disk. */
export const LOSSES = [
  'wipe',
  'database',
  'tail',
  'side-file',
  'table',
  'record',
  'row',
  'revert',
  'die',
] as const
export const CHANGES = ['join', 'leave', 'weight', 'split', 'copies', 'compact'] as const

export type Outage = (typeof OUTAGES)[number]
export type Loss = (typeof LOSSES)[number]
export type Act = Outage | Loss | (typeof CHANGES)[number] | 'cancel' | 'snapshot' | 'next-victim'

export interface Step {
  readonly act: Act
  /** A number picks one of the other members. */
  readonly target: 'victim' | 'all others' | number
  /** An outage ends after this many further steps. */
  readonly lasts: number
  readonly writes: number
  /** What the next step waits for. A milestone is a log line, or a write of a hint or of a node's own record. */
  readonly until: number | 'ready' | 'own milestone' | 'any milestone'
  /** Names the step's random stream, so that it does the same when other steps are dropped. */
  readonly salt: number
}

export interface Plan {
  readonly nodes: number
  readonly n: number
  /** An index into the members. `nodes` is the first node that joins. */
  readonly victim: number
  readonly features: readonly Name[]
  /** The keys that are read after each step. */
  readonly reads: number
  /** In the end the victim is killed, and the others must serve every key. */
  readonly staysDown: boolean
  readonly steps: readonly Step[]
}

type Role = 'founder' | 'member' | 'joiner' | 'leaver'

const ROLES: readonly Role[] = ['founder', 'founder', 'member', 'member', 'joiner', 'joiner', 'leaver']
const WAITS: readonly Step['until'][] = [0, 300, 1_500, 3_000, 'ready', 'ready']
const MILESTONES: readonly Step['until'][] = ['own milestone', 'own milestone', 'any milestone']

export function drawPlan(seed: number): Plan {
  const prng = new Prng(`chain ${seed}`)
  const role = prng.pick(ROLES)
  const n = prng.chance(0.2) ? 2 : 3
  const isBuffered = prng.chance(0.12)
  const steps = drawSteps(prng, role, !isBuffered)
  // Hints then pile up, and meet every later step.
  const hasBacklog = prng.chance(0.3) && steps.every(({ act }) => act !== 'next-victim')
  if (hasBacklog) steps.unshift(...drawBacklog(prng, steps.length))
  const has = (act: Act) => steps.some((step) => step.act === act)
  // A member may leave only if N others stay, and hints need a node that is no owner.
  const nodes = Math.max(3, n + (has('leave') || hasBacklog ? prng.pick([1, 1, 2]) : prng.pick([0, 1])))
  const kinds: Name[] = ['indexes', 'indexes', 'documents', 'expiry', 'watches', 'backups']
  if (n > 2) kinds.push('atomic', 'atomic')
  const chances: [Name, number][] = [
    ['tombstone-gc', 0.7],
    ['small-limits', 0.3],
    // A hint may be the second copy, which a second victim would lose.
    ['sloppy', has('next-victim') ? 0 : hasBacklog ? 1 : 0.7],
    ['buffered', Number(isBuffered)],
    [prng.pick(kinds), 0.3],
    // An index build reads every row, so it meets each damaged one.
    ['indexes', has('row') ? 0.5 : 0],
    // A staging cluster calls all through the chain. A joiner is the member that it can mislead most easily.
    ['clones', role === 'joiner' ? 0.2 : 0.03],
  ]
  const updates: Name[] = new Prng(`updates of chain ${seed}`).chance(0.3) ? ['updates'] : []
  const hasTransactions = n > 2 && new Prng(`transactions of chain ${seed}`).chance(0.5)
  return {
    nodes,
    n,
    victim: { founder: 0, member: prng.whole(1, 2), joiner: nodes, leaver: prng.below(3) }[role],
    features: [
      ...new Set(chances.flatMap(([name, chance]) => (prng.chance(chance) ? name : []))),
      ...updates,
      ...(hasTransactions ? ['transactions' as const] : []),
    ],
    reads: prng.pick([0, 2, 4]),
    staysDown: prng.chance(0.3),
    steps,
  }
}

/** A plan has few kinds of acts and repeats them, so that each kind meets itself and each of the others. */
function drawSteps(prng: Prng, role: Role, mayChangeVictim: boolean): Step[] {
  const some = (acts: readonly Act[], least: number) => prng.shuffled(acts).slice(0, prng.whole(least, 2))
  const kinds = [
    ...some([...LOSSES, 'wipe', 'table', 'die'], 1),
    ...some([...CHANGES, 'join', 'leave'], role === 'joiner' || role === 'leaver' ? 0 : 1),
    ...some([...OUTAGES, 'kill', 'cut'], 1),
  ]
  if ((role === 'leaver' || kinds.includes('leave')) && prng.chance(0.4)) kinds.push('cancel')
  if (mayChangeVictim && prng.chance(0.15)) kinds.push('next-victim')
  const repeated = Array.from({ length: prng.whole(0, 5) }, () => prng.pick(kinds))
  const steps = prng.shuffled([...kinds, ...repeated]).map((act) => drawStep(prng, act))
  const insert = (atMost: number, act: Act) =>
    steps.splice(prng.whole(0, atMost), 0, { ...drawStep(prng, act), target: 'victim' })
  if (role === 'joiner' || role === 'leaver') insert(1, role === 'joiner' ? 'join' : 'leave')
  const revert = steps.findIndex(({ act }) => act === 'revert')
  if (revert >= 0) insert(revert, 'snapshot')
  return steps
}

/** Another member takes no writes for the whole chain. In half of the cases all members then compact. */
function drawBacklog(prng: Prng, later: number): Step[] {
  const outage = drawStep(prng, prng.pick(['kill', 'cut', 'tight'] as const))
  const compaction = prng.chance(0.5) ? [drawStep(prng, 'compact')] : []
  return [{ ...outage, target: 0, lasts: later + 1, writes: 24, until: 300 }, ...compaction]
}

function drawStep(prng: Prng, act: Act): Step {
  const targets: Step['target'][] = isOneOf(LOSSES, act) ? ['victim'] : ['victim', 'victim', 0, 1]
  if (isOneOf(OUTAGES, act)) targets.push(0, 2, act === 'address' ? 1 : 'all others')
  return {
    act,
    target: prng.pick(targets),
    lasts: prng.pick([0, 1, 1, 2, 3]),
    writes: prng.pick([0, 0, 2, 5, 12]),
    until: prng.pick(prng.pick([WAITS, MILESTONES])),
    salt: prng.word(),
  }
}

export function isOneOf<Kind extends Act>(acts: readonly Kind[], act: Act): act is Kind {
  return (acts as readonly Act[]).includes(act)
}

/** The cluster for a plan. Its operators and its nemesis do nothing by themselves. */
export function clusterOf(seed: number, plan: Plan): ConfigOverrides {
  const prng = new Prng(`chain ${seed}`).split('cluster')
  const { nodes, n, features, steps } = plan
  // The promises of atomic keys need three owners.
  const hasAtomicKeys = features.includes('atomic') || features.includes('transactions')
  const otherN = n === 2 ? 3 : nodes > 3 ? 4 : hasAtomicKeys ? undefined : 2
  const has = (name: Name, options: ConfigOverrides) => features.includes(name) && options
  return {
    chain: plan,
    only: ['anti-entropy', 'lost-files', 'compact', ...features],
    outlastsClaims: false,
    ...{ nodes, n, keys: 8, coldKeys: 0, blindness: 0.05, spanMs: 8_000 },
    ...{ changes: 2, death: true, mistaken: prng.chance(0.4) },
    copies: otherN !== undefined && steps.some(({ act }) => act === 'copies') ? [otherN] : [],
    partitions: prng.pick([1, 8, 8]),
    exchangeEveryMs: prng.pick([2_000, 5_000]),
    hintBytes: prng.pick([600, 600, 3_000, 20_000]),
    mediumValues: prng.pick([0.1, 0.5]),
    ...has('tombstone-gc', { gcEveryMs: prng.pick([400, 1_500]) }),
    ...has('atomic', { atomicClients: 2, atomicRequests: 50, atomicThinkMs: 200 }),
    ...has('atomic', { roundFaults: 0, troubledPhases: 0 }),
    ...has('transactions', { transactionClients: 3, transactionRequests: 30, transactionThinkMs: 200 }),
    ...has('transactions', { roundFaults: 0, troubledPhases: 0 }),
    ...has('updates', { updateClients: 3, updateRequests: 40 }),
    ...has('documents', { documentClients: 2, documentRequests: 30 }),
    ...has('watches', { watchers: 2 }),
    ...has('indexes', { tuples: prng.split('tuples').chance(0.8) }),
    ...has('clones', { clones: 'staging' }),
  }
}

export function describePlan({ victim, steps }: Plan): string {
  const named = steps.map(({ act, target }) =>
    target === 'victim' ? act : `${act} (${typeof target === 'number' ? 'another' : target})`,
  )
  return `a chain against n${victim + 1}: ${named.join(', ')}`
}
