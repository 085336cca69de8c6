/**
 * The fault schedule: kind, order, victims and duration all follow from the seed. Two schedules run in parallel, one
 * for nodes and disks and one for the network, so that faults overlap in pairs. Each draws from a shuffled deck, so
 * every kind comes up before any repeats.
 */
import { Prng } from '../../generated/sim/prng.js'

export const NODE_FAULTS = [
  'kill',
  'pause',
  'power-cut',
  'blackout',
  'full-disk',
  'sync-error',
  'slow-sync',
  'table-damage',
  'clock-jump',
  'rolling-restart',
  'cold-start',
] as const
export const NETWORK_FAULTS = [
  'cut-one-way',
  'cut-both-ways',
  'cut-off',
  'delay',
  'reset',
  'half-open',
  'corrupt',
] as const
export const FAULTS = [...NODE_FAULTS, ...NETWORK_FAULTS] as const
export type NodeFault = (typeof NODE_FAULTS)[number]
export type NetworkFault = (typeof NETWORK_FAULTS)[number]
export type Fault = (typeof FAULTS)[number]

export interface Episode<F extends Fault = Fault> {
  readonly fault: F
  /** Quiet time before it, ms. */
  readonly calmMs: number
  readonly lastsMs: number
  /** All nodes by number, the victims first. */
  readonly order: readonly number[]
  /** The severity, uniform in [0, 1). Each kind of fault interprets it. */
  readonly force: number
}

interface Course {
  readonly nodes: number
  readonly durationMs: number
}

/** The episodes of one schedule, a few more than fit into the time. */
export function schedule<F extends Fault>(
  seed: string,
  lane: string,
  faults: readonly F[],
  { nodes, durationMs }: Course,
): Episode<F>[] {
  const prng = new Prng(`chaos ${seed}`).split(lane)
  const numbers = Array.from({ length: nodes }, (_, index) => index)
  const episodes: Episode<F>[] = []
  let deck: F[] = []
  for (let spentMs = 0; spentMs < durationMs && faults.length > 0;) {
    if (deck.length === 0) deck = prng.shuffled(faults)
    const fault = deck.pop() as F
    const calmMs = Math.round(prng.between(300, 2_000))
    const lastsMs = Math.round(lasting(fault, prng, durationMs))
    episodes.push({ fault, calmMs, lastsMs, order: prng.shuffled(numbers), force: prng.fraction() })
    spentMs += calmMs + lastsMs
  }
  return episodes
}

/** Short ones are the rule: most trouble is at the beginning and the end of a fault. */
function lasting(fault: Fault, prng: Prng, durationMs: number): number {
  if (fault === 'pause')
    return Math.min(
      prng.chance(0.25) ? prng.between(6_000, 20_000) : prng.between(1_000, 5_000),
      durationMs / 5,
    )
  if (fault === 'reset' || fault === 'corrupt') return prng.between(200, 2_000)
  return Math.min(prng.between(500, 6_000), durationMs / 5)
}
