/**
 * A request that would time out on a sick replica treats it as down, so that a fallback stands in. The replica still has
 * the message, and counts if it answers.
 */
import type { Membership } from '../../protocol/membership/membership.js'
import type { Conversations } from '../2-local/peers/conversations.js'
import type { Peers } from '../2-local/peers/peers.js'

/** A member that has recovered since its last probe answers within this time. */
const RECOVERED_MS = 100
/** The part of a request's time that is kept for fallbacks. Probes cannot foresee a fault that comes and goes. */
const FALLBACK_SHARE = 1 / 3

export function giveUpOnSickReplicas(
  conversations: Conversations,
  { peers, membership: { self } }: { readonly peers: Peers; readonly membership: Membership },
  nowMs: number,
): void {
  const { health } = peers
  const isHealthy = (node: string) => (node === self || peers.isUp(node)) && !health.isSick(node)
  for (const to of health.sick) {
    if (to === self) continue
    for (const { machine, sinceMs } of conversations.awaited()) {
      const fallbacks = nowMs - sinceMs < RECOVERED_MS ? undefined : machine.fallbacksFor?.(to)
      if (fallbacks === undefined) continue
      const timeMs = machine.deadlineMs - sinceMs
      const isHopeless = health.expectedMs(to, 1, !machine.onlyReads) >= timeMs
      const isEnding = machine.deadlineMs - nowMs < FALLBACK_SHARE * timeMs
      if (isHopeless || (isEnding && health.isToBlame(to) && fallbacks.some(isHealthy)))
        conversations.step(machine.id, { kind: 'suspected', to }, nowMs)
    }
  }
}
