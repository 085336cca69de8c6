/**
 * Revokes the two tokens of a host that has left or was removed. Each member does so when it sees the host go.
 *
 * It waits a minute, since the command that waits for a leave often runs on that host, with its token.
 */
import { isCoreName } from '../../../common/core-names.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { HOST_SCOPES, hostTokenName } from '../../../protocol/tokens/host-token-names.js'
import type { TokenRecord } from '../../../protocol/tokens/tokens.js'
import type { Service } from '../../1-base/service.js'
import type { TokenService } from './tokens.js'

export const GRACE_MS = 60_000

interface HostTokensDeps {
  readonly membership: Pick<Membership, 'state'>
  readonly tokens: Pick<TokenService, 'book' | 'change'>
}

export class HostTokens implements Service {
  readonly #deps: HostTokensDeps
  #members: ReturnType<typeof presentMembers> = []
  /** By the name of the host. Tokens that are made under its name afterwards are a successor's. */
  readonly #ending = new Map<string, { readonly atMs: number; readonly records: readonly TokenRecord[] }>()

  constructor(deps: HostTokensDeps) {
    this.#deps = deps
  }

  tick(nowMs: number): void {
    const { membership, tokens } = this.#deps
    const members = presentMembers(membership.state)
    if (members !== this.#members) {
      const present = new Set(members.map(({ name }) => name))
      for (const { name } of this.#members) {
        if (present.has(name) || isCoreName(name)) continue
        const names = HOST_SCOPES.map((scope) => hostTokenName(scope, name))
        const records = tokens.book.live.filter((record) => names.includes(record.name))
        this.#ending.set(name, { atMs: nowMs + GRACE_MS, records })
      }
      this.#members = members
    }
    for (const [name, { atMs, records }] of this.#ending) {
      if (nowMs < atMs) continue
      const record = tokens.book.live.find(({ hash }) => records.some((one) => one.hash === hash))
      // A host that is set up by hand may have come back with the same files.
      if (record === undefined || members.some((member) => member.name === name)) this.#ending.delete(name)
      else tokens.change({ kind: 'revoke', record, deadlineMs: nowMs + GRACE_MS }, () => {})
    }
  }
}
