/**
 * Moves the dashboard to another reachable member when its node is down. Nodes do not allow cross-origin reads, so the
 * browser has to navigate there. It can still check beforehand that the member answers.
 */
import type { MemberJson } from '../common/status/cluster-json.js'
import { currentMembers, urlOf } from '../diagnostics/members.js'
import { token } from './api.js'
import type { Snapshot } from './cluster-state.js'
import { button, type Child, html } from './dom.js'

const TIMEOUT_MS = 2_000
/** How long the user has to cancel the redirect. */
const LEAVE_MS = 8_000

type Found = 'looking' | 'nobody' | MemberJson

export class Failover {
  readonly #changed: () => void
  #found: Found | undefined
  /** When to search again, since members come and go meanwhile. */
  #retryMs = Number.POSITIVE_INFINITY
  #leaving: ReturnType<typeof setTimeout> | undefined
  /** The user has cancelled the redirect, or was busy. */
  #stays = false
  /** The other members, as last seen. */
  #members: readonly MemberJson[] = []

  constructor(changed: () => void) {
    this.#changed = changed
  }

  /** Called whenever the page is drawn. */
  consider({ isLost, cluster }: Snapshot): void {
    if (!isLost) return this.#forget()
    this.#members = currentMembers(cluster.members).filter(
      ({ id, address }) => id !== cluster.self && address !== '',
    )
    if (this.#found === undefined || performance.now() >= this.#retryMs) void this.#search()
  }

  /** The failover notice and its buttons. */
  panel(): Child[] {
    const found = this.#found
    if (found === undefined || found === 'looking')
      return ['The data shown is from that time. Looking for another member …']
    if (found === 'nobody')
      return [
        'The data shown is from that time, and no other member answers this browser. The dashboard resumes when one is back.',
        this.#members.some(({ tls }) => tls) &&
          ' If they run, this browser may not trust their certificates: add the cluster’s CA to it.',
      ]
    const again = token.value === undefined ? '' : ' It will ask for your token again.'
    const isLeaving = this.#leaving !== undefined
    const who = wasUp(found)
      ? `${found.name} answers${isLeaving ? ', and the dashboard switches to it in a moment' : ''}.`
      : `${found.name} was not up then. Something answers at its address, but it may be another server.`
    return [
      `The data shown is from that time. ${who}${again}`,
      html('span', { class: 'row' }, [
        html(
          'a',
          { class: 'main', href: urlOf(found) + location.hash, onclick: signOut },
          `Continue at ${found.name}`,
        ),
        isLeaving && button('Stay here', () => this.#stay()),
      ]),
    ]
  }

  async #search(): Promise<void> {
    this.#found ??= 'looking'
    this.#retryMs = Number.POSITIVE_INFINITY
    const found = await this.#answering()
    if (this.#found === undefined) return
    this.#retryMs = performance.now() + TIMEOUT_MS
    this.#found = found
    this.#stays ||= wasUp(found) && isInUse()
    if (wasUp(found) && !this.#stays) this.#leaving ??= setTimeout(() => void this.#leave(), LEAVE_MS)
    else this.#cancel()
    this.#changed()
  }

  /** The one that is offered already comes first, so that the offer does not change without need. */
  async #answering(): Promise<Found> {
    const [members, { id }] = [this.#members, typeof this.#found === 'object' ? this.#found : { id: '' }]
    const first = (some: readonly MemberJson[]) => Promise.any(some.map(answers)).catch(() => undefined)
    const up = members.filter(wasUp)
    return (
      (await first(up.filter((one) => one.id === id))) ??
      (await first(up.filter((one) => one.id !== id))) ??
      // The address of one that was down may be another server's by now, so the user decides whether to go there.
      (await first(members.filter((member) => !wasUp(member)))) ??
      'nobody'
    )
  }

  /** It asks once more, because the browser's error page has no way back to a living member. */
  async #leave(): Promise<void> {
    const leaving = this.#leaving
    const found = await this.#answering()
    if (this.#leaving !== leaving) return
    if (isInUse()) return this.#stay()
    if (typeof found === 'string' || !wasUp(found)) {
      this.#found = found
      this.#cancel()
      return this.#changed()
    }
    signOut()
    location.assign(urlOf(found) + location.hash)
  }

  #cancel(): void {
    clearTimeout(this.#leaving)
    this.#leaving = undefined
  }

  #stay(): void {
    this.#cancel()
    this.#stays = true
    this.#changed()
  }

  #forget(): void {
    this.#cancel()
    this.#found = undefined
    this.#stays = false
  }
}

function wasUp(found: Found): boolean {
  return typeof found !== 'string' && found.liveness === 'up'
}

/** Nothing of the session stays behind in the storage of the node that is left. */
function signOut(): void {
  addEventListener('pagehide', () => sessionStorage.clear(), { once: true })
}

/** True if the tab is hidden or the user may be typing. There is no automatic redirect then. */
function isInUse(): boolean {
  return (
    document.hidden ||
    document.activeElement?.matches('input, textarea, select') === true ||
    document.querySelector('textarea') !== null
  )
}

/** A no-cors response is opaque, so it shows only that some server answers at the member's address. */
async function answers(member: MemberJson): Promise<MemberJson> {
  await fetch(new URL('health/live', urlOf(member)), {
    mode: 'no-cors',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  return member
}
