/**
 * What one seed is about: sizes and faults, drawn at random, so that a thousand seeds are a thousand different tests and not one
 * test a thousand times (swarm testing: Groce et al., 2012). A fault that is off everywhere is a fault whose absence can matter.
 */
import { limits } from '../../src/common/limits.js'
import type { Durability } from '../../src/node/storage/index.js'
import { Prng } from './prng.js'

/** Drawn from a stream of their own, so that seeds in which they are off stay what they were. */
const LATER_FAULTS = [
  'slow-sync',
  'late-reads',
  'damaged-frames',
  'crowd',
  'long-pause',
  'lost-files',
] as const

export const FAULTS = [
  'kill',
  'power-cut',
  'blackout',
  'pause',
  'partition-halves',
  'partition-single',
  'partition-ring',
  'partition-bridge',
  'partition-one-way',
  'flapping',
  'clog',
  'reset',
  'harsh-network',
  'clock-jump',
  'clock-drift',
  'slow-disk',
  'full-disk',
  'io-error',
  'damaged-row',
  'lost-tail',
  'wipe',
  'old-copy',
  'clean-restart',
  ...LATER_FAULTS,
] as const

export type Fault = (typeof FAULTS)[number]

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
  readonly nodes: number
  readonly n: number
  readonly partitions: number
  readonly durability: Durability
  /** Uses `memory` in place of `buffered`. */
  readonly unsynced: boolean
  readonly faults: ReadonlySet<Fault>
  /** Mean time between two faults. */
  readonly calmMs: number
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
  /** w below the quorum may be asked for: not in a seed in which disks lose things, for then one copy is no promise. */
  readonly weakWrites: boolean
  readonly deletes: number
  readonly largeValues: boolean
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
  /** The number of hosts that join or leave while clients work. */
  readonly changes: number
  /** The lossy host dies permanently, and is removed or replaced. */
  readonly death: boolean
  /** It is not dead then, but cut off and taken for dead. */
  readonly mistaken: boolean
  /** All hosts get new addresses while they are down, and restart as two islands that cannot find each other. */
  readonly islands: boolean
  /** How often members get other weights or zones. */
  readonly reshapes: number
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
  /**
   * Each start of a node randomly speaks wire version 1 or the present one. Members dial their seeds when a peer is
   * missing.
   */
  readonly mixed: boolean
  /** Share of puts without an operation id that are sent again, as by a proxy that lost the answer. */
  readonly repeats: number
  /** Share of one key's puts without a context that replace all versions. */
  readonly replaces: number
  /**
   * Share of puts with an operation id that are retried unchanged until acknowledged. All nodes then run the present
   * build.
   */
  readonly insists: number
  /** How long all members must be up before fingerprints are pruned. */
  readonly prunableAfterMs: number
  /** The number of hosts whose members grow to several processes. */
  readonly cores: number
  /** How long all owners have to be there before reads ask no more of them than they need; Infinity = reads ask all. */
  readonly steadyMs: number
  /** A clog delays all links to a host, not just one. */
  readonly clogsAll: boolean
  /** Extra clients write and touch expiring values, on wall clocks that start `clocksApartMs` apart. */
  readonly sessions: boolean
  readonly clocksApartMs: number
  /** Rounds for expired values may leave a member out. */
  readonly leavesOut: boolean
  /** What one member does for most of the run. */
  readonly absence: 'none' | 'dead' | 'restarting'
  /** Nodes have the real waits for other members, and the present build. */
  readonly hearsMembers: boolean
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
  /** Clients of documents, and their requests in all. They use `keys`, `thinkMs`, `retries` and `deletes`. */
  readonly documentClients: number
  readonly documentRequests: number
  /** The names that a document keeps. With few, increments go into totals as they do after hundreds of changes. */
  readonly documentOperations: number
  /** Owners beyond W may gather writes. All nodes then run the present build. */
  readonly sparesOwners: boolean
}

/** Think time in seeds with minute-long pauses. Faster clients would finish before the pause ends. */
const PATIENT_MS = 600

/** More entries than any clock has. */
const NEVER_PRUNE = 1_000_000

/** Faults that destroy what was durable. */
export const DISASTERS: readonly Fault[] = ['damaged-row', 'lost-tail', 'wipe', 'old-copy', 'lost-files']

/** Those that take long to simulate. */
const RARE: readonly Fault[] = ['crowd', 'long-pause']

/** Faults that end a process, and with it what was in its memory only. A clean stop does so where the disk does not take it. */
const ENDS: readonly Fault[] = ['kill', 'power-cut', 'blackout', 'clean-restart']

/** Options that replace those drawn for a seed. The others stay as drawn. */
export type ConfigOverrides = Partial<Omit<Config, 'seed' | 'faults'>> & {
  readonly without?: readonly Fault[]
  /** Exactly these faults. */
  readonly only?: readonly Fault[]
}

export function configure(seed: number, overrides: ConfigOverrides = {}): Config {
  if (seed >= SPARE_OWNERS_FROM && seed < SPARE_OWNERS_FROM + 1_000_000) return spareOwnersOf(seed, overrides)
  const prng = new Prng(`seed ${seed}`).split('swarm')
  const nodes = prng.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 6, 7, 9])
  const n = prng.pick([1, 2, 3, 3, 3, 3, 3, 4, 5])
  const drawn = drawFaults(prng, nodes, Math.min(n, nodes))
  const weakWrites = prng.chance(0.4) && !DISASTERS.some((fault) => drawn.has(fault))
  const config: Config = {
    seed,
    nodes,
    n,
    partitions: prng.pick([1, 8, 16, 32, 64]),
    durability: durabilityOf(seed, prng.chance(0.85), nodes, drawn),
    faults: drawn,
    calmMs: prng.pick([400, 1_000, 2_500, 6_000]),
    clients: prng.whole(1, 8),
    keys: prng.pick([1, 1, 2, 3, 4, 8]),
    writes: prng.pick([60, 100, 160, 220]),
    oddQuorums: prng.pick([0, 0.2, 0.6]),
    weakWrites,
    deletes: prng.pick([0, 0.1, 0.3]),
    largeValues: prng.chance(0.1),
    thinkMs: prng.pick([5, 40, 150]),
    linkMs: prng.pick([0.2, 1, 8]),
    dataWindowBytes: prng.pick([2 * 1024 * 1024, 16 * 1024 * 1024]),
    retries: prng.pick([0, 0.3, 0.8]),
    roughStart: prng.chance(0.25),
    blindness: prng.pick([0.05, 0.2, 0.2, 0.2, 1]),
    unbudgeted: prng.chance(0.1),
    sloppiness: prng.pick([0, 0, 0.5, 1, 1]),
    hintBytes: prng.pick([3_000, 20_000, 64 * 1024 * 1024, 64 * 1024 * 1024]),
    exchangeEveryMs: prng.pick([0, 500, 2_000, 10_000]),
    gcEveryMs: prng.pick([0, 100, 400, 1_500]),
    gcAfterMs: prng.pick([0, 100, 1_000]),
    unusedEntries: prng.pick([0, 1, 3, 8]),
    changes: changesOf(seed),
    ...furtherOf(seed),
    splits: splitsOf(seed),
    ...latestOf(seed, nodes, n, drawn),
    ...youngestOf(seed),
    ...backupsOf(seed),
    passing: passingOf(seed),
    mixed: mixedOf(seed),
    congestedBytes: crowdedBytesOf(seed),
    ...putsOf(seed),
    ...retriesOf(seed),
    unsynced: unsyncedOf(seed),
    steadyMs: steadyMsOf(seed),
    cores: coresOf(seed),
    clogsAll: clogsAllOf(seed),
    ...sessionsOf(seed, drawn),
    ...NO_WATCHERS,
    leavesOut: false,
    absence: 'none',
    hearsMembers: false,
    clones: 'none',
    ...NO_ATOMIC_KEYS,
    documentClients: 0,
    documentRequests: 0,
    documentOperations: limits.documentOperations,
    sparesOwners: false,
  }
  if (seed >= DOCUMENTS_FROM && seed < DOCUMENTS_FROM + 1_000_000)
    return apply(documentsOf(config), overrides)
  if (seed >= ATOMIC_FROM && seed < ATOMIC_FROM + 1_000_000)
    return apply(atomicOf(config), { ...raceOf(seed), ...overrides })
  return apply({ ...config, ...watchersOf(config), ...absenceOf(config), ...clonesOf(config) }, overrides)
}

/** Turns off newer options for canaries and kept seeds, so that they run as they were recorded. */
export const AS_RECORDED: ConfigOverrides = {
  mixed: false,
  congestedBytes: limits.peerCongestedBytes,
  repeats: 0,
  replaces: 0,
  insists: 0,
  unsynced: false,
}

/** Drawn from a stream of its own: other seeds stay what they were. */
function putsOf(seed: number): Pick<Config, 'repeats' | 'replaces'> {
  const prng = new Prng(`seed ${seed}`).split('puts')
  return { repeats: prng.pick([0, 0.2, 0.6]), replaces: prng.pick([0, 0.3, 0.7]) }
}

/** Drawn from a stream of its own, too. */
function retriesOf(seed: number): Pick<Config, 'insists' | 'prunableAfterMs'> {
  const prng = new Prng(`seed ${seed}`).split('retries')
  return { insists: prng.pick([0, 0, 0.4, 0.9]), prunableAfterMs: prng.pick([3_000, 10_000, 60_000]) }
}

/** Drawn from a stream of its own: other seeds stay what they were. */
function mixedOf(seed: number): boolean {
  return new Prng(`seed ${seed}`).split('mixed builds').chance(0.25)
}

/** Has its own stream. Values are small here, so the thresholds are too: one message, or a few. */
function crowdedBytesOf(seed: number): number {
  const prng = new Prng(`seed ${seed}`).split('narrow ways')
  return prng.chance(0.3) ? prng.pick([1, 1_000, 10_000]) : limits.peerCongestedBytes
}

/** Drawn from a stream of its own: other seeds stay what they were. */
function changesOf(seed: number): number {
  const prng = new Prng(`seed ${seed}`).split('changes')
  return prng.chance(0.3) ? prng.pick([1, 1, 2, 3]) : 0
}

/** Recorded seeds below this one are older than deaths and other weights, and stay what they were. */
const FURTHER_FROM = 1_000_000

/** Only in seeds with changes, and in those from a stream of its own. */
function furtherOf(seed: number): Pick<Config, 'death' | 'reshapes'> {
  if (seed < FURTHER_FROM) return { death: false, reshapes: 0 }
  const prng = new Prng(`seed ${seed}`).split('further changes')
  return { death: prng.chance(0.5), reshapes: prng.pick([0, 0, 1, 2, 3]) }
}

/** Recorded seeds below this one are older than these, and stay what they were. */
const LATEST_FROM = 2_000_000

function latestOf(
  seed: number,
  nodes: number,
  n: number,
  faults: ReadonlySet<Fault>,
): Pick<Config, 'splitApart' | 'copies'> {
  if (seed < LATEST_FROM) return { splitApart: false, copies: [] }
  const prng = new Prng(`seed ${seed}`).split('latest changes')
  const splitApart = prng.chance(0.3)
  // As with the first N: where disks lose things, a quorum is two at least.
  const least = DISASTERS.some((fault) => faults.has(fault)) ? 2 : 1
  const others = [1, 2, 3, 4, 5].filter((other) => other >= least && other <= nodes && other !== n)
  const times = prng.pick([0, 1, 1, 2])
  return { splitApart, copies: prng.shuffled(others).slice(0, times) }
}

/** Recorded seeds below this one are older than these, and stay what they were. */
const YOUNGEST_FROM = 3_000_000

function youngestOf(seed: number): Pick<Config, 'mistaken' | 'islands'> {
  if (seed < YOUNGEST_FROM) return { mistaken: false, islands: false }
  const prng = new Prng(`seed ${seed}`).split('youngest changes')
  return { mistaken: prng.chance(0.6), islands: prng.chance(0.3) }
}

/** Recorded seeds below this one are older than backups, and stay what they were. */
const BACKUPS_FROM = 5_000_000

/** Backup seeds need deletes and tombstone GC, so that a restore could resurrect something. */
function backupsOf(
  seed: number,
): Pick<Config, 'backups'> & Partial<Pick<Config, 'deletes' | 'gcEveryMs' | 'gcAfterMs' | 'blindness'>> {
  if (seed < BACKUPS_FROM) return { backups: 0 }
  const prng = new Prng(`seed ${seed}`).split('backups')
  return {
    backups: prng.whole(1, 4),
    deletes: prng.pick([0.1, 0.3, 0.6]),
    gcEveryMs: prng.pick([100, 100, 400]),
    gcAfterMs: prng.pick([0, 0, 100]),
    blindness: prng.pick([0.05, 0.05, 0.2]),
  }
}

/** Recorded seeds below this one are older than requests that name a member, and stay what they were. */
const PASSING_FROM = 6_000_000

function passingOf(seed: number): boolean {
  return seed >= PASSING_FROM && new Prng(`seed ${seed}`).split('passing').chance(0.7)
}

/** Recorded seeds below this one are older than reads that spare owners, and stay what they were. */
const SPARING_FROM = 7_000_000

/** Includes 0: an owner that has missed writes must do no harm. */
function steadyMsOf(seed: number): number {
  if (seed < SPARING_FROM) return Number.POSITIVE_INFINITY
  return new Prng(`seed ${seed}`).split('sparing').pick([0, 0, 1_000, 10_000])
}

/** Recorded seeds below this one are older than members of several processes, and stay what they were. */
const CORES_FROM = 8_000_000

function coresOf(seed: number): number {
  if (seed < CORES_FROM) return 0
  return new Prng(`seed ${seed}`).split('cores').pick([1, 1, 2, 3])
}

/** Recorded seeds below this one predate `clogsAll`, and must not change. */
const CLOGS_FROM = 9_000_000

function clogsAllOf(seed: number): boolean {
  return seed >= CLOGS_FROM && new Prng(`seed ${seed}`).split('clogs').chance(0.5)
}

/** Recorded seeds below this one are older than expiry, and stay what they were. */
const SESSIONS_FROM = 10_000_000

/** The checker of sessions makes no excuses, so what may lose an acknowledged write or stop tombstone GC is left out. */
function sessionsOf(
  seed: number,
  faults: ReadonlySet<Fault>,
): Pick<Config, 'sessions' | 'clocksApartMs'> & Partial<Config> {
  // Beyond their own million only every fifth seed has sessions, since they leave other faults out.
  const hasSessions = seed >= SESSIONS_FROM && (seed < SESSIONS_FROM + 1_000_000 || seed % 5 === 0)
  if (!hasSessions) return { sessions: false, clocksApartMs: 0 }
  const prng = new Prng(`seed ${seed}`).split('sessions')
  const isKept = (fault: Fault) =>
    fault === 'wipe' || (fault !== 'harsh-network' && !DISASTERS.includes(fault))
  return {
    sessions: true,
    clocksApartMs: prng.pick([0, 0, 200, 2_000, 3_600_000]),
    faults: new Set([...faults].filter(isKept)),
    exchangeEveryMs: prng.pick([500, 2_000, 10_000]),
    cores: prng.pick([0, 0, 0, 1]),
    clients: 1,
    thinkMs: PATIENT_MS,
    writes: 10,
    backups: 0,
    unbudgeted: false,
    unsynced: false,
    mixed: false,
    death: false,
  }
}

/** Recorded seeds below this one are older than watches, and stay what they were. */
const WATCHERS_FROM = 11_000_000

const NO_WATCHERS = {
  watchers: 0,
  changeLogBytes: limits.changeLogBytes,
  watchQueueKeys: limits.watchQueueKeys,
  watchPageKeys: limits.watchPageKeys,
  watchPageBytes: limits.watchPageBytes,
  resolveChanges: 0,
}

/** Faults after which a watch restarts. */
const RESTARTING: readonly Fault[] = ['kill', 'power-cut', 'blackout', 'io-error', 'full-disk', ...DISASTERS]

function watchersOf({ seed, faults, sessions }: Config): Partial<Config> {
  // Beyond their own million every third seed has watchers, since they need anti-entropy and the present build.
  if (seed < WATCHERS_FROM || (seed >= WATCHERS_FROM + 1_000_000 && seed % 3 !== 0)) return {}
  const prng = new Prng(`seed ${seed}`).split('watchers')
  const pages = prng.split('pages')
  const hasClockFaults = faults.has('clock-jump') || faults.has('clock-drift')
  const watched = {
    watchers: prng.whole(2, 10),
    changeLogBytes: prng.chance(0.2) ? prng.pick([200, 1_000]) : NO_WATCHERS.changeLogBytes,
    watchQueueKeys: prng.chance(0.3) ? prng.pick([2, 16]) : NO_WATCHERS.watchQueueKeys,
    watchPageKeys: pages.pick([3, 16, limits.watchPageKeys]),
    watchPageBytes: pages.pick([500, 8_000, limits.watchPageBytes]),
    resolveChanges: prng.pick([0, 0, 0, 0, 1, 2]),
    exchangeEveryMs: prng.pick([500, 2_000, 10_000]),
    changes: prng.pick([0, 0, 1, 2]),
    mixed: false,
    ...(sessions ? {} : { cores: prng.pick([0, 0, 1, 2]) }),
    // The removal of a value tells watchers of an end that they have missed. Where clocks agree, they must not need it.
    ...(sessions && !hasClockFaults && prng.split('removals').chance(0.6)
      ? { gcEveryMs: 0, clocksApartMs: 0 }
      : {}),
  }
  if (prng.chance(0.5)) return watched
  // A restart hides all that a watch has missed, so half of the seeds give few reasons for one.
  const gentle = [...faults, 'clean-restart' as const].filter((fault) => !RESTARTING.includes(fault))
  const calm = { cores: 0, copies: [], death: false, islands: false, unbudgeted: false }
  return { ...watched, ...calm, faults: new Set(gentle) }
}

/** Recorded seeds below this one are older than expiry without a member, and stay what they were. */
const ABSENCE_FROM = 12_000_000

/**
 * A touch is safe from a round without a member if two disks have it, so none is lost here and N is two at least.
 * In every fifth seed no member stays away for long, and members join and leave instead.
 */
function absenceOf({ seed, faults, nodes, n, copies }: Config): Partial<Config> {
  if (seed < ABSENCE_FROM || seed >= ABSENCE_FROM + 1_000_000) return {}
  const prng = new Prng(`seed ${seed}`).split('absence')
  const sessions = sessionsOf(SESSIONS_FROM + (seed - ABSENCE_FROM), faults)
  const sound = {
    ...sessions,
    ...NO_WATCHERS,
    leavesOut: true,
    faults: new Set([...sessions.faults!].filter((fault) => fault !== 'wipe')),
    durability: 'fsync',
    gcEveryMs: prng.pick([100, 400, 1_500]),
  } as const
  if (seed % 5 === 0)
    return {
      ...sound,
      nodes: Math.max(3, nodes),
      n: Math.max(2, n),
      copies: copies.filter((other) => other >= 2),
    }
  return {
    ...sound,
    absence: prng.pick(['dead', 'dead', 'dead', 'restarting'] as const),
    nodes: prng.pick([3, 3, 4, 5, 5]),
    n: prng.pick([2, 3, 3, 3]),
    changes: 0,
    splits: 0,
    copies: [],
    cores: 0,
    islands: false,
  }
}

/** Recorded seeds below this one are older than clones, and stay what they were. */
const CLONES_FROM = 13_000_000

/** Every fourth seed has no clones, and plays what the identity rules must still allow: old copies, moves, removals. */
function clonesOf({ seed, faults, nodes, n, sessions }: Config): Partial<Config> {
  if (seed < CLONES_FROM) return {}
  const prng = new Prng(`seed ${seed}`).split('clones')
  const present = { hearsMembers: true, mixed: false }
  if (seed % 4 === 0) {
    const mayLose = !sessions && Math.min(n, nodes) >= 2 && DISASTERS.some((fault) => faults.has(fault))
    return { ...present, ...(mayLose && { faults: new Set([...faults, 'old-copy' as const]) }) }
  }
  return {
    ...present,
    clones: prng.pick(['beside', 'staging'] as const),
    nodes: Math.max(2, nodes),
    faults: new Set([...faults].filter((fault) => !DISASTERS.includes(fault))),
    unbudgeted: false,
    death: false,
    islands: false,
  }
}

/** Only their own million of seeds has spare owners. */
const SPARE_OWNERS_FROM = 16_000_000

/** A seed of an older kind in a small cluster, with a few clients that write often enough for writes to be gathered. */
function spareOwnersOf(seed: number, overrides: ConfigOverrides): Config {
  const prng = new Prng(`seed ${seed}`).split('spare owners')
  const older = prng.pick([0, 0, 0, 0, FURTHER_FROM, BACKUPS_FROM]) + (seed - SPARE_OWNERS_FROM)
  const nodes = prng.pick([3, 3, 3, 4])
  const drawn = configure(older, {
    without: RARE,
    nodes,
    n: prng.pick([3, 3, nodes]),
    partitions: 8,
    durability: 'fsync',
    roughStart: false,
    largeValues: false,
    mixed: false,
    clients: prng.whole(1, 4),
    thinkMs: prng.pick([1, 5]),
    linkMs: prng.pick([0.2, 0.2, 1]),
    calmMs: prng.pick([100, 200, 400]),
    steadyMs: prng.pick([0, 1_000]),
    sparesOwners: true,
  })
  return apply({ ...drawn, seed }, overrides)
}

/** Only their own million of seeds has documents. */
const DOCUMENTS_FROM = 15_000_000

/**
 * Small clusters without plain writes, so that the seeds are cheap. In half of them documents keep few names. Those have
 * no deletes, lost writes or repeats after a failure, which are promised to be exact only within the names that are kept.
 */
function documentsOf(drawn: Config): Config {
  const prng = new Prng(`seed ${drawn.seed}`).split('documents')
  const nodes = prng.pick([1, 2, 3, 3, 3, 3, 3, 4, 4, 5, 5])
  const n = Math.min(nodes, prng.pick([2, 3, 3, 3, 3]))
  const keepsAll = prng.chance(0.5)
  const mayLose = keepsAll && n === 3 && prng.chance(0.3)
  const usual = prng.pick(['kill', 'power-cut', 'partition-single', 'partition-halves'] as const)
  const faults = [
    ...drawFaults(prng, nodes, n),
    nodes > 1 ? usual : 'kill',
    ...(mayLose ? [prng.pick(DISASTERS)] : []),
  ] as const
  return {
    ...drawn,
    nodes,
    n,
    partitions: prng.pick([1, 8]),
    faults: new Set(
      faults.filter((fault) => !RARE.includes(fault) && (mayLose || !DISASTERS.includes(fault))),
    ),
    calmMs: prng.pick([400, 1_000]),
    durability: keepsAll && !mayLose && nodes > 1 && prng.chance(0.3) ? 'buffered' : 'fsync',
    unsynced: false,
    unbudgeted: false,
    roughStart: false,
    clients: 0,
    writes: 0,
    keys: prng.pick([1, 1, 2]),
    thinkMs: prng.pick([5, 50, 200]),
    weakWrites: !mayLose && prng.chance(0.6),
    retries: keepsAll ? prng.pick([0.5, 0.9]) : 0,
    deletes: keepsAll && prng.chance(0.2) ? 0.02 : 0,
    largeValues: false,
    exchangeEveryMs: prng.pick([500, 2_000, 5_000]),
    gcEveryMs: prng.pick([100, 400]),
    gcAfterMs: prng.pick([0, 100]),
    unusedEntries: prng.pick([0, 0, 1]),
    changes: prng.pick([0, 0, 0, 1]),
    copies: [],
    cores: 0,
    splits: 0,
    death: false,
    islands: false,
    backups: 0,
    sessions: false,
    clocksApartMs: prng.pick([0, 200, 3_600_000]),
    hearsMembers: true,
    mixed: false,
    documentClients: prng.whole(2, 6),
    documentRequests: prng.pick([60, 120, 200]),
    documentOperations: keepsAll ? limits.documentOperations : prng.pick([2, 8]),
  }
}

/** Only their own million of seeds has atomic keys. */
const ATOMIC_FROM = 14_000_000

const NO_ATOMIC_KEYS = {
  atomicClients: 0,
  atomicKeys: 0,
  atomicRequests: 0,
  atomicThinkMs: 0,
  atomicWatchers: 0,
  roundFaults: 0,
  troubledPhases: 0,
  allLead: false,
  atomicRace: 'none',
  removesMinority: false,
} as const

/** No plain writes, no changes of the cluster, and no faults but those that a seed adds for atomic keys. */
export const ONLY_ATOMIC_KEYS: ConfigOverrides = {
  ...NO_ATOMIC_KEYS,
  atomicClients: 1,
  only: [],
  durability: 'fsync',
  clients: 0,
  writes: 0,
  changes: 0,
  copies: [],
  cores: 0,
  splits: 0,
  islands: false,
  backups: 0,
}

/** The cluster that the script of this race needs (scenarios/atomic-races.ts). */
export function clusterFor(atomicRace: AtomicRace): ConfigOverrides {
  const n = atomicRace === 'lost-promise' ? 5 : 3
  const quiet = { clocksApartMs: 0, exchangeEveryMs: 30_000, gcEveryMs: 0, linkMs: 1 }
  return { ...ONLY_ATOMIC_KEYS, ...quiet, nodes: 5, n, allLead: true, atomicRace }
}

/** One seed in fifty is a race. */
function raceOf(seed: number): ConfigOverrides {
  return seed % 50 === 0 ? clusterFor(ATOMIC_RACES[(seed / 50) % ATOMIC_RACES.length]!) : {}
}

/**
 * Small clusters with few plain writes, so that thousands of seeds can be played. The promises of atomic keys end when
 * half of a key's owners lose their data. So one host does that only where every list has three owners or more.
 */
function atomicOf(drawn: Config): Config {
  const prng = new Prng(`seed ${drawn.seed}`).split('atomic keys')
  const removesMinority = prng.chance(0.02)
  const nodes = removesMinority ? 5 : prng.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5])
  const n = removesMinority ? 3 : Math.min(nodes, prng.pick([1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]))
  const mayLose = n >= 3 && !removesMinority && prng.chance(0.6)
  const faults = [...drawFaults(prng, nodes, n), ...(mayLose ? [prng.pick(DISASTERS)] : [])].filter(
    (fault) => !RARE.includes(fault) && (mayLose || !DISASTERS.includes(fault)),
  )
  const hasPlain = !removesMinority && prng.chance(0.2)
  const mayBuffer = nodes > 1 && !(hasPlain && mayLose)
  const moves = !removesMinority && prng.chance(0.5)
  const others = [1, 2, 3, 4, 5].filter((other) => other !== n && (other >= 3 || !mayLose))
  return {
    ...drawn,
    nodes,
    n,
    partitions: prng.pick([1, 8, 8, 16]),
    faults: new Set(faults),
    calmMs: prng.pick([400, 1_000, 1_500]),
    durability: mayBuffer && prng.chance(0.3) ? 'buffered' : 'fsync',
    unbudgeted: false,
    roughStart: false,
    clients: hasPlain ? 1 : 0,
    writes: hasPlain ? 8 : 0,
    keys: 2,
    thinkMs: PATIENT_MS,
    weakWrites: false,
    largeValues: false,
    exchangeEveryMs: prng.pick([500, 2_000, 2_000, 5_000]),
    gcEveryMs: prng.pick([0, 100, 100, 400]),
    changes: moves ? prng.pick([0, 1, 1, 2]) : 0,
    copies: moves ? prng.shuffled(others).slice(0, prng.pick([0, 0, 1, 2])) : [],
    cores: moves ? prng.pick([0, 0, 0, 1]) : 0,
    splits: moves ? drawn.splits : 0,
    death: mayLose && drawn.death,
    islands: !removesMinority && prng.chance(0.05),
    backups: prng.pick([0, 0, 1, 2]),
    sessions: false,
    clocksApartMs: prng.pick([0, 0, 200, 2_000, 3_600_000]),
    hearsMembers: true,
    mixed: false,
    atomicClients: prng.whole(2, 8),
    atomicKeys: prng.pick([1, 1, 2, 3]),
    atomicRequests: prng.pick([80, 120, 200]),
    atomicThinkMs: removesMinority ? PATIENT_MS : prng.pick([1, 10, 100]),
    atomicWatchers: prng.pick([0, 0, 1, 2]),
    roundFaults: prng.pick([0, 0.01, 0.03, 0.1]),
    troubledPhases: prng.pick([0, 0, 0.1, 0.3]),
    allLead: prng.chance(0.5),
    removesMinority,
  }
}

/** Of a stream of its own, too. */
function splitsOf(seed: number): number {
  const prng = new Prng(`seed ${seed}`).split('splits')
  return prng.chance(0.2) ? prng.pick([1, 2, 2]) : 0
}

/**
 * `buffered` where the copy that a disk has is not lost, and where there is one (a single node has none). Drawn from a stream of its own: other seeds stay what
 * they were.
 */
function durabilityOf(seed: number, synced: boolean, nodes: number, faults: ReadonlySet<Fault>): Durability {
  const safe = !DISASTERS.some((fault) => faults.has(fault))
  const kept = nodes > 1 || !ENDS.some((fault) => faults.has(fault))
  if (safe && kept && new Prng(`seed ${seed}`).split('write behind').chance(0.3)) return 'buffered'
  return synced || faults.has('power-cut') || faults.has('blackout') ? 'fsync' : 'os'
}

/** Of a stream of its own, too. */
function unsyncedOf(seed: number): boolean {
  return new Prng(`seed ${seed}`).split('no disk waited for').chance(0.4)
}

function apply(config: Config, overrides: ConfigOverrides): Config {
  const { without, only, ...fields } = overrides
  const drawn = only ?? [...config.faults]
  const faults = new Set(drawn.filter((fault) => without?.includes(fault) !== true))
  // A window holds at least one of the largest frames, as the real one does.
  const dataWindowBytes = config.largeValues ? 16 * 1024 * 1024 : config.dataWindowBytes
  // Tombstone GC needs messages in order, as over TCP. The harsh network reorders them.
  // Known limit: a disk that rolls back behind a GC round may bring back a deleted atomic key (docs/atomic.md).
  const undoesGc = faults.has('lost-tail') && (fields.atomicClients ?? config.atomicClients) > 0
  const gcEveryMs = faults.has('harsh-network') || undoesGc ? 0 : config.gcEveryMs
  // Known limit: a disk that rolls back behind a GC round may bring back versions that others have pruned
  // (docs/internals/correctness.md).
  const unusedEntries = faults.has('lost-tail') ? NEVER_PRUNE : config.unusedEntries
  const thinkMs = faults.has('long-pause') ? PATIENT_MS : config.thinkMs
  const all = { ...config, faults, dataWindowBytes, gcEveryMs, unusedEntries, thinkMs, ...fields }
  // The guarantees assume one N, but the effective N of a smaller cluster changes as it grows.
  const isAble = all.nodes >= all.n && !all.unbudgeted
  const changes = isAble ? all.changes : 0
  const copies = isAble ? all.copies.filter((other) => other <= all.nodes) : []
  const { reshapes, splitApart } = changes > 0 ? all : { reshapes: 0, splitApart: false }
  // A cluster that may come down to one member acknowledges from memory alone then.
  const isAlone = changes > 0 && all.n === 1 && all.durability === 'buffered'
  const inMemory = all.unsynced && all.durability === 'buffered' ? 'memory' : all.durability
  const durability = isAlone ? 'fsync' : inMemory
  const death = changes > 0 && all.death && mayDie(all)
  const mistaken = death && all.mistaken
  const islands = all.islands && all.nodes > 1
  const cores = isAble && all.nodes > 1 ? all.cores : 0
  // All members must support several processes.
  const mixed = cores === 0 && all.mixed
  const insists = mixed ? 0 : all.insists
  return {
    ...all,
    cores,
    mixed,
    insists,
    changes,
    copies,
    reshapes,
    splitApart,
    durability,
    death,
    mistaken,
    islands,
  }
}

/** A host may die only if every acknowledged write is on at least two disks. */
function mayDie({ n, copies, durability, weakWrites }: Config): boolean {
  const isSynced = durability !== 'buffered' && durability !== 'memory'
  return Math.min(n, ...copies) >= 2 && isSynced && !weakWrites
}

function drawFaults(prng: Prng, nodes: number, copies: number): Set<Fault> {
  const density = prng.pick([0.08, 0.2, 0.4])
  const faults = new Set<Fault>()
  const later: readonly Fault[] = LATER_FAULTS
  for (const fault of FAULTS) if (!later.includes(fault) && prng.chance(density)) faults.add(fault)
  const other = prng.split('later faults')
  for (const fault of later) if (other.chance(density / (RARE.includes(fault) ? 8 : 2))) faults.add(fault)
  // With fewer than two copies at a quorum, one lost disk is a lost write by definition.
  if (Math.floor(copies / 2) + 1 < 2) for (const fault of DISASTERS) faults.delete(fault)
  if (nodes === 1) for (const fault of FAULTS) if (fault.startsWith('partition')) faults.delete(fault)
  return faults
}
