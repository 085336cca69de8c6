/**
 * A cluster's first token closes the nodes that are open by default. This refuses it while one of them has callers,
 * which would all be locked out. A member that is down has none, and is not asked.
 */
import { hostName } from '../../../common/core-names.js'
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import type { TokenChange } from '../../1-base/api/administration.js'
import type { Failure } from '../../1-base/api/requests.js'
import { decodeView } from '../../1-base/api/view-codec.js'
import type { Service } from '../../1-base/service.js'
import type { MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { Peers } from '../../2-local/peers/peers.js'
import type { TokenService } from './tokens.js'

/** A caller counts for this long after its last request. */
const RECENT_MS = 60_000

interface FirstTokenDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Pick<Membership, 'state' | 'self'>
  readonly peers: Pick<Peers, 'isUp'>
  readonly memberProxy: Pick<MemberProxy, 'pass'>
  readonly tokens: Pick<TokenService, 'stored'>
  /** The first token closes this node. */
  readonly isOpenByDefault: boolean
}

export class FirstToken implements Service {
  readonly #deps: FirstTokenDeps
  /** Since the last tick. A flag spares each request a look at the clock. */
  #hasServed = false
  #servedMs = Number.NEGATIVE_INFINITY

  constructor(deps: FirstTokenDeps) {
    this.#deps = deps
  }

  /** This node is open by default, and has served a caller. */
  served(): void {
    this.#hasServed = true
  }

  /** True if the first token would lock out callers of this node. */
  get locksOut(): boolean {
    return this.#hasServed || this.#deps.clock.monotonicMs() - this.#servedMs < RECENT_MS
  }

  tick(nowMs: number): void {
    if (this.#hasServed) this.#servedMs = nowMs
    this.#hasServed = false
  }

  /** Calls `proceed` unless the change is the first token and would lock callers out. */
  check(change: TokenChange, refuse: (failure: Failure) => void, proceed: () => void): void {
    const { clock, membership, peers, memberProxy, tokens, isOpenByDefault } = this.#deps
    if (change.kind !== 'add' || change.lockOut || tokens.stored.length > 0) return proceed()
    const asked = presentMembers(membership.state).filter(
      ({ id }) => id === membership.self || peers.isUp(id),
    )
    const [serving, silent] = [new Set<string>(), new Set<string>()]
    let left = asked.length
    const answered = (): void => {
      if (--left > 0) return
      if (serving.size > 0) refuse(lockOutRefusal([...serving].sort()))
      // Where this node is closed already, a hung member must not keep the operator from a token.
      else if (silent.size > 0 && isOpenByDefault) refuse(silenceRefusal([...silent].sort()))
      else proceed()
    }
    if (left === 0) return proceed()
    const deadlineMs = (clock.monotonicMs() + change.deadlineMs) / 2
    for (const { id, name } of asked) {
      if (id === membership.self) {
        if (this.locksOut) serving.add(hostName(name))
        answered()
        continue
      }
      memberProxy.pass(id, { kind: 'view' }, deadlineMs, (outcome) => {
        if (outcome.status === 'ok') {
          if (decodeView(outcome.body).hasOpenCallers) serving.add(hostName(name))
        } else if (outcome.code !== 'NOT_READY' && peers.isUp(id)) silent.add(hostName(name))
        answered()
      })
    }
  }
}

function lockOutRefusal(names: readonly string[]): Failure {
  return {
    status: 'error',
    code: 'BAD_PARAM',
    message:
      `The first token would close ${names.join(', ')} to callers that had no token in the last minute; nothing was changed. ` +
      'To lock them out, add --lock-out (over HTTP: "lockOut": true). To serve them while you hand out tokens, first restart the nodes with --require-auth=false.',
  }
}

function silenceRefusal(names: readonly string[]): Failure {
  return {
    status: 'error',
    code: 'NOT_READY',
    message: `The first token may lock out callers of ${names.join(', ')}, which did not answer; nothing was changed. Try again, or add --lock-out.`,
  }
}
