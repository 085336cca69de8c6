/** Requests for routes that earlier releases lack. They throw Fault. */

import { reasonOf } from '../../common/older-answers.js'
import type { ActivityJson } from '../../common/status/activity-json.js'
import { Fault } from '../../config/errors.js'
import { ask, errorBody, type HttpRequest, type HttpResponse, json } from './http.js'
import { view } from './member-routes.js'

export async function askAboutSpace<Answer extends { readonly members: unknown }>(
  url: URL,
  request: HttpRequest,
): Promise<Answer> {
  return json<Answer>(await askSince('0.5.0', url, request), url, ['members'])
}

export async function askAboutActivity(url: URL, timeoutMs: number | undefined): Promise<ActivityJson> {
  const answer = await askSince('0.6.0', url, { method: 'GET', path: '/v1/cluster/activity', timeoutMs })
  return json<ActivityJson>(answer, url, ['callers', 'keys', 'slow'])
}

async function askSince(release: string, url: URL, request: HttpRequest): Promise<HttpResponse> {
  const { query, timeoutMs } = request
  const answer = await ask(url, { ...request, query: { ...query, timeout: timeoutMs?.toString() } })
  const error = errorBody(answer)
  // `view` throws if the address is that of no node at all.
  if (error && reasonOf(error) === 'no-route' && (await view(url, undefined, timeoutMs)) !== undefined)
    throw new Fault(
      `${url.origin} runs a release before ${release}, which lacks this command: upgrade it, or name an upgraded member with --url`,
    )
  return answer
}
