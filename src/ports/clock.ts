/** Two clocks, never mixed. Simulated nodes get virtual ones. */
export interface Clock {
  /** Milliseconds since an arbitrary origin. Never jumps, never goes back. For every deadline and interval. */
  monotonicMs(): number
  /**
   * Milliseconds since the Unix epoch. It may jump. For people and for expiry, never for causality. Within a node and its
   * server it is the cluster's time (node/3-cluster/time/cluster-clock.ts), elsewhere this host's wall clock.
   */
  wallMs(): number
}
