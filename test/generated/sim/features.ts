/**
 * All that a seed can have: features of the product, acts of its operator, and faults. Each is drawn from a random
 * stream of its own (swarm.ts), and says how to tell that it took effect (pairs.ts). A new one needs only an entry here.
 */
import { limits } from '../../../src/common/limits.js'
import { drawLimits } from './drawn-limits.js'
import { DISASTERS, FAULTS, type Fault, NETWORK_FAULTS } from './faults.js'
import type { Prng } from './prng.js'
import type { Config } from './swarm.js'

export interface Feature {
  /** It took effect if the run counted one of these. */
  readonly effect: readonly string[]
  /** The options that turn it on. */
  readonly draw?: (prng: Prng) => Partial<Config>
  /** The share of seeds that have it. Default: the seed's density, times `weight`. */
  readonly chance?: number
  readonly weight?: number
  readonly needs?: readonly (
    | 'anti-entropy'
    | 'atomic'
    | 'tombstone-gc'
    | 'odd-quorums'
    | 'expiry'
    | 'join-leave'
    | 'indexes'
    | 'watches'
  )[]
  /** The smallest cluster and N that it makes sense in. */
  readonly nodes?: number
  readonly n?: number
}

const OF_CLIENTS = {
  deletes: { effect: ['deletes'], weight: 1.6, draw: (prng) => ({ deletes: prng.pick([0.1, 0.3, 0.6]) }) },
  set: { effect: ['puts that replace'], draw: (prng) => ({ replaces: prng.pick([0.3, 0.7]) }) },
  retries: {
    effect: ['retries', 'insistent repeats'],
    weight: 1.6,
    draw: (prng) => ({ retries: prng.pick([0.3, 0.8]), insists: prng.pick([0, 0.4, 0.9]) }),
  },
  repeats: { effect: ['unasked repeats'], draw: (prng) => ({ repeats: prng.pick([0.2, 0.6]) }) },
  sloppy: {
    effect: ['acknowledged with nodes standing in'],
    chance: 0.7,
    draw: (prng) => ({ sloppiness: prng.pick([0.5, 1, 1]) }),
  },
  'odd-quorums': { effect: ['odd quorums'], n: 2, draw: (prng) => ({ oddQuorums: prng.pick([0.2, 0.6]) }) },
  'weak-writes': {
    effect: ['weak writes acknowledged'],
    n: 2,
    needs: ['odd-quorums'],
    draw: () => ({ weakWrites: true }),
  },
  'large-values': { effect: ['large values acknowledged'], weight: 0.7, draw: () => ({ largeValues: true }) },
  listings: { effect: ['pages listed'], draw: () => ({ lists: true }) },
  'spare-owners': {
    effect: ['writes_sparing_total'],
    n: 3,
    draw: (prng) => ({ clients: prng.whole(1, 4), thinkMs: prng.pick([1, 5]), linkMs: prng.pick([0.2, 1]) }),
  },
  expiry: {
    effect: ['touches acknowledged'],
    needs: ['anti-entropy'],
    weight: 0.8,
    draw: () => ({ sessions: true }),
  },
  watches: {
    effect: ['watch event change'],
    needs: ['anti-entropy'],
    draw: (prng) => ({
      watchers: prng.whole(2, 8),
      changeLogBytes: prng.chance(0.2) ? prng.pick([200, 1_000]) : limits.changeLogBytes,
      watchQueueKeys: prng.chance(0.3) ? prng.pick([2, 16]) : limits.watchQueueKeys,
      watchPageKeys: prng.pick([3, 16, limits.watchPageKeys]),
      watchPageBytes: prng.pick([500, 8_000, limits.watchPageBytes]),
      resolveChanges: prng.pick([0, 0, 0, 0, 1, 2]),
      atomicWatchers: prng.whole(1, 2),
    }),
  },
  groups: {
    effect: ['pages of a group listed'],
    needs: ['watches'],
    weight: 0.7,
    draw: () => ({ groups: true }),
  },
  // Before `atomic`, whose faults of rounds count in a seed with both.
  transactions: {
    effect: ['transaction committed'],
    needs: ['anti-entropy'],
    draw: (prng) => ({
      transactionClients: prng.whole(2, 6),
      transactionKeys: prng.pick([2, 3, 4, 6]),
      transactionRequests: prng.pick([30, 50, 70]),
      transactionThinkMs: prng.pick([1, 10, 100]),
      transactionMix: prng.pick(['lasting', 'deleting', 'expiring', 'expiring', 'moves'] as const),
      lateSteps: (['get', 'hold', 'put', 'release'] as const).filter(() => prng.chance(0.3)),
      roundFaults: prng.pick([0, 0.003, 0.01, 0.03]),
      troubledPhases: prng.pick([0, 0, 0, 0.1]),
      allLead: prng.chance(0.3),
    }),
  },
  atomic: {
    effect: ['atomic written', 'atomic counted'],
    needs: ['anti-entropy'],
    weight: 1.2,
    draw: (prng) => ({
      atomicClients: prng.whole(2, 8),
      atomicKeys: prng.pick([1, 1, 2, 3]),
      atomicRequests: prng.pick([80, 120, 200]),
      atomicThinkMs: prng.pick([1, 10, 100]),
      roundFaults: prng.pick([0, 0.01, 0.03, 0.1]),
      troubledPhases: prng.pick([0, 0, 0.1, 0.3]),
      allLead: prng.chance(0.5),
    }),
  },
  locks: {
    effect: ['locks granted'],
    needs: ['anti-entropy', 'atomic'],
    weight: 0.7,
    draw: (prng) => ({ lockWorkers: prng.pick([2, 5, 12]) }),
  },
  'shared-keys': {
    effect: ['shared change acknowledged'],
    needs: ['anti-entropy'],
    draw: () => ({ sharesKeys: true }),
  },
  indexes: {
    effect: ['queries with matches'],
    needs: ['anti-entropy'],
    draw: () => ({ indexes: true }),
  },
  windows: {
    effect: ['changes of ready windows'],
    weight: 0.5,
    needs: ['anti-entropy', 'indexes'],
    draw: (prng) => ({ windows: prng.whole(2, 6) }),
  },
  documents: {
    effect: ['changes acknowledged'],
    needs: ['anti-entropy'],
    draw: (prng) => ({
      documentClients: prng.whole(2, 6),
      documentRequests: prng.pick([60, 120]),
      documentOperations: prng.pick([2, 8, limits.documentOperations, limits.documentOperations]),
    }),
  },
  updates: {
    effect: ['exact updates resolved'],
    needs: ['anti-entropy'],
    draw: (prng) => ({ updateClients: prng.whole(2, 5), updateRequests: prng.pick([40, 80]) }),
  },
} satisfies Record<string, Feature>

const OF_NODES = {
  'anti-entropy': {
    effect: ['exchanges_total{result="same"}', 'exchanges_total{result="repaired"}'],
    chance: 0.6,
    nodes: 2,
    draw: (prng) => ({ exchangeEveryMs: prng.pick([500, 2_000, 2_000, limits.exchangeEveryMs]) }),
  },
  'tombstone-gc': {
    effect: ['tombstones_reaped_total', 'clocks_shed_total'],
    chance: 0.9,
    draw: (prng) => ({ gcEveryMs: prng.pick([100, 400, 1_500]), gcAfterMs: prng.pick([0, 100, 1_000]) }),
  },
  'as-shipped': {
    effect: ['runs as shipped'],
    chance: 0.3,
    needs: ['anti-entropy', 'tombstone-gc'],
    draw: () => ({ asShipped: true }),
  },
  'small-limits': {
    effect: ['runs with small limits'],
    chance: 0.6,
    draw: (prng) => ({
      limits: drawLimits(prng.split('limits')),
      coldKeys: prng.pick([8, 12, 20]),
      transferRate: prng.pick([0, 0, limits.minTransferRate]),
    }),
  },
  buffered: {
    effect: ['acknowledged as buffered'],
    chance: 0.25,
    n: 2,
    draw: () => ({ durability: 'buffered' }),
  },
  memory: { effect: ['acknowledged as memory'], chance: 0.25, n: 2, draw: () => ({ durability: 'memory' }) },
  'unsynced-os': { effect: ['acknowledged as os'], chance: 0.3, draw: () => ({ durability: 'os' }) },
  // Values are small here, so the thresholds are too: one message, or a few.
  congestion: {
    effect: ['peer_messages_held_total'],
    nodes: 2,
    draw: (prng) => ({ congestedBytes: prng.pick([1, 1, 1_000, 10_000]) }),
  },
  'clock-skew': {
    effect: ['clocks apart'],
    nodes: 2,
    draw: (prng) => ({
      clocksApartMs: prng.pick([200, 2_000, 60_000, 3_600_000]),
      ownClocks: prng.chance(0.3),
    }),
  },
  sites: {
    effect: ['local writes acknowledged', 'site quorums refused'],
    nodes: 2,
    n: 2,
    draw: (prng) => ({
      sites: prng.pick([2, 2, 3]),
      sitesApartMs: prng.pick([2, 20, 60]),
      siteOutages: prng.pick([0, 1, 1, 2]),
    }),
  },
} satisfies Record<string, Feature>

const OF_OPERATORS = {
  'rough-start': { effect: ['rough starts'], weight: 0.7, draw: () => ({ roughStart: true }) },
  'join-leave': {
    effect: ['change join', 'change leave'],
    draw: (prng) => ({ changes: prng.pick([1, 1, 2, 3]) }),
  },
  'cancelled-leaves': {
    effect: ['leaves cancelled', 'cancels refused'],
    needs: ['join-leave'],
    nodes: 2,
    weight: 0.7,
    draw: () => ({ cancels: true }),
  },
  'small-disks': {
    effect: ['disks limited'],
    needs: ['join-leave'],
    weight: 0.7,
    draw: () => ({ smallDisks: true }),
  },
  death: { effect: ['machine dead for ever'], n: 2, draw: () => ({ death: true }) },
  'mistaken-death': {
    effect: ['live machine taken for dead'],
    n: 2,
    draw: () => ({ death: true, mistaken: true }),
  },
  absence: {
    effect: ['long absences', 'restarts in a loop'],
    needs: ['expiry'],
    nodes: 3,
    n: 2,
    weight: 0.7,
    draw: (prng) => ({ absence: prng.pick(['dead', 'dead', 'dead', 'restarting'] as const) }),
  },
  islands: { effect: ['islands'], nodes: 2, weight: 0.7, draw: () => ({ islands: true }) },
  tenants: {
    effect: ['log bucket-properties-freed'],
    weight: 0.8,
    draw: (prng) => ({ tenants: prng.pick([140, 200]) }),
  },
  reweight: {
    effect: ['change weight', 'change zone'],
    nodes: 2,
    draw: (prng) => ({ reshapes: prng.whole(1, 3) }),
  },
  split: {
    effect: ['change split', 'split apart from a move'],
    draw: (prng) => ({ splits: prng.pick([1, 1, 2]), splitApart: prng.chance(0.3) }),
  },
  'change-n': {
    effect: ['change copies'],
    nodes: 2,
    weight: 1.2,
    draw: (prng) => ({ copies: prng.shuffled([1, 2, 3, 4, 5]) }),
  },
  cores: {
    effect: ['change cores'],
    nodes: 2,
    weight: 0.7,
    draw: (prng) => ({ cores: prng.pick([1, 1, 2]) }),
  },
  compact: { effect: ['log compaction-began'], needs: ['anti-entropy'], weight: 0.7 },
  backups: {
    effect: ['backups taken'],
    draw: (prng) => ({ backups: prng.whole(1, 3), passing: prng.chance(0.7) }),
  },
  clones: {
    effect: ['clones started'],
    nodes: 2,
    weight: 0.7,
    draw: (prng) => ({ clones: prng.pick(['beside', 'staging'] as const) }),
  },
} satisfies Record<string, Feature>

/** Runs that go beyond the promises for plain keys. They are few, and count for no pair. */
const BEYOND_PROMISES = {
  unbudgeted: { effect: [], chance: 0.04, draw: () => ({ unbudgeted: true }) },
  'lost-founders': { effect: [], chance: 0.1, nodes: 3 },
  'atomic-race': { effect: [], chance: 0.015 },
  'minority-removal': { effect: [], chance: 0.005 },
  'two-histories': { effect: [], chance: 0.005 },
} satisfies Record<string, Feature>

/** It only times the faults that a seed has anyway (nemesis.ts), so it counts for no pair. */
const TIMING = { 'mid-step': { effect: [], chance: 0.4, nodes: 2 } } satisfies Record<string, Feature>

const OF_PRODUCT = { ...OF_CLIENTS, ...OF_NODES, ...OF_OPERATORS, ...TIMING, ...BEYOND_PROMISES }

export type Name = keyof typeof OF_PRODUCT | Fault

/** Other faults have taken effect when they have struck a running process, or a link. */
const OF_FAULTS: Partial<Record<Fault, Partial<Feature>>> = {
  'long-pause': { weight: 0.7 },
  'harsh-network': { effect: ['harsh network'], weight: 1.5 },
  'damaged-frames': { effect: ['damaged frames'] },
  crowd: { effect: ['reads of a crowd'], weight: 0.7 },
  'wrong-clock': { nodes: 2, weight: 1.3 },
  'io-error': { effect: ['log storage-fenced'] },
  'damaged-row': { effect: ['storage_rows_damaged_total'], weight: 1.4 },
  'old-copy': { effect: ['old copies restored'] },
  revert: { effect: ['snapshots restored'], weight: 1.2 },
}

function featureOf(fault: Fault): Feature {
  return {
    effect: [`fault ${fault}`],
    ...(NETWORK_FAULTS.includes(fault) && { nodes: 2 }),
    // With one copy, a lost disk is a lost write by definition.
    ...(DISASTERS.includes(fault) && { n: 2 }),
    ...OF_FAULTS[fault],
  }
}

export const FEATURES: Readonly<Record<Name, Feature>> = {
  ...OF_PRODUCT,
  ...(Object.fromEntries(FAULTS.map((fault) => [fault, featureOf(fault)])) as Record<Fault, Feature>),
}

export const NAMES = Object.keys(FEATURES) as readonly Name[]

export interface Exclusion {
  /** No seed has all of these. */
  readonly names: readonly Name[]
  readonly why: string
}

/** Only where the product promises nothing, or where the two cannot be at once. */
export const EXCLUSIONS: readonly Exclusion[] = [
  { names: ['as-shipped', 'small-limits'], why: 'they are values of one setting' },
  { names: ['buffered', 'memory'], why: 'they are values of one setting' },
  { names: ['buffered', 'unsynced-os'], why: 'they are values of one setting' },
  { names: ['memory', 'unsynced-os'], why: 'they are values of one setting' },
  { names: ['spare-owners', 'buffered'], why: 'in this mode all owners gather writes, and none is spare' },
  { names: ['spare-owners', 'memory'], why: 'in this mode all owners gather writes, and none is spare' },
  { names: ['unsynced-os', 'blackout'], why: 'in this mode a power failure of all nodes may lose any write' },
  { names: ['unsynced-os', 'locks'], why: 'a lock is an atomic key' },
  { names: ['unsynced-os', 'transactions'], why: 'they are made of atomic keys' },
  { names: ['unsynced-os', 'atomic'], why: 'nodes in this mode do not vote, so atomic keys are refused' },
  {
    names: ['death', 'mistaken-death'],
    why: 'a write on two disks need not survive the removal of two members',
  },
  {
    names: ['harsh-network', 'tombstone-gc'],
    why: 'tombstone GC needs the messages of a connection in order, which TCP gives and this network does not',
  },
]

/** With all that they need. */
export function withNeeds(names: readonly Name[]): Name[] {
  return names.flatMap((name) => [name, ...withNeeds(FEATURES[name].needs ?? [])])
}

export function areExcluded(names: ReadonlySet<Name>): boolean {
  return EXCLUSIONS.some((exclusion) => exclusion.names.every((name) => names.has(name)))
}
