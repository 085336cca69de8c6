/** `rotunda ok-to-stop`: asks whether the cluster can do without some members now. */
import { setTimeout as sleep } from 'node:timers/promises'
import { RotundaError } from '../../common/errors.js'
import { isPlainNotFound, lacksParameter, reasonOf } from '../../common/older-answers.js'
import type { MemberJson, RingJson, StopVerdictJson } from '../../common/status/cluster-json.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { currentMembers, joinNames, urlOf } from '../../diagnostics/members.js'
import { judgeStop, type StopRequest } from '../../diagnostics/quorums/ok-to-stop.js'
import type { View } from '../../diagnostics/survey.js'
import { SPEAKS } from '../../wire/versions.js'
import { chooseUrl } from '../remote/choose-url.js'
import { ask, errorBody, type HttpResponse, json, refusal, withAdvice } from '../remote/http.js'
import { MemberRoutes, view } from '../remote/member-routes.js'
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
  sendsMajorityOnly = request.majorityOnly,
): Promise<StopVerdictJson> {
  const query = {
    member: request.members.join() || undefined,
    zone: request.zones.join() || undefined,
    majorityOnly: sendsMajorityOnly ? 'true' : undefined,
    timeout: timeoutMs?.toString(),
  }
  const untilMs = performance.now() + patienceMs
  let answer: HttpResponse | undefined
  let own: View | undefined
  while (answer === undefined)
    try {
      answer = await ask(url, { method: 'GET', path: '/v1/cluster/ok-to-stop', query, timeoutMs })
      if (UNAVAILABLE.includes(answer.status)) throw refusal(answer, url)
      if (answer.status === 200) own = await view(url, undefined, timeoutMs)
    } catch (error) {
      if (!(error instanceof Fault) || performance.now() >= untilMs) throw error
      answer = await sleep(POLL_MS, undefined)
    }
  const error = errorBody(answer)
  if (reasonOf(error) === 'no-route' || isPlainNotFound(error)) return judgeHere(request, url, timeoutMs)
  // 0.3.0 looks at nothing but majorities, and lacks the parameter.
  if (sendsMajorityOnly && lacksParameter(error, 'majorityOnly'))
    return verdictOf(request, url, timeoutMs, patienceMs, false)
  const status = error?.code === 'NOT_OK_TO_STOP' ? 200 : answer.status
  const { okToStop, members, reasons, waitingHelps, warnings } = json<StopVerdictJson>(
    { ...answer, status },
    url,
    ['okToStop'],
  )
  // An earlier release knows the buckets and the pending owners, but fewer faults. So both must say yes.
  if (own && currentMembers(own.cluster.members).some((member) => wireOf(member) < SPEAKS.wire.max))
    return judgeHere(request, url, timeoutMs, true)
  return { okToStop, members, reasons, waitingHelps, warnings }
}

const wireOf = ({ speaks }: MemberJson) => speaks?.wire[1] ?? 1

/** For a cluster with earlier releases. No route shows the pending owners of partitions that move. */
async function judgeHere(
  request: StopRequest,
  url: URL,
  timeoutMs: number | undefined,
  hasNodeAgreed = false,
) {
  const own = (await view(url, undefined, timeoutMs))!
  const answer = await ask(url, { method: 'GET', path: '/v1/cluster/ring', timeoutMs })
  const ring = json<RingJson>(answer, url, ['members', 'partitions'])
  if (!hasNodeAgreed && (own.cluster.transfers > 0 || ring.ringDigest !== own.cluster.ringDigest)) {
    const reasons = ['partitions are moving, and the release of the node that was asked does not say where']
    return { okToStop: false, members: request.members, reasons, waitingHelps: true }
  }
  const lists = ring.partitions.map((owners) => [owners.map((index) => ring.members[index]!.id)])
  const memberOf = (id: string | undefined) => own.cluster.members.find((member) => member.id === id)!
  const routes = new MemberRoutes(url)
  const askMember = async (id: string | undefined) => {
    // A node passes on only the fields that it knows.
    const isUpgraded = wireOf(memberOf(id)) === SPEAKS.wire.max
    const passedOn = await view(isUpgraded ? (await routes.first(memberOf(id))).url : url, id, timeoutMs)
    // The first release passes nothing on.
    const address = urlOf(memberOf(id))
    if (passedOn !== undefined || !URL.canParse(address)) return passedOn
    const direct = await view(new URL(address), undefined, timeoutMs).catch(() => undefined)
    return direct?.cluster.self === id ? direct : undefined
  }
  return judgeStop(request, own, lists, askMember).catch((error: unknown) => {
    throw error instanceof RotundaError ? new Fault(withAdvice(error)) : error
  })
}
