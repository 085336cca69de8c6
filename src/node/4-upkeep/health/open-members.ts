/**
 * Finds the members that serve anyone while others require tokens, for the log and the metrics. Only a restart changes
 * a member's access, so each is asked for its report once per connection.
 */
import { isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import { type Access, accessOf } from '../../../common/status/access.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { decodeView } from '../../1-base/api/view-codec.js'
import type { NodeOptions } from '../../1-base/options.js'
import type { PeerUnavailable, Service } from '../../1-base/service.js'
import type { MemberProxy } from '../../2-local/peers/member-proxy.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** A report lists all members, so a large cluster is not asked all at once. */
const ASK_EVERY_MS = 1_000

interface OpenMembersDeps {
  readonly membership: Pick<Membership, 'state' | 'self'>
  readonly peers: Pick<Peers, 'isUp'>
  readonly options: Pick<NodeOptions, 'name' | 'exposure' | 'requiresAuth'>
  readonly memberProxy: Pick<MemberProxy, 'pass'>
}

export class OpenMembers implements Service {
  readonly #deps: OpenMembersDeps
  /** Undefined also in a worker: the primary speaks for its member. */
  readonly #own: Access
  /** By id, for connected members. */
  readonly #heard = new Map<string, Access>()
  #askedMs = Number.NEGATIVE_INFINITY
  #turn = 0

  constructor(deps: OpenMembersDeps) {
    const { options } = deps
    this.#deps = deps
    this.#own = isCoreName(options.name) ? undefined : accessOf(options)
  }

  /** Their ids. */
  get found(): string[] {
    const all = [...this.#heard, [this.#deps.membership.self, this.#own] as const]
    if (!all.some(([, access]) => access === 'closed')) return []
    return all.flatMap(([id, access]) => (access === 'open' ? id : []))
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind === 'lost') this.#heard.delete(to)
  }

  tick(nowMs: number): void {
    if (this.#own === undefined || nowMs - this.#askedMs < ASK_EVERY_MS) return
    this.#askedMs = nowMs
    const { membership, peers, memberProxy } = this.#deps
    const unheard = presentMembers(membership.state).filter(
      ({ id, name }) => id !== membership.self && !isCoreName(name) && !this.#heard.has(id) && peers.isUp(id),
    )
    if (unheard.length === 0) return
    const { id } = unheard[this.#turn++ % unheard.length]!
    memberProxy.pass(id, { kind: 'view' }, nowMs + limits.defaultTimeoutMs, (outcome) => {
      const condition = outcome.status === 'ok' ? decodeView(outcome.body).condition : undefined
      if (condition !== undefined) this.#heard.set(id, accessOf(condition))
    })
  }
}
