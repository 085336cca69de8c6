/**
 * Where each member of a cluster is asked. Any node passes a request on to the member that it names, so the address that was given is enough, be it a balancer's. A member that answers at
 * the address that it tells clients is asked there: that spares another node the work, and still names it, for the address may be another one's tomorrow.
 *
 * Members of earlier builds know no names in requests. They are asked where they have said who they are, and a command ends where several members tell the same address.
 */

import type { Agent } from 'node:http'
import { performance } from 'node:perf_hooks'
import type { ClusterJson, MemberJson } from '../../cluster-json.js'
import { type Look, lookAt, takesNames, type View } from '../../findings/look.js'
import { clientAddress } from '../../wire/client-address.js'
import { Fault } from '../errors.js'
import { type Answer, ask, codeOf, json, type Question } from './http.js'

export type KnownMember = Pick<MemberJson, 'id' | 'name' | 'address' | 'tls' | 'speaks'>

export interface Way {
  readonly url: URL
  /** Requests name the member that is meant. */
  readonly isNamed: boolean
}

/** A member's own address is not waited for longer: it may lie behind something that swallows whatever comes. */
const LOOK_MS = 2_000
/** A balancer would send one of so many requests to another node. */
const LOOKS = 4

export class Ways {
  readonly #url: URL
  readonly #agentOf: ((url: URL) => Agent) | undefined
  #members: readonly KnownMember[] = []
  /** By id and address: whether the member answers there. */
  readonly #own = new Map<string, Promise<Way | undefined>>()
  /** Addresses that led to nobody when they were tried last. */
  readonly #failed = new Set<string>()

  /** `agentOf` keeps connections between requests, to nodes with TLS and without. */
  constructor(url: URL, agentOf?: (url: URL) => Agent) {
    this.#url = url
    this.#agentOf = agentOf
  }

  /** Those who are members now. */
  know(members: readonly KnownMember[]): void {
    this.#members = members
  }

  /** In the order in which to try them; none: it cannot be asked. Throws a Fault where nobody could tell who answers. */
  async to(member: KnownMember): Promise<readonly Way[]> {
    const own = await this.#ownOf(member)
    if (!takesNames(member)) return own === undefined ? [] : [own]
    const given = { url: this.#url, isNamed: true }
    if (own === undefined) return [given]
    return this.#failed.has(own.url.href) ? [given, own] : [own, given]
  }

  /** For a question whose answer says who gives it. */
  async first(member: KnownMember): Promise<Way> {
    if (takesNames(member)) return (await this.to(member))[0]!
    return { url: this.#addressOf(member) ?? this.#url, isNamed: false }
  }

  /** One request, by this way. Undefined: it does not lead to the member now. */
  async ask({ url, isNamed }: Way, member: KnownMember, question: Question): Promise<Answer | undefined> {
    const query = isNamed ? { ...question.query, member: member.id } : question.query
    const agent = this.#agentOf === undefined ? {} : { agent: this.#agentOf(url) }
    const answer = await ask(url, { ...question, ...agent, query: query ?? {} }).catch(faultIsNothing)
    const isLost = answer === undefined || (isNamed && !isOf(answer, member.id))
    if (isLost) this.#failed.add(url.href)
    else this.#failed.delete(url.href)
    return isLost ? undefined : answer
  }

  #ownOf(member: KnownMember): Promise<Way | undefined> {
    const { id, address } = member
    const known = this.#own.get(`${id} ${address}`)
    if (known !== undefined) return known
    const way = takesNames(member) ? this.#named(member) : this.#plain(member)
    this.#own.set(`${id} ${address}`, way)
    return way
  }

  async #named(member: KnownMember): Promise<Way | undefined> {
    const url = this.#addressOf(member)
    if (url === undefined) return undefined
    return (await selfAt(url, { member: member.id })) === member.id ? { url, isNamed: true } : undefined
  }

  async #plain(member: KnownMember): Promise<Way | undefined> {
    const { id, name, address } = member
    const twin = this.#members.find((other) => other.id !== id && other.address === address)
    if (twin !== undefined && address !== '')
      throw new Fault(
        `${twin.name} and ${name} tell clients the same address, ${address}, and nobody could say which of them answers there: give each its own with --advertise, or start ${name} with this build`,
      )
    for (const url of [this.#addressOf(member), this.#url]) {
      if (url === undefined) continue
      let looks = 0
      while (looks < LOOKS && (await selfAt(url, {})) === id) looks++
      if (looks === LOOKS) return { url, isNamed: false }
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
export function isOf(answer: Answer, member: string): boolean {
  if (codeOf(answer) === 'NOT_PASSED_ON') return false
  if (answer.status === 400 && answer.body.includes('Unknown parameter \\"member\\"')) return false
  return (answer.headers['rotunda-member'] ?? member) === member
}

/** Who says that it answers there; undefined: nobody does in time. */
async function selfAt(url: URL, query: Question['query'] & object): Promise<string | undefined> {
  const question = { method: 'GET', path: '/v1/cluster', query, withinMs: LOOK_MS } as const
  const answer = await ask(url, question).catch(faultIsNothing)
  if (answer?.status !== 200) return undefined
  try {
    return (JSON.parse(answer.body.toString()) as { self?: string }).self
  } catch {
    return undefined
  }
}

function faultIsNothing(error: unknown): undefined {
  if (!(error instanceof Fault)) throw error
}

/** Asks all members for `rotunda doctor`, through the node that --url names. */

/** A sentence where the node is no member yet, and says for what it waits. Throws a Fault where nobody answers. */
export async function lookBy(url: URL, timeoutMs: number | undefined): Promise<Look | string> {
  const own = (await view(url, undefined, timeoutMs))!
  return lookAt(own, (member) => view(url, member, timeoutMs))
}

async function view(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
): Promise<View | undefined> {
  const timeout = timeoutMs === undefined ? undefined : `${timeoutMs}`
  const query = member === undefined ? {} : { member, timeout }
  const askedMs = wallMs()
  const question = { method: 'GET', path: '/v1/cluster', query, timeoutMs } as const
  const answer = await ask(url, question).catch((error: unknown) => {
    if (member === undefined || !(error instanceof Fault)) throw error
    return undefined
  })
  const answeredMs = wallMs()
  if (answer === undefined || (member !== undefined && (answer.status !== 200 || !isOf(answer, member))))
    return undefined
  return { cluster: json<ClusterJson>(answer, url, ['self', 'members']), askedMs, answeredMs }
}

/** It does not jump while an answer is under way. */
function wallMs(): number {
  return performance.timeOrigin + performance.now()
}
