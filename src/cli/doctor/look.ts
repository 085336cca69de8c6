/** Asks all members for `rotunda doctor`, through the node that --url names. */
import { performance } from 'node:perf_hooks'
import type { ClusterJson } from '../../cluster-json.js'
import { type Look, lookAt, type View } from '../../findings/look.js'
import { ask, Fault } from '../ask.js'
import { json } from '../refusal.js'
import { isOf } from '../ways.js'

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
