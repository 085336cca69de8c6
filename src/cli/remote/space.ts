import { reasonOf } from '../../common/older-answers.js'
import { Fault } from '../../config/errors.js'
import { ask, errorBody, type HttpRequest, json } from './http.js'
import { view } from './member-routes.js'

/** Asks one of the routes for disk space, which nodes have from 0.5.0 on. Throws Fault. */
export async function askAboutSpace<Answer extends { readonly members: unknown }>(
  url: URL,
  request: HttpRequest,
): Promise<Answer> {
  const { query, timeoutMs } = request
  const answer = await ask(url, { ...request, query: { ...query, timeout: timeoutMs?.toString() } })
  const error = errorBody(answer)
  // `view` throws if the address is that of no node at all.
  if (error && reasonOf(error) === 'no-route' && (await view(url, undefined, timeoutMs)) !== undefined)
    throw new Fault(
      `${url.origin} runs a release before 0.5.0, which lacks this command: upgrade it, or name an upgraded member with --url`,
    )
  return json<Answer>(answer, url, ['members'])
}
