/** `rotunda compact`: has members rewrite their databases, and follows them. */
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberUsageJson } from '../../common/status/cluster-json.js'
import { joinNames } from '../../common/status/wording.js'
import { Fault, UsageError } from '../../config/errors.js'
import type { Invocation } from '../../config/settings.js'
import { compactionNotes, sizeText } from '../../diagnostics/load/usage.js'
import { askJson } from '../remote/http.js'
import { LiveLine, printError, printJson, printLine } from '../terminal.js'

type Members = readonly MemberUsageJson[]
type Ask = (method: 'GET' | 'POST' | 'DELETE') => Promise<Members>

const POLL_MS = 500
/** A member that restarts within this time is waited for. */
const ABSENCE_MS = 60_000
/** Without a terminal, the progress is printed at most this often. */
const PRINT_MS = 15_000

export async function compact({ settings, operands }: Invocation): Promise<number> {
  const { url, timeout: timeoutMs, waitForCompaction: waits, cancelCompaction: cancels } = settings
  if (waits && cancels) throw new UsageError('--cancel takes effect at once: leave out --wait')
  const query = { member: operands.join() || undefined }
  const ask: Ask = async (method) => {
    const request = { method, path: '/v1/cluster/compact', query, timeoutMs }
    return (await askJson<{ members: Members }>(url, request, ['members'])).members
  }
  const first = await ask(cancels ? 'DELETE' : 'POST')
  const members = waits ? await follow(first, ask) : first
  const names = joinNames(members.filter(({ problem }) => problem === undefined).map(({ name }) => name))
  const problems = members.flatMap(({ problem, compaction }) => {
    if (problem !== undefined) return [`${problem}: run this command again when it is back`]
    return waits ? (compaction?.problems ?? []) : []
  })
  if (settings.json) await printJson({ members })
  else if (waits) await printOutcome(first, members, problems.length === 0)
  else if (names !== '')
    await printLine(
      cancels
        ? `No compaction runs on ${names} now.`
        : `Compaction has begun on ${names}. "rotunda usage" shows its progress.`,
    )
  for (const problem of problems) printError(problem)
  return problems.length === 0 ? 0 : 1
}

/** Returns the last state of each member. One that missed the beginning is not followed: it may show an earlier job. */
async function follow(first: Members, ask: Ask): Promise<Members> {
  let members = first
  const isRunning = ({ problem, compaction }: MemberUsageJson) =>
    problem === undefined && compaction?.state === 'running'
  const progress = () => compactionNotes(members.filter(isRunning)).join(' ')
  const heardMs = new Map(first.map(({ name }) => [name, performance.now()]))
  let printed = { atMs: performance.now(), text: '' }
  using _line = new LiveLine(progress)
  while (members.some(isRunning)) {
    await sleep(POLL_MS)
    const answer = await ask('GET').catch((error: unknown) => {
      if (error instanceof Fault && performance.now() - Math.max(...heardMs.values()) < ABSENCE_MS) return []
      throw error
    })
    const nowMs = performance.now()
    members = members.map((member) => {
      if (!isRunning(member)) return member
      const { name } = member
      const now = answer.find((one) => one.name === name) ?? {
        ...member,
        problem: `${name} does not answer`,
      }
      if (now.problem !== undefined) return nowMs - heardMs.get(name)! < ABSENCE_MS ? member : now
      heardMs.set(name, nowMs)
      return now.compaction ? now : { ...now, problem: `${name} has restarted, and has lost the outcome` }
    })
    if (process.stderr.isTTY || nowMs - printed.atMs < PRINT_MS || ['', printed.text].includes(progress()))
      continue
    printed = { atMs: nowMs, text: progress() }
    process.stderr.write(`${printed.text}\n`)
  }
  return members
}

async function printOutcome(before: Members, after: Members, isComplete: boolean): Promise<void> {
  for (const [at, { name, bytes, problem }] of after.entries())
    if (problem === undefined)
      await printLine(`${name}: ${sizeText(before[at]!.bytes)} before, ${sizeText(bytes)} now`)
  if (isComplete)
    await printLine(
      'These databases hold no value that was deleted, replaced or expired before this command.',
    )
}
