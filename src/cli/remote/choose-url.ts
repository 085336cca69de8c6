/** Chooses the node that a command asks, if --url names several. */
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { wasSlowLookup } from '../../common/network/name-lookup.js'
import { jsonOrUndefined } from '../../io/plain-json.js'
import { ask } from './http.js'

/** An address keeps its place in the list this long. Then any that is ready will do. */
const PATIENCE_MS = 500
const PROBE_MS = 5_000

/**
 * The first node that is ready. Failing that the first that answers, since it can tell what is wrong; else undefined. A
 * single address is not probed.
 */
export async function chooseUrl(urls: readonly URL[]): Promise<URL | undefined> {
  if (urls.length === 1) return urls[0]
  const done = new AbortController()
  setMaxListeners(0, done.signal)
  const answers = urls.map((url) => isReady(url, done.signal))
  const impatience = sleep(PATIENCE_MS, undefined, { ref: false })
  try {
    for (const [at, answer] of answers.entries())
      if (await Promise.race([answer, impatience])) return urls[at]
    return await Promise.any(
      answers.map(async (answer, at) => ((await answer) ? urls[at] : Promise.reject())),
    )
  } catch {
    return urls[(await Promise.all(answers)).indexOf(false)]
  } finally {
    done.abort()
  }
}

/** Undefined if no node answers there. */
async function isReady(url: URL, signal: AbortSignal): Promise<boolean | undefined> {
  const request = { method: 'GET', path: '/health/ready', withinMs: PROBE_MS, signal } as const
  const answer = await ask(url, request)
    .catch(async () =>
      (await wasSlowLookup([url.hostname])) && !signal.aborted ? ask(url, request) : undefined,
    )
    .catch(() => undefined)
  const health = answer && (jsonOrUndefined(answer.body.toString()) as { ready?: unknown; error?: unknown })
  return health?.ready === true || (health?.error === undefined ? undefined : false)
}
