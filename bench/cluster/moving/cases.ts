/** The ways in which rows move. Each ends with a count of the rows in the databases that they moved to. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { FILLED_BUCKET } from '../../storage/full-node/fill.js'
import { ROTUNDA } from '../../support/harness/cluster.js'
import { HINTED_BUCKET, type Load, putHinted } from './clients.js'
import { NODES } from './data-set.js'
import { isSettled, isStable, ownership, sumOf, textOf, until } from './nodes.js'
import type { Measured, Trial } from './trial.js'

const [THIRD, FOURTH] = [2, 3]

export interface Moved extends Partial<Measured> {
  readonly rows: number
  readonly seconds: number
  /** For a join or leave: the part of `seconds` until the new owners had taken over. The rest is cleanup. */
  readonly handoverSeconds?: number
  /** The rows that the count did not find. */
  readonly missing?: number
}

const sum = (numbers: readonly number[]) => numbers.reduce((all, one) => all + one, 0)

/** The filled rows that these nodes own and lack. Stops the cluster. */
async function missingOn(trial: Trial, nodes: readonly number[]): Promise<number> {
  const owns = await ownership(trial.cluster)
  const found = await trial.count(nodes, FILLED_BUCKET)
  const lacks = (node: number, at: number) =>
    trial.set.byHash.map((rows, hash) =>
      owns(node, hash) ? Math.max(0, rows - found[at]!.byHash[hash]!) : 0,
    )
  return sum(nodes.flatMap(lacks))
}

async function rowsOfFourth({ cluster, set }: Trial): Promise<number> {
  const owns = await ownership(cluster)
  return sum(set.byHash.filter((_, hash) => owns(FOURTH, hash)))
}

/** Starts the stopped third node, and measures until it is settled. */
function measureReturn(trial: Trial, name: string, isWiped: boolean): Promise<Measured> {
  const { cluster } = trial
  if (isWiped) cluster.wipeNode(THIRD)
  const begin = () => cluster.launchNode(THIRD)
  return trial.measure({ name, receiver: THIRD, begin, isDone: () => isSettled(cluster, THIRD) })
}

export async function refill(trial: Trial, name: string, load?: Load): Promise<Moved> {
  await trial.startClients(load)
  await trial.cluster.killNode(THIRD)
  const measured = await measureReturn(trial, name, true)
  return { ...measured, rows: trial.set.keys, missing: await missingOn(trial, [THIRD]) }
}

/** No rows have to move, so `rows` is what the node holds. */
export async function restart(trial: Trial, name: string, load: Load): Promise<Moved> {
  await trial.startClients(load)
  await trial.cluster.stopNode(THIRD)
  const measured = await measureReturn(trial, name, false)
  return { ...measured, rows: trial.set.keys, missing: await missingOn(trial, [THIRD]) }
}

/** The third node is down while `rows` keys are written. It is settled once it has got all hints. */
export async function hints(trial: Trial, name: string, rows: number): Promise<Moved> {
  const { cluster, set, settings } = trial
  await cluster.stopNode(THIRD)
  await putHinted(cluster.urls.slice(0, THIRD), rows, set.valueBytes)
  const held = () => sumOf(cluster, [0, 1], 'hints_held')
  await until('storing the hints', settings.limitSeconds, async () => (await held()) >= rows)
  const measured = await measureReturn(trial, name, false)
  const [found] = await trial.count([THIRD], HINTED_BUCKET)
  return { ...measured, rows, missing: rows - sum(found!.byHash) }
}

/** A join has ended when the old owners have dropped as many rows as the new member owns. */
async function measureJoin(trial: Trial, name: string): Promise<Moved> {
  const { cluster } = trial
  let [rows, handoverMs, doneMs] = [Number.NaN, Number.NaN, Number.NaN]
  const isDone = async () => {
    if (Number.isNaN(rows)) {
      if (!((await isSettled(cluster, FOURTH)) && (await isStable(cluster, FOURTH + 1)))) return false
      handoverMs = performance.now()
      rows = await rowsOfFourth(trial)
    }
    const dropped = await sumOf(cluster, NODES, 'transfer_rows_dropped_total')
    doneMs = performance.now()
    return dropped >= rows
  }
  const measured = await trial.measure({ name, receiver: FOURTH, begin: () => cluster.addNode(), isDone })
  return { ...measured, rows, handoverSeconds: measured.seconds - (doneMs - handoverMs) / 1_000 }
}

export async function join(trial: Trial, name: string, load?: Load): Promise<Moved> {
  await trial.startClients(load)
  const moved = await measureJoin(trial, name)
  return { ...moved, missing: await missingOn(trial, [...NODES, FOURTH]) }
}

/** A fourth node joins first. Its leave has ended when it stops by itself. */
export async function leave(trial: Trial, name: string, load?: Load): Promise<Moved> {
  const { cluster } = trial
  const { rows } = await measureJoin(trial, `join-before-${name}`)
  await trial.untilCalm()
  await trial.startClients(load)
  const begin = async () => {
    const body = JSON.stringify({ member: `n${FOURTH + 1}` })
    const answer = await fetch(`${cluster.urls[0]}/v1/cluster/leave`, { method: 'POST', body })
    if (!answer.ok) throw new Error(`the leave was refused: ${await answer.text()}`)
  }
  // A process that is being profiled does not exit.
  const hasStopped = async () => (await textOf(cluster, FOURTH, '/health/live')) === undefined
  const isDone = async () => (await hasStopped()) && isStable(cluster, NODES.length)
  const measured = await trial.measure({ name, receiver: 0, begin, isDone })
  return { ...measured, startSeconds: Number.NaN, rows, missing: await missingOn(trial, NODES) }
}

export async function setPace({ cluster }: Trial, pace: string): Promise<void> {
  const command = [ROTUNDA, 'pace', pace, '--url', cluster.urls[0]!]
  await promisify(execFile)(process.execPath, command)
}
