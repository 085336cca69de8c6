/** Answers a peer's hello: gathers the facts, decides by protocol/identity/handshake-cases.ts, then performs the actions. */
import type { Hello } from '../../../common/network/hello.js'
import { decideHandshake, type HandshakeDecision } from '../../../protocol/identity/handshake-cases.js'
import type { IdentityService } from './identity-service.js'
import type { RollbackCheck } from './rollback-check.js'

interface HandshakeDeps {
  readonly identity: Pick<IdentityService, 'establish' | 'factsAbout' | 'perform'>
  readonly rollback: Pick<RollbackCheck, 'factsAbout' | 'perform'>
}

/** `isDialled`: this node has dialled the peer. */
export function answerHello(
  { identity, rollback }: HandshakeDeps,
  hello: Hello,
  isDialled: boolean,
): HandshakeDecision {
  // Links made since the last tick may complete a majority. That does not matter to a joining node.
  if (hello.clusterId !== '') identity.establish()
  const decision = decideHandshake({
    ...identity.factsAbout(hello, isDialled),
    ...rollback.factsAbout(hello),
  })
  for (const action of decision.actions) {
    identity.perform(action, hello)
    rollback.perform(action, hello)
  }
  return decision
}
