/** The faults that the nemesis injects (nemesis.ts). */

export const FAULTS = [
  'kill',
  'power-cut',
  'blackout',
  'pause',
  'long-pause',
  'clean-restart',
  'partition-halves',
  'partition-single',
  'partition-ring',
  'partition-bridge',
  'partition-one-way',
  'flapping',
  'clog',
  'reset',
  'damaged-frames',
  'harsh-network',
  'clock-jump',
  'clock-drift',
  'wrong-clock',
  'crowd',
  'slow-disk',
  'slow-sync',
  'late-reads',
  'full-disk',
  'io-error',
  'damaged-row',
  'lost-tail',
  'lost-files',
  'wipe',
  'old-copy',
  'revert',
] as const

export type Fault = (typeof FAULTS)[number]

/** Faults that destroy what was durable. They strike one host only. */
export const DISASTERS: readonly Fault[] = [
  'damaged-row',
  'lost-tail',
  'wipe',
  'old-copy',
  'revert',
  'lost-files',
]

/** Faults of the links between nodes. */
export const NETWORK_FAULTS: readonly Fault[] = [
  ...FAULTS.filter((fault) => fault.startsWith('partition-')),
  'flapping',
  'clog',
  'reset',
  'damaged-frames',
  'harsh-network',
]
