/**
 * Sends requests to specific members. Any node proxies a request with `?member=`, so --url is enough, even if it is a
 * balancer. A member that answers at its advertised address is asked there, to save the hop. The request still names
 * it, since the address may change hands.
 */

import type { Agent } from 'node:http'
import { performance } from 'node:perf_hooks'
import type { Member } from '../../backup/members.js'
import { coreIn } from '../../common/network/core-address.js'
import type { ClusterJson } from '../../common/status/cluster-json.js'
import { Fault, ignoreFault } from '../../config/errors.js'
import { type Survey, surveyMembers, type View } from '../../diagnostics/survey.js'
import { ask, codeOf, type HttpRequest, type HttpResponse, json } from './http.js'
import { supportedCluster } from './supported-cluster.js'

/** Short, because a firewall may silently drop traffic to the advertised address. */
const PROBE_TIMEOUT_MS = 2_000

export class MemberRoutes {
  readonly #url: URL
  readonly #agentOf: ((url: URL) => Agent) | undefined
  /** The members' own URLs, if they answer there, by member id and address. */
  readonly #own = new Map<string, Promise<URL | undefined>>()
  /** Addresses whose last request failed. */
  readonly #failed = new Set<string>()
  /** A request to --url has got no answer at all. */
  #hasLostUrl = false

  /** `agentOf` supplies a keep-alive agent for the URL. */
  constructor(url: URL, agentOf?: (url: URL) => Agent) {
    this.#url = url
    this.#agentOf = agentOf
  }

  /** The URLs at which to ask the member, best first. */
  async to(member: Member): Promise<readonly [URL, ...URL[]]> {
    // The first probe may only have been late, and without --url there is no other way to the member.
    let own = await this.#ownOf(member, 1)
    if (this.#hasLostUrl) own ??= await this.#ownOf(member, 2)
    if (own === undefined) return [this.#url]
    return this.#failed.has(own.href) ? [this.#url, own] : [own, this.#url]
  }

  /** Undefined if the URL does not reach the member with this id now. Without an id, any member may answer. */
  async ask(
    url: URL,
    member: string | undefined,
    httpRequest: HttpRequest,
  ): Promise<HttpResponse | undefined> {
    const query = { ...httpRequest.query, ...(member !== undefined && { member }) }
    const agent = this.#agentOf === undefined ? {} : { agent: this.#agentOf(url) }
    const answer = await ask(url, { ...httpRequest, ...agent, query }).catch(ignoreFault)
    if (answer === undefined && url === this.#url) this.#hasLostUrl = true
    const isLost =
      answer === undefined ||
      (member !== undefined && !isFromMember(answer, member)) ||
      // Another process of its node has answered, so this one is down.
      (url !== this.#url && coreIn(`${url.pathname}/`) !== undefined && codeOf(answer) === 'NOT_FOUND')
    if (isLost) this.#failed.add(url.href)
    else this.#failed.delete(url.href)
    return isLost ? undefined : answer
  }

  #ownOf(member: Member, probe: 1 | 2): Promise<URL | undefined> {
    const name = `${member.id} ${member.address} ${probe}`
    return this.#own.getOrInsertComputed(name, () => this.#probe(member))
  }

  /** A member that was left on a release that is too old counts as not answering. */
  async #probe(member: Member): Promise<URL | undefined> {
    const url = this.#addressOf(member)
    if (url === undefined) return undefined
    const query = { member: member.id }
    const cluster = await ask(url, { method: 'GET', path: '/v1/cluster', query, withinMs: PROBE_TIMEOUT_MS })
      .then((answer) => supportedCluster(answer, url))
      .catch(() => undefined)
    return cluster?.self === member.id ? url : undefined
  }

  /** A member without TLS is asked with the protocol of --url, since a proxy may terminate TLS for it. */
  #addressOf({ address, tls }: Member): URL | undefined {
    return address === '' ? undefined : new URL(`${tls ? 'https:' : this.#url.protocol}//${address}`)
  }
}

/** If a proxy strips the header that names the responder, it is taken to be the right one. */
export function isFromMember(answer: HttpResponse, member: string): boolean {
  if (codeOf(answer) === 'NOT_PASSED_ON') return false
  return (answer.headers['rotunda-member'] ?? member) === member
}

/**
 * Asks all members through the --url node. If that has not joined yet, returns its explanation. Throws Fault if it is
 * unreachable, or its cluster is too old.
 */
export async function surveyCluster(url: URL, timeoutMs: number | undefined): Promise<Survey | string> {
  const own = (await view(url, undefined, timeoutMs))!
  return surveyMembers(own, (member) => view(url, member, timeoutMs))
}

/** The view of a member, or of the --url node. Undefined if that member does not answer. */
async function view(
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
  // The --url node vouches for the releases of the members that it reaches.
  const cluster =
    member === undefined ? supportedCluster(answer, url) : json<ClusterJson>(answer, url, ['self', 'members'])
  return { cluster, askedMs, answeredMs }
}

/** Wall time that cannot jump during a request. */
function wallMs(): number {
  return performance.timeOrigin + performance.now()
}
