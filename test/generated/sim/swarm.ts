/**
 * What one seed is about. Sizes, features and faults are drawn at random, so that a thousand seeds are a thousand
 * different tests (swarm testing: Groce et al., 2012). A fault that is off is a fault whose absence can matter, so
 * seeds also differ in their density: some have few features or faults, and some have most of them.
 */
import { limits } from '../../../src/common/limits.js'
import type { AtomicOperation } from '../../../src/common/values/atomic-operation.js'
import type { Durability } from '../../../src/node/1-base/storage/index.js'
import { clusterOf, drawPlan, type Plan } from './chains/plan.js'
import type { Limits } from './drawn-limits.js'
import { DISASTERS, FAULTS, type Fault, NETWORK_FAULTS } from './faults.js'
import { areExcluded, FEATURES, NAMES, type Name, withNeeds } from './features.js'
import { Prng } from './prng.js'

const ATOMIC_RACES = [
  'late-accept',
  'late-commit',
  'half-refilled',
  'lost-promise',
  'cutover',
  'overtaken-accept',
] as const

export type AtomicRace = (typeof ATOMIC_RACES)[number]

export interface Config {
  readonly seed: number
  /** The features and faults that the other options follow from. */
  readonly names: ReadonlySet<Name>
  /** It has three features and faults, and ends with them: see `drawSmall`. */
  readonly isSmall: boolean
  /** Its steps take the place of the clients, the operators and the nemesis. */
  readonly chain: Plan | undefined
  readonly nodes: number
  readonly n: number
  readonly partitions: number
  readonly durability: Durability
  readonly faults: ReadonlySet<Fault>
  /** Mean time between two faults. */
  readonly calmMs: number
  /** Writes, faults and the operator's acts are spread over this time. */
  readonly spanMs: number
  /** Every option of the nodes that users cannot set has its default. Otherwise timers and capacities are cut down. */
  readonly asShipped: boolean
  /** Those that differ from the real ones. */
  readonly limits: Partial<Limits>
  /** The number of further keys, which clients seldom write. */
  readonly coldKeys: number
  /** In bytes a second; 0: none. */
  readonly transferRate: number
  /** The run goes on after a false claim, to show which promise it breaks. Most canaries are there for those. */
  readonly outlastsClaims: boolean
  /**
   * Every disk may lose data, not just one. Then the only checks are that no dot is minted twice, no corrupt byte is
   * served, nothing absent is acknowledged, and no node crashes.
   */
  readonly unbudgeted: boolean
  /** Share of writes that are blind. */
  readonly blindness: number
  /** Faults strike already while the cluster forms. */
  readonly roughStart: boolean
  readonly clients: number
  readonly keys: number
  readonly writes: number
  /** Share of requests with r or w other than the quorum. */
  readonly oddQuorums: number
  /** w below the quorum may be asked for. */
  readonly weakWrites: boolean
  readonly deletes: number
  readonly largeValues: boolean
  /** The share of the other values that have 200 to 3,000 bytes instead of a few. */
  readonly mediumValues: number
  readonly thinkMs: number
  readonly linkMs: number
  readonly dataWindowBytes: number
  /** A connection is congested at this many bytes, and values wait. */
  readonly congestedBytes: number
  readonly retries: number
  /** Share of requests with a sloppy quorum. */
  readonly sloppiness: number
  /** A node's capacity for hints. */
  readonly hintBytes: number
  /** How often replicas compare their trees; 0 = never: then only reads repair, and reads must suffice in the end. */
  readonly exchangeEveryMs: number
  /** The interval of tombstone GC (0 = never), and the least age of a tombstone. */
  readonly gcEveryMs: number
  readonly gcAfterMs: number
  /** Version-vector entries without a sibling that are tolerated before pruning. */
  readonly unusedEntries: number
  /** A small table sends tombstones through the index on the disk. */
  readonly tombstoneBytes: number
  /** The number of hosts that join or leave while clients work. */
  readonly changes: number
  /** Leaves are taken back, some just as they end. */
  readonly cancels: boolean
  /** Disks are nearly full when hosts join and leave, so that moves stand still. */
  readonly smallDisks: boolean
  /** The lossy host dies permanently, and is removed or replaced. */
  readonly death: boolean
  /** It is not dead then, but cut off and taken for dead. */
  readonly mistaken: boolean
  /** All hosts get new addresses while they are down, and restart as two islands that cannot find each other. */
  readonly islands: boolean
  /** How often members get other weights or zones. */
  readonly reshapes: number
  /** Buckets that get properties, most of which are dropped again. */
  readonly tenants: number
  /** How often the ring is split. */
  readonly splits: number
  /** The ring is split through a member that is cut off and has not heard that partitions move. */
  readonly splitApart: boolean
  /** The later values of N, in order. */
  readonly copies: readonly number[]
  /** How often a backup of the cluster is taken; each is brought back now and then. */
  readonly backups: number
  /** Backups and restores reach members through other members. */
  readonly passing: boolean
  /** Share of puts without an operation id that are sent again, as by a proxy that lost the answer. */
  readonly repeats: number
  /** Share of one key's puts without a context that replace all versions. */
  readonly replaces: number
  /** Share of puts with an operation id that are retried unchanged until acknowledged. */
  readonly insists: number
  /** How long all members must be up before fingerprints are pruned. */
  readonly prunableAfterMs: number
  /** The number of hosts whose members grow to several processes. */
  readonly cores: number
  /** How long all owners have to be there before reads ask no more of them than they need. */
  readonly steadyMs: number
  /** A clog delays all links to a host, not just one. */
  readonly clogsAll: boolean
  /** Extra clients write and touch expiring values. */
  readonly sessions: boolean
  /** The wall clocks start up to this far apart. */
  readonly clocksApartMs: number
  /** Each node goes by its host's clock, as in 0.2.0. What needs no clock must hold even so. */
  readonly ownClocks: boolean
  /** What one member does for most of the run. */
  readonly absence: 'none' | 'dead' | 'restarting'
  /** Copies of running members are started with a way to the originals, or first without one. */
  readonly clones: 'none' | 'beside' | 'staging'
  /** The number of clients that watch. */
  readonly watchers: number
  /** Each member's log of changed keys, and a slow reader's queue. Small ones force restarts. */
  readonly changeLogBytes: number
  readonly watchQueueKeys: number
  /** Small ones make listings and replays take several pages. */
  readonly watchPageKeys: number
  readonly watchPageBytes: number
  /** How often a watched bucket's `resolve` changes. */
  readonly resolveChanges: number
  /** Clients of atomic keys: how many, on how many hot keys, their requests in all, and their mean pause. */
  readonly atomicClients: number
  readonly atomicKeys: number
  readonly atomicRequests: number
  readonly atomicThinkMs: number
  readonly atomicWatchers: number
  /** Workers that take turns at one lock, beside those clients. */
  readonly lockWorkers: number
  /** Clients of transactions: how many, on how many hot keys, their requests in all, and their mean pause. */
  readonly transactionClients: number
  readonly transactionKeys: number
  readonly transactionRequests: number
  readonly transactionThinkMs: number
  /** What becomes of their values. `moves`: one value goes to and fro between two keys. */
  readonly transactionMix: 'lasting' | 'deleting' | 'expiring' | 'moves'
  /** Some of these steps of transactions are late on their way to the key's leader. A put is that of a record. */
  readonly lateSteps: readonly AtomicOperation['kind'][]
  /** The chance of a short fault when a node writes the row of an atomic key. */
  readonly roundFaults: number
  /** Share of the phases of rounds whose requests are lost or late. */
  readonly troubledPhases: number
  /** Each node runs the rounds for the requests that it gets, so that rounds collide all the time. */
  readonly allLead: boolean
  /** A script takes the place of the clients of atomic keys. */
  readonly atomicRace: AtomicRace | 'none'
  /** Two members are cut off, and the others are asked to remove them. */
  readonly removesMinority: boolean
  /** The number of zones that hosts start in, or 0; one way between two of them; how often one is cut off or lost. */
  readonly sites: number
  readonly sitesApartMs: number
  readonly siteOutages: number
  /** Extra clients use all operations on the same keys. */
  readonly sharesKeys: boolean
  /** A client pages through ranges of the plain keys. */
  readonly lists: boolean
  /** The buckets of quiet keys and of indexes are grouped. */
  readonly groups: boolean
  /** Extra clients write and query keys with indexes, which are created and dropped meanwhile. */
  readonly indexes: boolean
  /** Some of those indexes have several fields, and documents get concurrent changes of them. With `only`, it must be given. */
  readonly tuples: boolean
  /** The number of queries on those keys that clients keep as live windows. */
  readonly windows: number
  /** Clients of documents, and their requests in all. They use `keys`, `thinkMs`, `retries` and `deletes`. */
  readonly documentClients: number
  /** Clients of exact updates, and the calls of all of them. */
  readonly updateClients: number
  readonly updateRequests: number
  readonly documentRequests: number
  /** The names that a document keeps. With few, increments go into totals as they do after hundreds of changes. */
  readonly documentOperations: number
}

/** What to have in place of that which a seed draws. Single options are set last. */
export type ConfigOverrides = Partial<Omit<Config, 'seed' | 'names' | 'faults'>> & {
  /** These too, with what they need. The cluster grows to fit them. */
  readonly with?: readonly Name[]
  readonly without?: readonly Name[]
  /** As `with`, and nothing is drawn. */
  readonly only?: readonly Name[]
  /** A small seed draws among these. Default: all. */
  readonly among?: readonly Name[]
  /** The seed draws a `chain`, unless one is given. */
  readonly isChain?: boolean
}

type Size = Pick<Config, 'nodes' | 'n'>

const FAULT_DENSITIES = [0.1, 0.3, 0.55]
const FEATURE_DENSITIES = [0.15, 0.35, 0.6]
const LONGEST_SPAN_MS = 15_000

const NO_FEATURES = {
  isSmall: false,
  chain: undefined,
  durability: 'fsync',
  asShipped: false,
  limits: {},
  coldKeys: 0,
  transferRate: 0,
  unbudgeted: false,
  roughStart: false,
  oddQuorums: 0,
  weakWrites: false,
  deletes: 0,
  largeValues: false,
  mediumValues: 0.1,
  congestedBytes: limits.peerCongestedBytes,
  retries: 0,
  insists: 0,
  repeats: 0,
  replaces: 0,
  sloppiness: 0,
  exchangeEveryMs: 0,
  gcEveryMs: 0,
  gcAfterMs: 0,
  changes: 0,
  cancels: false,
  smallDisks: false,
  death: false,
  mistaken: false,
  islands: false,
  reshapes: 0,
  tenants: 0,
  splits: 0,
  splitApart: false,
  copies: [],
  backups: 0,
  passing: false,
  cores: 0,
  sessions: false,
  clocksApartMs: 0,
  ownClocks: false,
  absence: 'none',
  clones: 'none',
  watchers: 0,
  changeLogBytes: limits.changeLogBytes,
  watchQueueKeys: limits.watchQueueKeys,
  watchPageKeys: limits.watchPageKeys,
  watchPageBytes: limits.watchPageBytes,
  resolveChanges: 0,
  atomicClients: 0,
  atomicKeys: 0,
  atomicRequests: 0,
  atomicThinkMs: 0,
  atomicWatchers: 0,
  lockWorkers: 0,
  transactionClients: 0,
  transactionKeys: 0,
  transactionRequests: 0,
  transactionThinkMs: 0,
  transactionMix: 'lasting',
  lateSteps: [],
  roundFaults: 0,
  troubledPhases: 0,
  allLead: false,
  atomicRace: 'none',
  removesMinority: false,
  sharesKeys: false,
  lists: false,
  groups: false,
  indexes: false,
  windows: 0,
  sites: 0,
  sitesApartMs: 0,
  siteOutages: 0,
  documentClients: 0,
  updateClients: 0,
  updateRequests: 0,
  documentRequests: 0,
  documentOperations: limits.documentOperations,
} satisfies Partial<Config>

/** With the further defaults in node-maker.ts. */
const AS_SHIPPED = {
  exchangeEveryMs: limits.exchangeEveryMs,
  gcEveryMs: limits.gcEveryMs,
  gcAfterMs: limits.gcAfterMs,
  unusedEntries: limits.unusedEntries,
  tombstoneBytes: limits.tombstoneBytes,
  prunableAfterMs: limits.prunableAfterMs,
  steadyMs: limits.steadyMs,
  hintBytes: limits.hintBytes,
  changeLogBytes: limits.changeLogBytes,
  watchQueueKeys: limits.watchQueueKeys,
  watchPageKeys: limits.watchPageKeys,
  watchPageBytes: limits.watchPageBytes,
  documentOperations: limits.documentOperations,
  allLead: false,
} satisfies Partial<Config>

export function configure(seed: number, { isChain, ...overrides }: ConfigOverrides = {}): Config {
  if (isChain) return configure(seed, { ...clusterOf(seed, overrides.chain ?? drawPlan(seed)), ...overrides })
  const prng = new Prng(`seed ${seed}`).split('swarm')
  const script = scriptOf(prng, overrides)
  const { with: added = [], without = [], only, among = NAMES, ...fields } = { ...overrides, ...script }
  const asked = withNeeds([...added, ...(only ?? [])])
  const small = fields.isSmall && only === undefined ? drawSmall(prng.split('small'), among) : []
  const size = sizeFor(prng.split('size'), [...asked, ...withNeeds(small)], fields)
  const drawn = only === undefined && !fields.isSmall ? drawNames(prng, size) : small
  const names = compatible(asked, drawn, without)
  const options = NAMES.filter((name) => names.has(name)).map((name) =>
    FEATURES[name].draw?.(prng.split(`options of ${name}`)),
  )
  const faults = new Set(FAULTS.filter((fault) => names.has(fault)))
  const outlastsClaims = only !== undefined
  const base = {
    seed,
    names,
    faults,
    outlastsClaims,
    tuples: only === undefined && prng.split('tuples').chance(0.7),
    ...size,
    ...NO_FEATURES,
    ...drawOptions(prng, faults.size),
  }
  const config: Config = Object.assign(base, ...options, fields)
  return { ...config, ...fitted(config, prng.split('fit')), ...fields }
}

/** Whether one host may lose what was on its disk, or be removed with it. */
export function losesData({ faults, death, durability }: Config): boolean {
  const losesUnsynced = durability === 'os' && faults.has('power-cut')
  return death || losesUnsynced || DISASTERS.some((fault) => faults.has(fault))
}

/** Whether all clocks stay within the margin that nodes allow for when they compare the times of requests. */
export function hasGoodClocks({ clocksApartMs, faults }: Config): boolean {
  const erring = ['clock-jump', 'wrong-clock', 'clock-drift'] as const
  return clocksApartMs < limits.repeatClockMarginMs && !erring.some((fault) => faults.has(fault))
}

function sizeFor(prng: Prng, asked: readonly Name[], fields: Partial<Config>): Size {
  const least = (of: keyof Size) => Math.max(1, ...asked.map((name) => FEATURES[name][of] ?? 1))
  const drawn = prng.pick([1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 4, 4, 4, 5, 5, 5, prng.pick([5, 6, 7, 9])])
  const n = Math.max(least('n'), prng.pick([1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]))
  const nodes = fields.isSmall ? prng.pick([3, 3, 4, 5, 5]) : drawn
  return {
    nodes: fields.nodes ?? Math.max(nodes, least('nodes'), least('n'), fields.n ?? 1),
    n: fields.n ?? n,
  }
}

/** These take a minute of virtual time, need a cluster of their own, or are judged only after the faults. */
const NOT_IN_SMALL_SEEDS: readonly Name[] = [
  'long-pause',
  'absence',
  'tenants',
  'clones',
  'rough-start',
  'unbudgeted',
  'lost-founders',
]

/** These change how all else runs, so a small seed may have them beside its three. */
const SETTINGS: readonly Name[] = ['sloppy', 'small-limits', 'mid-step']

/**
 * A feature, a fault and one of either, beside the `SETTINGS`. Few events go into a small seed, and its
 * features meet its faults all the time, so a second of them finds more than a second of ordinary seeds.
 */
function drawSmall(prng: Prng, among: readonly Name[]): Name[] {
  const names = among.filter((name) => ![...NOT_IN_SMALL_SEEDS, ...SETTINGS, ...SCRIPTS].includes(name))
  const isFault = (name: Name) => (FAULTS as readonly Name[]).includes(name)
  const shuffled = prng.shuffled(names)
  const pair = [shuffled.find(isFault), shuffled.find((name) => !isFault(name))]
  const three = [...pair, shuffled.findLast((name) => !pair.includes(name))].filter(
    (name) => name !== undefined,
  )
  return [...three, ...SETTINGS.filter((name) => among.includes(name) && prng.chance(FEATURES[name].chance!))]
}

/** In random order, which decides between names that exclude each other. */
function drawNames(prng: Prng, { nodes, n }: Size): Name[] {
  const ofFaults = prng.split('density of faults').pick(FAULT_DENSITIES)
  // Large clusters with many features would take ten times as long as other seeds.
  const ofFeatures = prng
    .split('density of features')
    .pick(FEATURE_DENSITIES.slice(0, nodes > 5 ? 1 : undefined))
  const drawn = NAMES.filter((name) => {
    const { chance, weight = 1, ...least } = FEATURES[name]
    const density = (FAULTS as readonly Name[]).includes(name) ? ofFaults : ofFeatures
    const fits = nodes >= (least.nodes ?? 1) && Math.min(n, nodes) >= (least.n ?? 1)
    return fits && prng.split(name).chance(chance ?? weight * density)
  })
  // Small limits give way, so that a quarter of the seeds run as shipped. So do transactions, or `unsynced-os` gets rare.
  const givesWay = (name: Name) => name === 'small-limits' || name === 'transactions'
  const rankOf = (name: Name) => (givesWay(name) ? 2 ** 32 : prng.split(`rank of ${name}`).word())
  return drawn.sort((one, other) => rankOf(one) - rankOf(other))
}

function compatible(asked: readonly Name[], drawn: readonly Name[], without: readonly Name[]): Set<Name> {
  const isAllowed = (name: Name) => !withNeeds([name]).some((one) => without.includes(one))
  let names = new Set(asked.filter(isAllowed))
  for (const name of drawn.filter((one) => isAllowed(one) && !SCRIPTS.includes(one))) {
    const more = new Set([...names, ...withNeeds([name])])
    if (!areExcluded(more)) names = more
  }
  return names
}

/** The options of every seed. Each has its own stream. */
function drawOptions(prng: Prng, faults: number) {
  const pick = <T>(name: keyof Config, values: readonly T[]): T => prng.split(name).pick(values)
  const calmMs = Math.min(pick('calmMs', [400, 1_000, 2_500]), Math.round(LONGEST_SPAN_MS / (faults + 1)))
  return {
    calmMs,
    spanMs: Math.max(4_000, calmMs * (faults + 1)),
    partitions: pick('partitions', [1, 8, 8, 16, 16, 32, 64]),
    clients: pick('clients', [1, 2, 3, 4, 5, 6, 8]),
    keys: pick('keys', [1, 2, 2, 3, 4, 8]),
    writes: pick('writes', [60, 100, 160]),
    thinkMs: pick('thinkMs', [5, 40, 150]),
    blindness: pick('blindness', [0.05, 0.2, 0.2, 0.2, 1]),
    linkMs: pick('linkMs', [0.2, 1, 8]),
    clogsAll: pick('clogsAll', [false, true]),
    dataWindowBytes: pick('dataWindowBytes', [2 * 1024 * 1024, 16 * 1024 * 1024]),
    hintBytes: pick('hintBytes', [3_000, 20_000, limits.hintBytes, limits.hintBytes]),
    unusedEntries: pick('unusedEntries', [0, 1, 3, limits.unusedEntries]),
    prunableAfterMs: pick('prunableAfterMs', [3_000, 10_000, limits.prunableAfterMs]),
    // Includes 0: an owner that has missed writes must do no harm.
    steadyMs: pick('steadyMs', [0, 0, 1_000, limits.steadyMs]),
    tombstoneBytes: pick('tombstoneBytes', [400, limits.tombstoneBytes]),
  }
}

/** Options that depend on several features. */
function fitted(config: Config, prng: Prng): Partial<Config> {
  const { names, largeValues, changes, cores, death, copies, asShipped } = config
  const needed = Math.max(1, ...[...names].map((name) => FEATURES[name].n ?? 1))
  // The promises of atomic keys end when half of a key's owners lose their data.
  const hasAtomicKeys = config.atomicClients + config.transactionClients > 0
  const leastN = Math.max(needed, losesData(config) ? (hasAtomicKeys ? 3 : 2) : 1)
  // A member can only leave if more than the largest N are there. Those with several processes may leave by themselves.
  const leavers = config.cancels ? 1 + cores : Number(config.smallDisks)
  const nodes = Math.max(config.nodes, leastN + Math.min(1, copies.length) + leavers)
  // The checkers know one N at a time, but the effective N of a smaller cluster changes as it grows.
  const grows = changes + cores + copies.length > 0 || death
  const n = Math.max(leastN, grows ? Math.min(config.n, nodes - leavers) : config.n)
  const otherNs = copies.filter((other) => other !== n && other >= leastN && other <= nodes - leavers)
  return {
    nodes,
    n,
    copies: otherNs.slice(0, prng.pick([1, 1, 2])),
    // A window holds at least one of the largest frames, as the real one does.
    ...(largeValues && { dataWindowBytes: 16 * 1024 * 1024 }),
    // At the lowest rate, megabytes of siblings would outlast the final phase.
    ...(largeValues && { transferRate: 32 * config.transferRate }),
    // With few names, the changes of a document are exact only if no node loses acknowledged ones.
    ...((losesData(config) || config.durability !== 'fsync') && {
      documentOperations: limits.documentOperations,
    }),
    ...(config.replaces > 0 && { keys: Math.max(2, config.keys) }),
    // A transaction reads all its keys at once, so these alone must not flood a replica.
    ...(config.transactionClients > 0 &&
      config.limits?.replicaReads !== undefined && {
        limits: { ...config.limits, replicaReads: Math.max(16, config.limits.replicaReads) },
      }),
    ...(asShipped && AS_SHIPPED),
  }
}

/** A script needs a cluster of its own, without plain writes. */
const SCRIPTS: readonly Name[] = ['atomic-race', 'minority-removal', 'two-histories']

function scriptOf(prng: Prng, overrides: ConfigOverrides): ConfigOverrides | undefined {
  const { with: added = [], without = [], only, ...fields } = overrides
  const isFree = only === undefined && added.length + Object.keys(fields).length === 0
  const has = (name: Name) =>
    [...added, ...(only ?? [])].includes(name) ||
    (isFree && !without.includes(name) && prng.split(name).chance(FEATURES[name].chance!))
  const own = prng.split('script')
  if (has('atomic-race')) return { ...clusterFor(own.pick(ATOMIC_RACES)), ...fields }
  if (has('two-histories')) {
    const cluster = { nodes: own.pick([1, 3, 3, 4]), n: 3, partitions: 8, clients: 0, writes: 0 }
    return { ...cluster, only: ['two-histories', 'anti-entropy'], ...fields }
  }
  if (!has('minority-removal')) return undefined
  const faults = only ?? NETWORK_FAULTS.filter(() => own.chance(0.2))
  const cluster = { nodes: 5, n: 3, atomicThinkMs: 600, removesMinority: true }
  return { ...ONLY_ATOMIC_KEYS, only: ['atomic', ...faults], ...cluster, ...fields }
}

/** No plain writes, no changes of the cluster, and no faults. */
export const ONLY_ATOMIC_KEYS = {
  only: ['atomic'],
  clients: 0,
  writes: 0,
  roundFaults: 0,
  troubledPhases: 0,
} as const satisfies ConfigOverrides

/** The cluster that the script of this race needs (scenarios/atomic-races.ts). */
export function clusterFor(atomicRace: AtomicRace) {
  const n = atomicRace === 'lost-promise' ? 5 : 3
  const quiet = { exchangeEveryMs: 30_000, linkMs: 1, partitions: 8 }
  return { ...ONLY_ATOMIC_KEYS, ...quiet, nodes: 5, n, allLead: true, ownClocks: true, atomicRace }
}
