/**
 * Checks the address of a node before the sponsor hears its request, so a refusal records nothing. A node that no member
 * can dial would get its share all the same, over the links that it makes itself, and only fail later.
 */

import { isCoreName } from '../../../common/core-names.js'
import type { Network } from '../../../ports/network.js'
import { refusal } from '../../../protocol/joining/sponsor.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import type { JoinAnswer, JoinRequest } from '../../../wire/messages.js'

export class JoinAddresses {
  readonly #network: Pick<Network, 'checkAddress'>
  readonly #membership: Membership
  /** By connected peer. A check that has failed is forgotten, and made again for the next request. */
  readonly #checks = new Map<string, { hasPassed: boolean }>()

  constructor(network: Pick<Network, 'checkAddress'>, membership: Membership) {
    this.#network = network
    this.#membership = membership
  }

  /** `done` gets the answer that declines the request, if any. It is not called if the node has gone, or is being checked. */
  check(from: string, request: JoinRequest, done: (answer?: JoinAnswer) => void): void {
    const known = this.#checks.get(from)
    // A worker is reached at its member's address.
    if (this.#network.checkAddress === undefined || isCoreName(request.name) || known?.hasPassed)
      return done()
    if (known !== undefined) return
    const check = { hasPassed: false }
    this.#checks.set(from, check)
    this.#network.checkAddress(
      { id: from, address: request.peerAddress },
      this.#diallers(request),
      (fault) => {
        if (this.#checks.get(from) !== check) return
        check.hasPassed = fault === undefined
        if (fault === undefined) return done()
        this.#checks.delete(from)
        const reason = `The members cannot dial ${request.name} at ${request.peerAddress}: ${fault.text}. Check its --peer-listen and --peer-advertise${fault.isFinal ? '' : ', and the firewall'}.`
        done(refusal(request, fault.isFinal ? 'refused' : 'later', reason))
      },
    )
  }

  peerDown(peer: string): void {
    this.#checks.delete(peer)
  }

  /** The addresses of the members, without the one whose place the node takes. */
  #diallers({ name, place }: JoinRequest): string[] {
    return presentMembers(this.#membership.state)
      .filter((one) => !isCoreName(one.name) && one.peerAddress !== '')
      .filter((one) => one.name !== name && one.name !== place?.of && one.id !== place?.of)
      .map(({ peerAddress }) => peerAddress)
  }
}
