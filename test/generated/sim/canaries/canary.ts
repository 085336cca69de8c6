/** The type of a canary (a planted bug), and the focus that most canaries start from. */
import type { Invariant } from '../check/violation.js'
import type { Name } from '../features.js'
import type { ConfigOverrides } from '../swarm.js'

export interface Patch {
  /** Path below dist/. */
  readonly file: string
  /** Occurs exactly once in it. */
  readonly find: string
  readonly replace: string
}

/** Small seeds in which a bug shows soon: exactly the features and faults that it needs, and the cluster's shape. */
export type Focus = ConfigOverrides & { readonly only: readonly Name[] }

interface Bug {
  readonly name: string
  /** The bug, and where a similar one was seen. */
  readonly description: string
  readonly patches: readonly Patch[]
}

/** A bug that the simulator must find. */
export interface SeedCanary extends Bug {
  /** A violation of any of these invariants catches it. */
  readonly breaks: readonly Invariant[]
  readonly focus: Focus
  readonly test?: undefined
}

/** A bug that is too rare for seeds. One test must fail with it. */
export interface TestCanary extends Bug {
  /** `file`: its path below test/, without `.test.ts`. */
  readonly test: { readonly file: string; readonly title: string }
  readonly focus?: undefined
}

export type Canary = SeedCanary | TestCanary

/** Three nodes, one hot key, many clients in a hurry, and four seconds of faults. */
export const CROWD: Focus = {
  only: [],
  nodes: 3,
  n: 3,
  partitions: 8,
  keys: 1,
  clients: 6,
  writes: 100,
  thinkMs: 5,
  blindness: 0.2,
  calmMs: 500,
  spanMs: 4_000,
}

/** A focus with more features and faults, and other options. */
export function plus(focus: Focus, names: readonly Name[], options: ConfigOverrides = {}): Focus {
  return { ...focus, ...options, only: [...focus.only, ...names] }
}
