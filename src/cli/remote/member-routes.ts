/**
 * Where each member of a cluster is asked. Any node passes a request on to the member that it names, so the address that was given is enough, be it a balancer's. A member that answers at
 * the address that it tells clients is asked there: that spares another node the work, and still names it, for the address may be another one's tomorrow.
 *
 * Members of earlier builds know no names in requests. They are asked where they have said who they are, and a command ends where several members tell the same address.
 */

import type { Agent } from 'node:http'
import { performance } from 'node:perf_hooks'
import type { ClusterJson, MemberJson } from '../../cluster-json.js'
import { type Survey, supportsMemberProxy, surveyMembers, type View } from '../../diagnostics/survey.js'
import { clientAddress } from '../../wire/client-address.js'
import { Fault } from '../errors.js'
import { ask, codeOf, type HttpRequest, type HttpResponse, json } from './http.js'

export type KnownMember = Pick<MemberJson, 'id' | 'name' | 'address' | 'tls' | 'speaks'>

export interface Route {
  readonly url: URL
  /** Requests name the member that is meant. */
  readonly isNamed: boolean
}

/** A member's own address is not waited for longer: it may lie behind something that swallows whatever comes. */
const PROBE_TIMEOUT_MS = 2_000
/** A balancer would send one of so many requests to another node. */
const PROBES = 4

export class MemberRoutes {
  readonly #url: URL
  readonly #agentOf: ((url: URL) => Agent) | undefined
  #members: readonly KnownMember[] = []
  /** By id and address: whether the member answers there. */
  readonly #own = new Map<string, Promise<Route | undefined>>()
  /** Addresses that led to nobody when they were tried last. */
  readonly #failed = new Set<string>()

  /** `agentOf` keeps connections between requests, to nodes with TLS and without. */
  constructor(url: URL, agentOf?: (url: URL) => Agent) {
    this.#url = url
    this.#agentOf = agentOf
  }

  /** Those who are members now. */
  setMembers(members: readonly KnownMember[]): void {
    this.#members = members
  }

  /** In the order in which to try them; none: it cannot be asked. Throws a Fault where nobody could tell who answers. */
  async to(member: KnownMember): Promise<readonly Route[]> {
    const own = await this.#ownOf(member)
    if (!supportsMemberProxy(member)) return own === undefined ? [] : [own]
    const given = { url: this.#url, isNamed: true }
    if (own === undefined) return [given]
    return this.#failed.has(own.url.href) ? [given, own] : [own, given]
  }

  /** For a question whose answer says who gives it. */
  async first(member: KnownMember): Promise<Route> {
    if (supportsMemberProxy(member)) return (await this.to(member))[0]!
    return { url: this.#addressOf(member) ?? this.#url, isNamed: false }
  }

  /** One request, by this way. Undefined: it does not lead to the member now. */
  async ask(
    { url, isNamed }: Route,
    member: KnownMember,
    httpRequest: HttpRequest,
  ): Promise<HttpResponse | undefined> {
    const query = isNamed ? { ...httpRequest.query, member: member.id } : httpRequest.query
    const agent = this.#agentOf === undefined ? {} : { agent: this.#agentOf(url) }
    const answer = await ask(url, { ...httpRequest, ...agent, query: query ?? {} }).catch(ignoreFault)
    const isLost = answer === undefined || (isNamed && !isFromMember(answer, member.id))
    if (isLost) this.#failed.add(url.href)
    else this.#failed.delete(url.href)
    return isLost ? undefined : answer
  }

  #ownOf(member: KnownMember): Promise<Route | undefined> {
    const { id, address } = member
    const known = this.#own.get(`${id} ${address}`)
    if (known !== undefined) return known
    const route = supportsMemberProxy(member) ? this.#named(member) : this.#plain(member)
    this.#own.set(`${id} ${address}`, route)
    return route
  }

  async #named(member: KnownMember): Promise<Route | undefined> {
    const url = this.#addressOf(member)
    if (url === undefined) return undefined
    return (await selfAt(url, { member: member.id })) === member.id ? { url, isNamed: true } : undefined
  }

  async #plain(member: KnownMember): Promise<Route | undefined> {
    const { id, name, address } = member
    const twin = this.#members.find((other) => other.id !== id && other.address === address)
    if (twin !== undefined && address !== '')
      throw new Fault(
        `${twin.name} and ${name} tell clients the same address, ${address}, and nobody could say which of them answers there: give each its own with --advertise, or start ${name} with this build`,
      )
    for (const url of [this.#addressOf(member), this.#url]) {
      if (url === undefined) continue
      let probes = 0
      while (probes < PROBES && (await selfAt(url, {})) === id) probes++
      if (probes === PROBES) return { url, isNamed: false }
    }
    return undefined
  }

  /** One that speaks no TLS is asked as the node that was given: what listens there may speak it for the member. */
  #addressOf(member: KnownMember): URL | undefined {
    const { address, tls } = clientAddress(member.address)
    const isSecure = tls || member.tls === true
    return address === '' ? undefined : new URL(`${isSecure ? 'https:' : this.#url.protocol}//${address}`)
  }
}

/** Has the member answered that was named? Builds that know no names refuse them; a proxy may keep back who answered, and then it was the right one. */
export function isFromMember(answer: HttpResponse, member: string): boolean {
  if (codeOf(answer) === 'NOT_PASSED_ON') return false
  if (answer.status === 400 && answer.body.includes('Unknown parameter \\"member\\"')) return false
  return (answer.headers['rotunda-member'] ?? member) === member
}

/** Who says that it answers there; undefined: nobody does in time. */
async function selfAt(url: URL, query: HttpRequest['query'] & object): Promise<string | undefined> {
  const httpRequest = { method: 'GET', path: '/v1/cluster', query, withinMs: PROBE_TIMEOUT_MS } as const
  const answer = await ask(url, httpRequest).catch(ignoreFault)
  if (answer?.status !== 200) return undefined
  try {
    return (JSON.parse(answer.body.toString()) as { self?: string }).self
  } catch {
    return undefined
  }
}

function ignoreFault(error: unknown): undefined {
  if (!(error instanceof Fault)) throw error
}

/** Asks all members for `rotunda doctor`, through the node that --url names. */

/** A sentence where the node is no member yet, and says for what it waits. Throws a Fault where nobody answers. */
export async function surveyCluster(url: URL, timeoutMs: number | undefined): Promise<Survey | string> {
  const own = (await view(url, undefined, timeoutMs))!
  return surveyMembers(own, (member) => view(url, member, timeoutMs))
}

async function view(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
): Promise<View | undefined> {
  const timeout = timeoutMs === undefined ? undefined : `${timeoutMs}`
  const query = member === undefined ? {} : { member, timeout }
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

/** It does not jump while an answer is under way. */
function wallMs(): number {
  return performance.timeOrigin + performance.now()
}
