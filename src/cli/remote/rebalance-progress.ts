/** Waits for a rebalance and shows its progress: a bar on a terminal, otherwise lines. */

import type { Member } from '../../backup/members.js'
import type { ClusterJson, MoveJson } from '../../common/status/cluster-json.js'
import { Fault, ignoreFault } from '../../config/errors.js'
import { bytesText } from '../../diagnostics/amounts.js'
import {
  barText,
  bytesToArrive,
  diskLines,
  type MovedBytes,
  moveLines,
  shareMoved,
  TransferMeter,
  type TransferProgress,
} from '../../diagnostics/jobs/rebalance.js'
import { isInteractive, oneLine, printLine } from '../terminal.js'
import { ask, codeOf, json } from './http.js'
import { isFromMember, MemberRoutes, surveyCluster } from './member-routes.js'
import { supportedCluster } from './supported-cluster.js'

const POLL_MS = 500
/** A node that is starting is given a minute. */
const START_POLLS = 120
/** The interval of progress lines without a terminal. */
const LINE_MS = 5_000

/** Waits until the member that recorded the change sees no moving partition, or with `orStalled` a stall. */
export async function untilMoved(
  url: URL,
  recordedBy: string | undefined,
  timeoutMs: number | undefined,
  isSilent: boolean,
  orStalled = false,
): Promise<void> {
  const reporter = isSilent ? SILENT : isInteractive() ? await progressBar() : lines()
  const arrivals = new TransferMeter()
  const routes = new MemberRoutes(url)
  let disks: readonly string[] = []
  let surveyAtMs = performance.now() + LINE_MS / 2
  for (;;) {
    const cluster = await look(url, recordedBy, timeoutMs)
    const { transfers, move } = cluster
    if (transfers === 0 || move == null) return reporter.end()
    if (orStalled && move.stalled != null) return reporter.stop?.()
    if (!isSilent) arrivals.look(performance.now(), await bytesAwaited(routes, cluster))
    if (!isSilent && performance.now() >= surveyAtMs) {
      disks = await blockingDiskLines(url)
      surveyAtMs = performance.now() + LINE_MS / 2
    }
    await reporter.show(move, arrivals.arrived, disks)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

/** Names the disks that hold up a rebalance. Empty if the node cannot be asked just now. */
export async function blockingDiskLines(url: URL): Promise<readonly string[]> {
  const survey = await surveyCluster(url, TIMEOUT_MS).catch(ignoreFault)
  return typeof survey === 'object' ? diskLines(survey).map(oneLine) : []
}

/**
 * Asks the given member, since others behind a balancer may not know of the change yet. If it is gone, as after a
 * leave, any node will do: they all know by then.
 */
export async function look(
  url: URL,
  member: string | undefined,
  timeoutMs: number | undefined,
  polls = START_POLLS,
): Promise<ClusterJson> {
  const httpRequest = { method: 'GET', path: '/v1/cluster', timeoutMs } as const
  const named = member === undefined ? undefined : await ask(url, { ...httpRequest, query: { member } })
  const answer = named?.status === 200 && isFromMember(named, member!) ? named : await ask(url, httpRequest)
  const cluster = codeOf(answer) === 'NOT_READY' ? undefined : supportedCluster(answer, url)
  // A node without a cluster shows no members and no move, as if all were done.
  if (cluster !== undefined && cluster.waitsFor == null) return cluster
  if (polls === 0)
    throw new Fault(
      `the node at ${url.origin} does not know its cluster: ${cluster?.waitsFor ?? 'it is not ready'}`,
    )
  await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  return look(url, member, timeoutMs, polls - 1)
}

interface ProgressReporter {
  show(move: MoveJson, arrived: TransferProgress | undefined, disks: readonly string[]): void | Promise<void>
  /** Ends the display of a move that goes on. */
  stop?(): void
  end(): void | Promise<void>
}

const SILENT: ProgressReporter = { show() {}, end() {} }

function lines(): ProgressReporter {
  let toldMs = Number.NEGATIVE_INFINITY
  return {
    async show(move, arrived, disks) {
      if (performance.now() - toldMs < LINE_MS) return
      toldMs = performance.now()
      for (const line of [...moveLines(move, arrived), ...disks]) await printLine(line)
    },
    end: () => printLine('All partitions are where they belong.'),
  }
}

/** The bar's own scale. Bytes are too many, and partitions often all arrive at once. */
const FULL = 1_000
/** With the longest usual text it fits into 80 columns. */
const CELLS = 16
const EXIT_INTERRUPTED = 130

async function progressBar(): Promise<ProgressReporter> {
  const { SingleBar } = await import('cli-progress')
  const stream = process.stdout
  const shown = new SingleBar({ format: '{bar} {text}', barsize: CELLS, hideCursor: true, stream })
  // The bar hides the cursor and turns off line wrapping, so restore the terminal on Ctrl-C.
  const interrupted = () => {
    shown.stop()
    process.exit(EXIT_INTERRUPTED)
  }
  let [total, bytes] = [0, 0]
  return {
    show(move, arrived, disks) {
      const text = disks[0] ?? barText(move, arrived)
      const value = Math.floor(FULL * shareMoved(move, arrived))
      if (total === 0) {
        process.once('SIGINT', interrupted)
        shown.start(FULL, value, { text })
      } else shown.update(value, { text })
      total = move.partitions
      bytes = arrived?.of ?? 0
    },
    stop() {
      process.off('SIGINT', interrupted)
      shown.stop()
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

/** Bounds the requests of each poll in a large cluster. */
const MAX_MEMBERS_ASKED = 64
/** A slower member is left out of this poll. */
const TIMEOUT_MS = 1_000

/**
 * Estimates the bytes still to arrive, if possible. The total comes from the --url node. Only a new owner knows what
 * it has received, so all members are asked.
 */
export async function bytesAwaited(
  routes: MemberRoutes,
  { members, move }: ClusterJson,
): Promise<number | undefined> {
  if (move === null) return undefined
  const others = members.filter(({ liveness }) => liveness === 'up').slice(0, MAX_MEMBERS_ASKED)
  return bytesToArrive(move, await Promise.all(others.map((member) => moveAt(routes, member))))
}

async function moveAt(routes: MemberRoutes, member: Member): Promise<MovedBytes> {
  const late = new Promise<undefined>((resolve) => setTimeout(resolve, TIMEOUT_MS, undefined).unref())
  return Promise.race([late, askMove(routes, member).catch(() => undefined)])
}

/** Ignores a response from another member at that address. */
async function askMove(routes: MemberRoutes, member: Member): Promise<MovedBytes> {
  const [url] = await routes.to(member)
  const answer = await routes.ask(url, member.id, {
    method: 'GET',
    path: '/v1/cluster',
    withinMs: TIMEOUT_MS,
  })
  if (answer === undefined) return undefined
  const { self, move } = json<ClusterJson>(answer, url, ['self', 'members'])
  return self === member.id ? move : undefined
}
