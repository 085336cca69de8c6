/**
 * Finds the members that serve anyone while others require tokens, for the log and the metrics. They were opened on
 * purpose. Only a restart or the cluster's first token changes a member's access, so each is asked for
 * its report once per connection, and again after that token.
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
import type { TokenService } from '../../3-cluster/tokens/tokens.js'

/** A report lists all members, so a large cluster is not asked all at once. */
const ASK_EVERY_MS = 1_000

interface OpenMembersDeps {
  readonly membership: Pick<Membership, 'state' | 'self'>
  readonly peers: Pick<Peers, 'isUp'>
  readonly options: Pick<NodeOptions, 'name' | 'exposure' | 'requiresAuth' | 'tokenRule'>
  readonly tokens: Pick<TokenService, 'stored'>
  readonly memberProxy: Pick<MemberProxy, 'pass'>
}

export class OpenMembers implements Service {
  readonly #deps: OpenMembersDeps
  /** By id, for connected members. */
  readonly #heard = new Map<string, Access>()
  #askedMs = Number.NEGATIVE_INFINITY
  #turn = 0
  #hasTokens = false

  constructor(deps: OpenMembersDeps) {
    this.#deps = deps
  }

  /** True if this node's clients need a token or a certificate now. */
  get requiresAuth(): boolean {
    const { options, tokens } = this.#deps
    return options.requiresAuth || (options.tokenRule?.isOpenByDefault === true && tokens.stored.length > 0)
  }

  /** Undefined also in a worker: the primary speaks for its member. */
  get #own(): Access {
    const { name, exposure } = this.#deps.options
    return isCoreName(name) ? undefined : accessOf({ exposure, requiresAuth: this.requiresAuth })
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
    if (!this.#hasTokens && this.#deps.tokens.stored.length > 0) {
      this.#hasTokens = true
      this.#heard.clear()
    }
    if (nowMs - this.#askedMs < ASK_EVERY_MS || this.#own === undefined) return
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
