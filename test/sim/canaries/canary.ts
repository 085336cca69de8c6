/** The type of a canary (a planted bug), and config overrides that several canaries share. */
import type { Invariant } from '../check/violation.js'
import type { ConfigOverrides } from '../swarm.js'

export interface Patch {
  /** Path below dist/. */
  readonly file: string
  /** Occurs exactly once in it. */
  readonly find: string
  readonly replace: string
}

export interface Canary {
  readonly name: string
  /** The bug, and where a similar one was seen. */
  readonly description: string
  /** A violation of any of these invariants catches it. */
  readonly breaks: readonly Invariant[]
  readonly patches: readonly Patch[]
  /** A config that exposes a rare bug quickly. The search for a new seed tries it first. */
  readonly focus?: ConfigOverrides
  /** The bug is so rare that its recorded seed needs `focus` too. */
  readonly rare?: true
  /** The first seed of the search, if the bug shows only in one kind of seeds. Default: 1. */
  readonly from?: number
}

/** Three nodes, one hot key, many clients in a hurry. */
export const CROWD: ConfigOverrides = {
  nodes: 3,
  n: 3,
  keys: 1,
  clients: 8,
  writes: 220,
  thinkMs: 5,
  calmMs: 1_000,
  durability: 'fsync',
  unbudgeted: false,
  weakWrites: false,
  roughStart: false,
  largeValues: false,
  oddQuorums: 0.6,
  blindness: 0.2,
  sloppiness: 0,
}

/** Clients that send their puts again until they are acknowledged, while nodes die and are cut off. */
export const RETRIES: ConfigOverrides = {
  ...CROWD,
  nodes: 4,
  keys: 3,
  clients: 3,
  insists: 0.9,
  mixed: false,
  only: ['kill', 'partition-halves', 'partition-single', 'reset'],
}

/** Adds puts that a proxy repeats, and puts that replace all versions. */
export const PUTS: ConfigOverrides = { ...CROWD, keys: 2, blindness: 0.5, repeats: 0.6, replaces: 0.7 }
