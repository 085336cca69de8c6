/** `rotunda ok-to-stop`: asks whether the cluster can do without some members now. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { StopVerdictJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import type { StopRequest } from '../../diagnostics/quorums/ok-to-stop.js'
import { chooseUrl } from '../remote/choose-url.js'
import { ask, errorBody, type HttpRequest, type HttpResponse, json, refusal } from '../remote/http.js'
import { supportedCluster } from '../remote/supported-cluster.js'
import { oneLine, printJson, printLine } from '../terminal.js'

const POLL_MS = 500
/** While it waits, it says why at most this often. */
const LINE_MS = 5_000
/** How long --wait retries a node that is unreachable or unavailable: it may be restarting. */
const UNREACHABLE_MS = 15_000
/** From a node that is stopping or overloaded, or from a proxy in front of it. */
const UNAVAILABLE = [429, 502, 503, 504]

export async function okToStop({ settings, operands: members }: Invocation): Promise<number> {
  const { urls, timeout, stopZones: zones, waitToStop, majorityOnly } = settings
  if (members.length + zones.length === 0)
    throw new UsageError('ok-to-stop needs NAME or --zone; usage: rotunda ok-to-stop NAME… [--zone ZONE]')
  for (let toldMs = Number.NEGATIVE_INFINITY; ; await sleep(POLL_MS)) {
    const url = (await chooseUrl(urls)) ?? settings.url
    const verdict = await verdictOf(
      { members, zones, majorityOnly },
      url,
      timeout,
      waitToStop ? UNREACHABLE_MS : 0,
    )
    if (verdict.okToStop || !waitToStop || !verdict.waitingHelps) {
      await (settings.json ? printJson(verdict) : printLine(verdictText(verdict)))
      return verdict.okToStop ? 0 : 1
    }
    if (settings.json || performance.now() - toldMs < LINE_MS) continue
    toldMs = performance.now()
    await printLine(oneLine(`Waiting: ${verdict.reasons.join('; ')}.`))
  }
}

function verdictText({ okToStop, members, reasons, warnings = [] }: StopVerdictJson): string {
  const verdict = okToStop
    ? `Ok to stop ${joinNames(members)}: every partition keeps a majority of owners that are up and complete.`
    : `Not ok to stop: ${reasons.join('; ')}.`
  return [verdict, ...warnings.map((warning) => `Warning: ${warning}.`)].map(oneLine).join('\n')
}

async function verdictOf(
  request: StopRequest,
  url: URL,
  timeoutMs: number | undefined,
  patienceMs: number,
): Promise<StopVerdictJson> {
  const query = {
    member: request.members.join() || undefined,
    zone: request.zones.join() || undefined,
    majorityOnly: request.majorityOnly ? 'true' : undefined,
    timeout: timeoutMs?.toString(),
  }
  const untilMs = performance.now() + patienceMs
  const get = (path: string, more?: object) =>
    askUntil(untilMs, url, { method: 'GET', path, timeoutMs, ...more })
  const before = supportedCluster(await get('/v1/cluster'), url)
  const answer = await get('/v1/cluster/ok-to-stop', { query })
  // A node that had not joined yet has told nothing of the members' releases.
  if (before.waitsFor != null) supportedCluster(await get('/v1/cluster'), url)
  const status = errorBody(answer)?.code === 'NOT_OK_TO_STOP' ? 200 : answer.status
  const { okToStop, members, reasons, waitingHelps, warnings } = json<StopVerdictJson>(
    { ...answer, status },
    url,
    ['okToStop'],
  )
  return { okToStop, members, reasons, waitingHelps, warnings }
}

/** Asks again while the node is unreachable or unavailable. */
async function askUntil(untilMs: number, url: URL, request: HttpRequest): Promise<HttpResponse> {
  for (; ; await sleep(POLL_MS))
    try {
      const answer = await ask(url, request)
      if (UNAVAILABLE.includes(answer.status)) throw refusal(answer, url)
      return answer
    } catch (error) {
      if (!(error instanceof Fault) || performance.now() >= untilMs) throw error
    }
}
