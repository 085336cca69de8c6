/** `rotunda leave`, `remove`, `replace`, `weight` and `zone`: ask a node to record a change to a member. */

import { setTimeout as sleep } from 'node:timers/promises'
import { hostName } from '../../common/core-names.js'
import { bytesText } from '../../common/encoding/bytes-text.js'
import type { ClusterJson, LossForecastJson, MemberJson, PlanJson } from '../../common/status/cluster-json.js'
import { forecastText, lastCopyText } from '../../common/status/loss-forecast.js'
import { joinNames, STRANDED_REMEDY } from '../../common/status/wording.js'
import { Fault, ignoreFault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { count } from '../../diagnostics/amounts.js'
import { isAway, isUp, urlOf } from '../../diagnostics/members.js'
import { lossText, majorityRiskText, wayBackText } from '../../diagnostics/storage/losses.js'
import { ask, errorBody, type HttpRequest, json, postJson, refusal } from '../remote/http.js'
import { isFromMember } from '../remote/member-routes.js'
import { blockingDiskLines, look, untilMoved } from '../remote/rebalance-progress.js'
import { printError, printJson, printLine } from '../terminal.js'

/** The response to every kind of change. */
export interface Changed {
  readonly recorded: true
  readonly moving: number
  readonly q: number
  readonly n: number
  readonly loss?: LossForecastJson
}

/** These changes need not wait for a move that stands still. */
const HELP_A_STALL = ['weight', 'zone', 'copies']

const ENDS_HOST = ['leave', 'remove', 'replace']

const DONE: Readonly<Record<string, string>> = {
  leave: 'is leaving: its partitions are transferred to other members, and then it stops',
  cancel: 'stays: its leave is cancelled',
  remove: 'is removed permanently',
  weight: 'has another weight',
  zone: 'has another zone',
}

async function change(kind: string, invocation: Invocation, further: object): Promise<number> {
  const [member] = invocation.operands as [string]
  return record(kind, invocation, { member, ...further }, () =>
    member
      .split(',')
      .map((one) => `${one} ${DONE['cancel' in further ? 'cancel' : kind]}.`)
      .join('\n'),
  )
}

/** Asks the --url node to record a change. `told` describes the result. */
export async function record(
  kind: string,
  { settings, operands }: Invocation,
  wanted: object,
  told: (changed: Changed) => string,
): Promise<number> {
  const { url, basis, timeout: timeoutMs } = settings
  const force = settings.force || settings.forceFit || undefined
  const consent = { force, loseData: settings.loseData || undefined, oneCopy: settings.oneCopy || undefined }
  const keysAdvice =
    ENDS_HOST.includes(kind) && !settings.cancel ? await adviceOnKeys(settings, operands[0]!) : undefined
  const post = () => postJson(url, `/v1/cluster/${kind}`, { ...wanted, ...consent, basis }, timeoutMs)
  let answer = await post()
  while (errorBody(answer)?.reason === 'still-moving') {
    if (!settings.wait)
      throw new Fault(
        `NOT_READY: ${errorBody(answer)!.message} With --wait the command waits for them first.`,
      )
    if (!settings.json) await printLine('Waiting for the partitions of an earlier change.')
    await untilMoved(url, undefined, timeoutMs, settings.json, HELP_A_STALL.includes(kind))
    // Behind a balancer, the node that is asked next may not have seen the end yet.
    await sleep(POLL_MS)
    answer = await post()
  }
  const changed = json<Changed>(answer, url, ['recorded', 'moving'])
  if (!settings.json) await printLine(`${told(changed)} ${movingText(changed.moving)}`)
  if (keysAdvice !== undefined) printError(keysAdvice)
  if (changed.loss !== undefined && changed.loss.partitions > 0) {
    const name = operands[0]!
    const text = `${lossText({ name, ...changed.loss })}. ${wayBackText(name)}`
    if (settings.json) printError(text)
    else await printLine(text)
  }
  const recordedBy = answer.headers['rotunda-member'] as string | undefined
  if (settings.wait && kind === 'leave' && !settings.cancel)
    await untilLeft(operands[0]!, recordedBy, settings)
  else if (settings.wait) await untilMoved(url, recordedBy, timeoutMs, settings.json)
  if (settings.json) await printJson(changed)
  return 0
}

/** Only for hosts that have the key of the cluster's CA. A place that is only reserved has no host. */
async function adviceOnKeys(settings: Invocation['settings'], named: string): Promise<string | undefined> {
  const { condition, members = [] } = (await statusOf(settings)) ?? {}
  const isNamed = ({ id, name }: MemberJson) => named.split(',').some((one) => one === id || one === name)
  if (!condition?.hasClusterCa || !members.some((one) => isNamed(one) && one.address !== '')) return undefined
  return 'a host that goes loses its two tokens, but keeps the secret and the key of the CA: unless you erase its disk, then run "rotunda rotate"'
}

function movingText(moving: number): string {
  if (moving === 0) return 'No partition moves.'
  return `${moving === 1 ? '1 partition is' : `${moving} partitions are`} moving to other owners; "rotunda status" shows the progress.`
}

export async function leave(invocation: Invocation): Promise<number> {
  const { settings, operands } = invocation
  if (settings.cancel) return change('leave', invocation, { cancel: true })
  // The change explains a failure better.
  const plan = await askPlan(settings, { change: 'leave', member: operands[0] }).catch(ignoreFault)
  if (!(plan instanceof Error)) warnOfStrings(plan)
  return change('leave', invocation, {})
}

function warnOfStrings(plan: PlanJson | undefined): void {
  const found = plan?.warnings?.find(({ remedy }) => remedy === STRANDED_REMEDY)
  if (found !== undefined) printError(`warning: afterwards, ${found.problem}. ${found.remedy}`)
}

export async function removeMember(invocation: Invocation): Promise<number> {
  await planRemoval(invocation, { change: 'remove' })
  return change('remove', invocation, {})
}

/**
 * The plan of a change, or the node's refusal of a wrong request: a change that follows explains that better.
 * Throws on any other failure, so that no change is made unchecked.
 */
export async function askPlan(
  { url, timeout: timeoutMs }: Invocation['settings'],
  query: NonNullable<HttpRequest['query']>,
): Promise<PlanJson | Error> {
  const answer = await ask(url, { method: 'GET', path: '/v1/cluster/plan', query, timeoutMs })
  const isWrong = answer.status === 400 || answer.status === 404
  return isWrong ? refusal(answer, url) : json<PlanJson>(answer, url, ['moves', 'members'])
}

/**
 * Says what the flags give up. Throws Fault for a loss without --lose-data.
 * Without --force, the node's refusal says what atomic keys would lose.
 */
async function planRemoval(
  { settings, operands }: Invocation,
  query: { readonly change: string; readonly by?: string },
): Promise<PlanJson | undefined> {
  const member = operands[0]!
  const plan = await askPlan(settings, { ...query, member })
  if (plan instanceof Error) return undefined
  warnOfStrings(plan)
  if (settings.force && plan.majorityLoss?.joining === false)
    printError(`warning: ${majorityRiskText(member, plan.majorityLoss)}`)
  if (plan.loss === undefined) return plan
  if (!settings.loseData) {
    const { members = [] } = (await statusOf(settings)) ?? {}
    const { name } = members.find((one) => isUp(one) && member.split(',').includes(one.name)) ?? {}
    if (name)
      throw new Fault(`${name} is alive: "rotunda leave ${name}" keeps its keys. Nothing was changed.`)
    const command = [query.change, ...operands, ...(settings.force ? ['--force'] : [])].join(' ')
    throw new Fault(lastCopyText(member, plan.loss, command))
  }
  printError(`warning: ${forecastText(member, plan.loss)}`)
  return plan
}

/** `rotunda acknowledge-loss`: ends the reports of a loss of data. */
export async function acknowledgeLoss({ settings, operands }: Invocation): Promise<number> {
  const { url, timeout: timeoutMs } = settings
  const member = operands[0]!
  const answer = await postJson(url, '/v1/cluster/acknowledge-loss', { member }, timeoutMs)
  const content = json<{ readonly acknowledged: true }>(answer, url, ['acknowledged'])
  if (settings.json) await printJson(content)
  else await printLine(`The loss of data on ${member} is acknowledged, and no longer reported.`)
  return 0
}

export async function replaceMember(invocation: Invocation): Promise<number> {
  const [member, by] = invocation.operands as [string, string]
  const plan = await planRemoval(invocation, { change: 'replace', by })
  const start = (await statusOf(invocation.settings))?.condition?.hasClusterCa
    ? `run "rotunda invite", and the command that it prints on the new host, with --name ${by}`
    : `start it with "rotunda start --name ${by} --join HOST:PORT" on an empty directory, and add the settings of the other members`
  // The new node does not run yet, so its room cannot be checked.
  const bytes = plan?.members.find(({ name }) => name === by)?.receivesBytes
  const room = bytes
    ? ` It will receive about ${bytesText(bytes)}, and the move stands still if its disk lacks the room.`
    : ''
  const told = () => `${member} is replaced permanently. Its place is reserved for ${by}: ${start}.${room}`
  return record('replace', invocation, { member, by }, told)
}

async function statusOf({
  url,
  timeout: timeoutMs,
}: Invocation['settings']): Promise<ClusterJson | undefined> {
  const answer = await ask(url, { method: 'GET', path: '/v1/cluster', timeoutMs })
  return answer.status === 200 ? json<ClusterJson>(answer, url, []) : undefined
}

export async function weight(invocation: Invocation): Promise<number> {
  const [, text] = invocation.operands as [string, string]
  const number = Number(text)
  if (text.trim() === '' || !(number > 0 && Number.isFinite(number)))
    throw new UsageError(`WEIGHT must be a number above 0, not ${text}`)
  return change('weight', invocation, { weight: number })
}

export async function zone(invocation: Invocation): Promise<number> {
  const [, name] = invocation.operands as [string, string]
  return change('zone', invocation, { zone: name })
}

/**
 * `rotunda leave --wait`. When no partition moves any more, the member still replays its hints and checks each row with its new owners. Its
 * directory may only be deleted after that, so the command waits until the process has stopped.
 */

const POLL_MS = 250
const LINE_MS = 5_000
const PROBE_MS = 2_000
/** From the closing of its client port, which comes last, to the end of the process. */
const EXIT_MS = 600
/** From having left to the end of a process that cannot be watched from here. */
const UNWATCHED_MS = 3_000
const STOP_TIMEOUT_MS = 60_000

/** `members`: names or ids, with commas. Throws Fault if the cluster cannot be asked, or the process does not stop. */
async function untilLeft(
  members: string,
  recordedBy: string | undefined,
  settings: Invocation['settings'],
): Promise<void> {
  const { url, timeout, json: isSilent } = settings
  const cluster = await look(url, recordedBy, timeout)
  const leavers = [...new Set(members.split(','))].flatMap((member) => {
    const meant = cluster.members.filter(({ id, name }) => id === member || name === member)
    return meant.find(({ status }) => status === 'leaving') ?? meant.at(-1) ?? []
  })
  if (leavers.length === 0) return untilMoved(url, recordedBy, timeout, isSilent)
  const processesOf = (leaver: MemberJson) =>
    cluster.members
      .filter((one) => one === leaver || (hostName(one.name) === leaver.name && one.status === 'leaving'))
      .map(({ id }) => id)
  const watched = await Promise.all(
    leavers.map(async (leaver) => ({
      leaver,
      processes: processesOf(leaver),
      isWatched: (await probe(leaver)) === 'running',
    })),
  )
  // The leaving node stops answering before all is done.
  const isAsked = watched.some(({ processes }) => processes.includes(cluster.self))
  const other = isAsked ? await otherMember(cluster) : undefined
  const asked = other ?? url
  await untilMoved(asked, recordedBy, timeout, isSilent)
  for (const one of watched) await untilStopped(one, asked, isAsked && other === undefined, settings)
}

/** `mayVanish`: the node at `asked` leaves too. */
async function untilStopped(
  { leaver, processes, isWatched }: { leaver: MemberJson; processes: readonly string[]; isWatched: boolean },
  asked: URL,
  mayVanish: boolean,
  { timeout, json: isSilent }: Invocation['settings'],
): Promise<void> {
  const { name } = leaver
  const tell = (line: string) => (isSilent ? undefined : printLine(line))
  let cluster: ClusterJson
  for (let toldMs = performance.now(); ; await sleep(POLL_MS)) {
    try {
      cluster = await look(asked, leaver.id, timeout)
    } catch (error) {
      if (!(error instanceof Fault) || !mayVanish) throw error
      return tell(`${name} no longer answers. Keep its directory until another member shows it as removed.`)
    }
    if (cluster.members.every(({ id, status }) => !processes.includes(id) || status === 'removed')) break
    const { status } = cluster.members.find(({ id }) => id === leaver.id) ?? leaver
    // Another node may not have heard of the leave yet.
    const stays = status === 'member' || status === 'joining'
    if (stays && performance.now() - toldMs >= LINE_MS)
      throw new Fault(`the leave of ${name} was cancelled: keep its directory`)
    if (performance.now() - toldMs < LINE_MS) continue
    toldMs = performance.now()
    await tell(`${name} ${lastWork(cluster, leaver)}: keep its directory.`)
    if (!isSilent) for (const line of await blockingDiskLines(asked)) await tell(line)
  }

  const untilMs = performance.now() + STOP_TIMEOUT_MS
  while (isWatched && (await probe(leaver)) !== 'gone') {
    if (performance.now() > untilMs)
      throw new Fault(`${name} has left the cluster, but its process has not stopped: read its log`)
    await sleep(POLL_MS)
  }
  await sleep(isWatched && processes.length === 1 ? EXIT_MS : UNWATCHED_MS)
  await tell(
    isWatched
      ? `${name} has left and stopped. Its directory can be deleted.`
      : `${name} has left. Its directory can be deleted once its process has exited, which cannot be seen from here.`,
  )
}

function lastWork({ self, members, pendingHints }: ClusterJson, leaver: MemberJson): string {
  const away = members.filter(isAway)
  if (away.some(({ id }) => id === leaver.id)) return 'cannot be reached, and has not finished leaving'
  const work =
    self === leaver.id && pendingHints > 0
      ? `still has ${count(pendingHints, 'hint')} to replay`
      : 'is still checking its rows with their new owners'
  return away.length === 0 ? work : `${work}, and cannot reach ${joinNames(away.map(({ name }) => name))}`
}

/** The address of a remaining member that is reachable from here. Tries only the first few. */
async function otherMember({ members }: ClusterJson): Promise<URL | undefined> {
  const staying = members
    .filter(
      ({ name, status, liveness }) => status === 'member' && liveness === 'up' && hostName(name) === name,
    )
    .slice(0, 3)
  const found = staying[(await Promise.all(staying.map(probe))).indexOf('running')]
  return found && new URL(urlOf(found))
}

/** Asks at the member's own address. */
async function probe(member: MemberJson): Promise<'running' | 'silent' | 'gone'> {
  if (!URL.canParse(urlOf(member))) return 'gone'
  const askedMs = performance.now()
  try {
    const answer = await ask(new URL(urlOf(member)), {
      method: 'GET',
      path: '/v1/cluster',
      withinMs: PROBE_MS,
    })
    if (answer.status !== 200) return answer.status === 503 ? 'silent' : 'gone'
    return isFromMember(answer, member.id) ? 'running' : 'gone'
  } catch (error) {
    if (!(error instanceof Fault)) throw error
    return performance.now() - askedMs > PROBE_MS / 2 ? 'silent' : 'gone'
  }
}
