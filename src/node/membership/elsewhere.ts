/**
 * Whether another cluster knows this node as its member. Its members dial the address that they know, find this node there under another identity, and say whom they seek.
 * Either this node's own cluster is a mistake then, or people have to decide between the two.
 */
import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import type { Hello } from '../../ports/network.js'
import { isStray } from '../../protocol/membership/stray.js'
import type { RunningNode } from '../running.js'

export class Elsewhere {
  readonly #clock: Clock
  readonly #log: Log
  #warning = ''
  #heardMs = Number.NEGATIVE_INFINITY

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock
    this.#log = log
  }

  /** Why this node's cluster must be given up, in words; undefined: it goes on. */
  mistakeBy({ name, peerAddress }: Hello, { membership, peers }: RunningNode): string | undefined {
    const { state, self } = membership
    const hearsOthers = peers.ids.length > 0
    const known = `${name} (${peerAddress}) knows this node as a member of its cluster`
    if (isStray({ state, self, hearsOthers, wallMs: this.#clock.wallMs() }))
      return `${known}, but this node has begun or joined another one on an empty disk`
    const isNew = this.warning === undefined
    this.#warning = `${known}, and this one is of another: there are two clusters where there should be one. Which one is wrong? Both may hold writes: save them with "rotunda backup". Then stop its members, set their directories aside, start them on empty ones with --join, and restore the backup`
    this.#heardMs = this.#clock.monotonicMs()
    if (isNew) this.#log.error('known-elsewhere', { reason: this.#warning })
    return undefined
  }

  /** Of the last minutes. */
  get warning(): string | undefined {
    return this.#clock.monotonicMs() - this.#heardMs < limits.refusedNodeMs ? this.#warning : undefined
  }
}

/** Of a node that has taken keys in the cluster that it gives up: what they are worth only people know. */
export function whatToDo(mistake: string, through: string): string {
  return `${mistake}. It has taken keys there, so it does not change over by itself. Set its data directory aside, do not delete it, and start the node under the same --name with --join ${through} and an empty one: the other members fill it again, and "rotunda backup --data DIR OUT" reads the old one. Or start it with --new-cluster if what it holds is what is wanted.`
}
