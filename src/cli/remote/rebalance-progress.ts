/** Tells people, as long as they wait, how far partitions are on their way to other owners. */
import type { ClusterJson, MoveJson } from '../../cluster-json.js'
import { bytesText } from '../../diagnostics/amounts.js'
import {
  barText,
  bytesToArrive,
  type MovedBytes,
  moveLines,
  shareMoved,
  TransferMeter,
  type TransferProgress,
} from '../../diagnostics/rebalance.js'
import { isInteractive, printLine } from '../terminal.js'
import { ask, type HttpResponse, json } from './http.js'
import { isFromMember, type KnownMember, MemberRoutes } from './member-routes.js'

const POLL_MS = 500
/** Between two lines where no person looks on. */
const LINE_MS = 5_000

/** Waits until no partition moves, as the member sees it that has recorded the change, and tells how far it is. */
export async function untilMoved(
  url: URL,
  recordedBy: string | undefined,
  timeoutMs: number | undefined,
  isSilent: boolean,
): Promise<void> {
  const reporter = isSilent ? SILENT : isInteractive() ? await progressBar() : lines()
  const arrivals = new TransferMeter()
  const routes = new MemberRoutes(url)
  for (;;) {
    const cluster = json<ClusterJson>(await look(url, recordedBy, timeoutMs), url, ['members', 'transfers'])
    const { transfers, move } = cluster
    if (transfers === 0 || move == null) return reporter.end()
    if (!isSilent) arrivals.look(performance.now(), await bytesAwaited(routes, cluster))
    await reporter.show(move, arrivals.arrived)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/** Behind a balancer others may not have heard of the change yet. Where that member is gone, as one is that was told to leave, any will do: they have heard of it by then. */
export async function look(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
): Promise<HttpResponse> {
  const httpRequest = { method: 'GET', path: '/v1/cluster', timeoutMs } as const
  if (member === undefined) return ask(url, httpRequest)
  const answer = await ask(url, { ...httpRequest, query: { member } })
  return answer.status === 200 && isFromMember(answer, member) ? answer : ask(url, httpRequest)
}

interface ProgressReporter {
  show(move: MoveJson, arrived: TransferProgress | undefined): void | Promise<void>
  end(): void | Promise<void>
}

const SILENT: ProgressReporter = { show() {}, end() {} }

function lines(): ProgressReporter {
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

/** The bar that a person sees who waits for partitions to move. */

/** The bar's own scale: bytes are too many for one, and partitions often all arrive at the same time. */
const FULL = 1_000
/** With the longest usual text it fits into 80 columns. */
const CELLS = 16
const EXIT_INTERRUPTED = 130

async function progressBar(): Promise<ProgressReporter> {
  const { SingleBar } = await import('cli-progress')
  const stream = process.stdout
  const shown = new SingleBar({ format: '{bar} {text}', barsize: CELLS, hideCursor: true, stream })
  // It hides the cursor and has long lines cut: a terminal must not be left so.
  const interrupted = () => {
    shown.stop()
    process.exit(EXIT_INTERRUPTED)
  }
  let [total, bytes] = [0, 0]
  return {
    show(move, arrived) {
      const text = barText(move, arrived)
      const value = Math.floor(FULL * shareMoved(move, arrived))
      if (total === 0) {
        process.once('SIGINT', interrupted)
        shown.start(FULL, value, { text })
      } else shown.update(value, { text })
      total = move.partitions
      bytes = arrived?.of ?? 0
    },
    end() {
      if (total === 0) return
      process.off('SIGINT', interrupted)
      const size = bytes > 0 ? `, ${bytesText(bytes)}` : ''
      shown.update(FULL, { text: `${total} of ${total} partitions${size}, done` })
      shown.stop()
    },
  }
}

/**
 * How many bytes of moving partitions have arrived at their new owners. Only a new owner knows what it has, so all members are asked; how many there are in all is what the node
 * reckons that is asked for everything else.
 */

/** Of larger clusters not all are asked: every look is a request to each of them. */
const MAX_MEMBERS_ASKED = 64
/** A member that takes longer is left out of this look. */
const TIMEOUT_MS = 1_000

/** Bytes that have still to arrive, about; undefined: nobody can tell. */
export async function bytesAwaited(
  routes: MemberRoutes,
  { members, move }: ClusterJson,
): Promise<number | undefined> {
  if (move?.bytesArrived === undefined) return undefined
  const others = members.filter(({ liveness }) => liveness === 'up').slice(0, MAX_MEMBERS_ASKED)
  return bytesToArrive(move, await Promise.all(others.map((member) => moveAt(routes, member))))
}

async function moveAt(routes: MemberRoutes, member: KnownMember): Promise<MovedBytes> {
  const late = new Promise<undefined>((resolve) => setTimeout(resolve, TIMEOUT_MS, undefined).unref())
  return Promise.race([late, askMove(routes, member).catch(() => undefined)])
}

/** Of this member, whoever else its address may lead to. */
async function askMove(routes: MemberRoutes, member: KnownMember): Promise<MovedBytes> {
  const route = await routes.first(member)
  const answer = await routes.ask(route, member, { method: 'GET', path: '/v1/cluster', withinMs: TIMEOUT_MS })
  if (answer === undefined) return undefined
  const { self, move } = json<ClusterJson>(answer, route.url, ['self', 'members'])
  return self === member.id ? move : undefined
}
