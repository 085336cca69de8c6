/**
 * Sends requests to specific members. Any node proxies a request with `?member=`, so --url is enough, even if it is a
 * balancer. A member that answers at its advertised address is asked there, to save the hop. The request still names
 * it, since the address may change hands.
 *
 * Earlier builds do not support `?member=`. They are asked at an address where they have identified themselves, and
 * the command fails if several members advertise the same one.
 */

import type { Agent } from 'node:http'
import { performance } from 'node:perf_hooks'
import type { Member } from '../../backup/members.js'
import { coreIn } from '../../common/network/core-address.js'
import { lacksParameter } from '../../common/older-answers.js'
import type { ClusterJson } from '../../common/status/cluster-json.js'
import { Fault, ignoreFault } from '../../config/errors.js'
import { type Survey, supportsMemberProxy, surveyMembers, type View } from '../../diagnostics/survey.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import { clientAddress } from '../../wire/client-address.js'
import { ask, codeOf, errorBody, type HttpRequest, type HttpResponse, json } from './http.js'

export interface Route {
  readonly url: URL
  /** Requests carry `?member=`. */
  readonly isNamed: boolean
}

/** Short, because a firewall may silently drop traffic to the advertised address. */
const PROBE_TIMEOUT_MS = 2_000
/** A balancer would send at least one of this many probes to another node. */
const PROBES = 4

export class MemberRoutes {
  readonly #url: URL
  readonly #agentOf: ((url: URL) => Agent) | undefined
  #members: readonly Member[] = []
  /** Probed direct routes, by member id and address. */
  readonly #own = new Map<string, Promise<Route | undefined>>()
  /** Addresses whose last request failed. */
  readonly #failed = new Set<string>()

  /** `agentOf` supplies a keep-alive agent for the URL. */
  constructor(url: URL, agentOf?: (url: URL) => Agent) {
    this.#url = url
    this.#agentOf = agentOf
  }

  setMembers(members: readonly Member[]): void {
    this.#members = members
  }

  /** The routes to try, best first; empty if there is none. Throws Fault if the member's address is ambiguous. */
  async to(member: Member): Promise<readonly Route[]> {
    const own = await this.#ownOf(member)
    if (!supportsMemberProxy(member)) return own === undefined ? [] : [own]
    const given = { url: this.#url, isNamed: true }
    if (own === undefined) return [given]
    return this.#failed.has(own.url.href) ? [given, own] : [own, given]
  }

  /** A route that may be unverified, for requests whose response identifies the member. */
  async first(member: Member): Promise<Route> {
    if (supportsMemberProxy(member)) return (await this.to(member))[0]!
    return { url: this.#addressOf(member) ?? this.#url, isNamed: false }
  }

  /** Undefined if the route does not reach the member now. */
  async ask(
    { url, isNamed }: Route,
    member: Member,
    httpRequest: HttpRequest,
  ): Promise<HttpResponse | undefined> {
    const query = isNamed ? { ...httpRequest.query, member: member.id } : httpRequest.query
    const agent = this.#agentOf === undefined ? {} : { agent: this.#agentOf(url) }
    const answer = await ask(url, { ...httpRequest, ...agent, query: query ?? {} }).catch(ignoreFault)
    const isLost =
      answer === undefined ||
      (isNamed && !isFromMember(answer, member.id)) ||
      // Another process of its node has answered, so this one is down.
      (url !== this.#url && coreIn(`${url.pathname}/`) !== undefined && codeOf(answer) === 'NOT_FOUND')
    if (isLost) this.#failed.add(url.href)
    else this.#failed.delete(url.href)
    return isLost ? undefined : answer
  }

  #ownOf(member: Member): Promise<Route | undefined> {
    const { id, address } = member
    const known = this.#own.get(`${id} ${address}`)
    if (known !== undefined) return known
    const route = supportsMemberProxy(member) ? this.#named(member) : this.#plain(member)
    this.#own.set(`${id} ${address}`, route)
    return route
  }

  async #named(member: Member): Promise<Route | undefined> {
    const url = this.#addressOf(member)
    if (url === undefined) return undefined
    return (await selfAt(url, { member: member.id })) === member.id ? { url, isNamed: true } : undefined
  }

  async #plain(member: Member): Promise<Route | undefined> {
    const { id, name, address } = member
    const twin = this.#members.find((other) => other.id !== id && other.address === address)
    if (twin !== undefined && address !== '')
      throw new Fault(
        `${twin.name} and ${name} tell clients the same address, ${address}, so it is unclear which of them answers there: give each its own with --advertise, or start ${name} with this build`,
      )
    for (const url of [this.#addressOf(member), this.#url]) {
      if (url === undefined) continue
      let probes = 0
      while (probes < PROBES && (await selfAt(url, {})) === id) probes++
      if (probes === PROBES) return { url, isNamed: false }
    }
    return undefined
  }

  /** A member without TLS is asked with the protocol of --url, since a proxy may terminate TLS for it. */
  #addressOf(member: Member): URL | undefined {
    const { address, tls } = clientAddress(member.address)
    const isSecure = tls || member.tls === true
    return address === '' ? undefined : new URL(`${isSecure ? 'https:' : this.#url.protocol}//${address}`)
  }
}

/**
 * Earlier builds refuse `?member=`. If a proxy strips the header that names the responder, it is taken to be the right
 * one.
 */
export function isFromMember(answer: HttpResponse, member: string): boolean {
  if (codeOf(answer) === 'NOT_PASSED_ON') return false
  if (answer.status === 400 && lacksParameter(errorBody(answer), 'member')) return false
  return (answer.headers['rotunda-member'] ?? member) === member
}

/** The id of the member that answers there, if one does in time. */
async function selfAt(url: URL, query: HttpRequest['query'] & object): Promise<string | undefined> {
  const httpRequest = { method: 'GET', path: '/v1/cluster', query, withinMs: PROBE_TIMEOUT_MS } as const
  const answer = await ask(url, httpRequest).catch(ignoreFault)
  if (answer?.status !== 200) return undefined
  return (jsonOrUndefined(answer.body.toString()) as Partial<ClusterJson> | undefined)?.self
}

/**
 * Asks all members through the --url node. If that has not joined yet, returns its explanation. Throws Fault if it is
 * unreachable.
 */
export async function surveyCluster(url: URL, timeoutMs: number | undefined): Promise<Survey | string> {
  const own = (await view(url, undefined, timeoutMs))!
  return surveyMembers(own, (member) => view(url, member, timeoutMs))
}

/** The view of a member, or of the --url node. Undefined if that member does not answer. */
export async function view(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
): Promise<View | undefined> {
  const query = member === undefined ? {} : { member, timeout: timeoutMs?.toString() }
  const askedMs = wallMs()
  const httpRequest = { method: 'GET', path: '/v1/cluster', query, timeoutMs } as const
  const answer = await ask(url, httpRequest).catch((error: unknown) => {
    if (member === undefined || !(error instanceof Fault)) throw error
    return undefined
  })
  const answeredMs = wallMs()
  if (
    answer === undefined ||
    (member !== undefined && (answer.status !== 200 || !isFromMember(answer, member)))
  )
    return undefined
  return { cluster: json<ClusterJson>(answer, url, ['self', 'members']), askedMs, answeredMs }
}

/** Wall time that cannot jump during a request. */
function wallMs(): number {
  return performance.timeOrigin + performance.now()
}
