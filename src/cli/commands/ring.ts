import { isCoreName } from '../../common/core-names.js'
import type { PlanJson, RingJson, ShareJson } from '../../common/status/cluster-json.js'
import { forecastText } from '../../common/status/loss-forecast.js'
import { zoneCopiesText } from '../../common/status/zone-copies.js'
import { UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { bytesText } from '../../diagnostics/amounts.js'
import { majorityLossForecast } from '../../diagnostics/storage/losses.js'
import { ask, json } from '../remote/http.js'
import { printError, printJson, printLine, table, wrapped } from '../terminal.js'
import { askPlan, record } from './membership.js'

/** `rotunda ring`: which nodes own which partitions. */
export async function ring({ settings }: Invocation): Promise<number> {
  const { url, timeout: timeoutMs } = settings
  const answer = await ask(url, { method: 'GET', path: '/v1/cluster/ring', timeoutMs })
  const content = json<RingJson>(answer, url, ['members', 'partitions'])
  if (settings.json) await printJson(content)
  else await printLine(ringText(content))
  return 0
}

/** A paragraph for each list of owners: its partitions. */
function ringText({ q, ringDigest, members, partitions }: RingJson): string {
  const byOwners = new Map<string, number[]>()
  for (const [partition, indices] of partitions.entries()) {
    const owners = indices.map((index) => members[index]?.name ?? '?').join(' ')
    byOwners.getOrInsert(owners, []).push(partition)
  }
  const paragraphs = [...byOwners]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([owners, theirs]) => `${owners}  (${theirs.length})\n${wrapped(ranges(theirs), '  ')}`)
  const count = members.filter(({ name }) => !isCoreName(name)).length
  return `${q} partitions on ${count} members, owners in order; ring ${ringDigest}\n\n${paragraphs.join('\n')}`
}

/** 0, 1, 2, 5 as `0–2 5`. */
function ranges(ascending: readonly number[]): string {
  const words: string[] = []
  for (let index = 0; index < ascending.length; index++) {
    const first = ascending[index]!
    while (ascending[index + 1] === ascending[index]! + 1) index++
    const last = ascending[index]!
    words.push(first === last ? `${first}` : `${first}–${last}`)
  }
  return words.join(' ')
}

/** `rotunda ring split` and `ring copies`: change the number of partitions, or the replication factor. */

export function split(invocation: Invocation): Promise<number> {
  const { partitions } = invocation.settings
  return record('split', invocation, { partitions }, ({ q }) => `There are ${q} partitions.`)
}

export async function copies(invocation: Invocation): Promise<number> {
  const wanted = wholeNumber(invocation.operands[0]!, 'COPIES')
  const planned = await askPlan(invocation.settings, { change: 'copies', copies: `${wanted}` })
  if (!(planned instanceof Error) && planned.n.after < planned.n.before)
    for (const { problem } of planned.warnings ?? []) printError(`warning: afterwards, ${problem}.`)
  return record('copies', invocation, { copies: wanted }, ({ n }) => `The replication factor N is ${n}.`)
}

function wholeNumber(text: string, name: string): number {
  if (/^[1-9][0-9]{0,8}$/.test(text)) return Number(text)
  throw new UsageError(`${name} must be a whole number of at least 1, not ${text}`)
}

/** `rotunda ring plan`: what a change would move, and how evenly members would be loaded before and after it. */

type Query = Readonly<Record<string, string | undefined>>

/** For each kind of change, the query parameters that its operands fill. */
const OPERANDS: Readonly<Record<string, readonly string[]>> = {
  join: ['member'],
  leave: ['member'],
  remove: ['member'],
  replace: ['member', 'by'],
  weight: ['member', 'weight'],
  zone: ['member', 'zone'],
  split: [],
  copies: ['copies'],
}

function queryOf({ operands, given, settings }: Invocation): Query {
  const [change = '', ...values] = operands
  const names = OPERANDS[change]
  if (names === undefined)
    throw new UsageError(`CHANGE is one of ${Object.keys(OPERANDS).join(', ')}, not ${change}`)
  if (values.length !== names.length)
    throw new UsageError(
      `ring plan ${change} takes ${names.length === 0 ? 'nothing more' : names.join(' and ')}`,
    )
  const comes = change === 'join' || change === 'replace'
  const flag = (name: 'weight' | 'zone' | 'partitions', isMeant: boolean) =>
    isMeant && given.has(name) ? { [name]: `${settings[name]}` } : {}
  return {
    change,
    ...flag('weight', comes),
    ...flag('zone', comes),
    ...flag('partitions', change === 'split'),
    ...Object.fromEntries(names.map((name, index) => [name, values[index]])),
  }
}

export async function plan(invocation: Invocation): Promise<number> {
  const query = queryOf(invocation)
  const content = await askPlan(invocation.settings, query)
  if (content instanceof Error) throw content
  if (invocation.settings.json) await printJson(content)
  else await printLine(planText(content, query.member ?? ''))
  return 0
}

function planText(plan: PlanJson, member: string): string {
  const { moves, members, moving } = plan
  const already =
    moving > 0 && `${moving} partitions are already moving; this plan starts from their new owners.`
  const moved = table(
    ['FROM', 'TO', 'PARTITIONS', 'BYTES, ABOUT'],
    moves.map(({ from, to, partitions, bytes }) => [
      from ?? '-',
      to ?? '-',
      partitions,
      bytes === null ? 'unknown' : bytesText(bytes),
    ]),
  )
  const shares = table(
    ['NAME', 'PARTITIONS NOW', 'TARGET NOW', 'THEN', 'TARGET THEN', 'RECEIVES', 'ROOM'],
    members.map(({ name, before, after, receivesBytes, roomBytes }) => [
      name,
      before?.partitions ?? 0,
      Number((before?.due ?? 0).toFixed(1)),
      after?.partitions ?? 0,
      Number((after?.due ?? 0).toFixed(1)),
      ...[receivesBytes, roomBytes].map((bytes) =>
        after === null ? '-' : bytes == null ? 'unknown' : bytesText(bytes),
      ),
    ]),
  )
  const loss = plan.loss !== undefined && forecastText(member, plan.loss)
  const majority = plan.majorityLoss !== undefined && majorityLossForecast(member, plan.majorityLoss)
  const lines = [
    loss,
    majority,
    ...(plan.warnings ?? []).map(({ problem, remedy }) => `Warning, afterwards: ${problem}.\n${remedy}`),
    already,
    summary(plan),
    plan.zones !== undefined &&
      `Copies of each key: now ${zoneCopiesText(plan.zones.before)}; then ${zoneCopiesText(plan.zones.after)}.`,
    moves.length > 0 && `\n${moved}`,
    `\n${shares}`,
    moves.length > 0 &&
      'BYTES is what is sent. RECEIVES is the disk space that it takes, with keys and after compression.',
    balance(plan),
    plan.basis !== undefined &&
      plan.change !== 'join' &&
      `To make the change only while this plan holds, add: --basis ${plan.basis}`,
  ]
  return lines.filter((line) => line !== false).join('\n')
}

function summary({ q, n, movedPartitions, movedBytes, bytesKnownOf }: PlanJson): string {
  const more = [
    q.before === q.after ? [] : [`there would be ${q.after} partitions instead of ${q.before}`],
    n.before === n.after ? [] : [`the replication factor N would be ${n.after} instead of ${n.before}`],
  ].flat()
  const head = more.length === 0 ? '' : `${upper(more.join(', and '))}. `
  if (movedPartitions === 0) return `${head}No copy of a partition would go to another member.`
  const basis = `estimated from the ${bytesKnownOf} partitions that the asked node holds`
  const bytes = movedBytes === null ? 'of unknown size' : `about ${bytesText(movedBytes)}, ${basis}`
  const copies = movedPartitions === 1 ? '1 copy of a partition' : `${movedPartitions} copies of partitions`
  return `${head}${upper(copies)} would move: ${bytes}.`
}

function balance({ members }: PlanJson): string {
  const fullest = (share: (member: PlanJson['members'][number]) => ShareJson | null) =>
    Math.max(
      ...members.map((member) => {
        const { partitions, due } = share(member) ?? { partitions: 0, due: 0 }
        return due === 0 ? 0 : partitions / due
      }),
    ).toFixed(3)
  const [before, after] = [fullest((member) => member.before), fullest((member) => member.after)]
  return `\nThe fullest member holds ${before} of its target now, ${after} then.`
}

function upper(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1)
}
