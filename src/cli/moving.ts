/** Tells people, as long as they wait, how far partitions are on their way to other owners. */
import type { ClusterJson, MoveJson } from '../cluster-json.js'
import { Arrivals, type Arrived } from '../findings/arrivals.js'
import { moveLines } from '../findings/move.js'
import { bytesAwaited } from './arrivals.js'
import { type Answer, ask } from './ask.js'
import { movingBar } from './moving-bar.js'
import { json } from './refusal.js'
import { personReads, printLine } from './terminal.js'
import { isOf, Ways } from './ways.js'

const LOOK_MS = 500
/** Between two lines where no person looks on. */
const LINE_MS = 5_000

/** Waits until no partition moves, as the member sees it that has recorded the change, and tells how far it is. */
export async function untilMoved(
  url: URL,
  recordedBy: string | undefined,
  timeoutMs: number | undefined,
  isSilent: boolean,
): Promise<void> {
  const told = isSilent ? SILENT : personReads() ? await movingBar() : lines()
  const arrivals = new Arrivals()
  const ways = new Ways(url)
  for (;;) {
    const cluster = json<ClusterJson>(await look(url, recordedBy, timeoutMs), url, ['members', 'transfers'])
    const { transfers, move } = cluster
    if (transfers === 0 || move == null) return told.end()
    if (!isSilent) arrivals.look(performance.now(), await bytesAwaited(ways, cluster))
    await told.show(move, arrivals.arrived)
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
  }
}

/** Behind a balancer others may not have heard of the change yet. Where that member is gone, as one is that was told to leave, any will do: they have heard of it by then. */
export async function look(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
): Promise<Answer> {
  const question = { method: 'GET', path: '/v1/cluster', timeoutMs } as const
  if (member === undefined) return ask(url, question)
  const answer = await ask(url, { ...question, query: { member } })
  return answer.status === 200 && isOf(answer, member) ? answer : ask(url, question)
}

export interface Teller {
  show(move: MoveJson, arrived: Arrived | undefined): void | Promise<void>
  end(): void | Promise<void>
}

const SILENT: Teller = { show() {}, end() {} }

function lines(): Teller {
  let toldMs = Number.NEGATIVE_INFINITY
  return {
    async show(move, arrived) {
      if (performance.now() - toldMs < LINE_MS) return
      toldMs = performance.now()
      for (const line of moveLines(move, arrived)) await printLine(line)
    },
    end: () => printLine('All partitions are where they belong.'),
  }
}
