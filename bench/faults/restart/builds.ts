/** The builds under comparison, and a cluster of each with its clients. */
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { startRotunda } from '../../requests/peers/rotunda.js'
import { Subject } from '../../requests/peers/subject.js'
import type { Cluster } from '../../support/harness/cluster.js'
import { figure, ratio } from '../../support/harness/report.js'
import { freshDirectory } from '../../support/harness/run.js'

export interface Build {
  readonly name: string
  /** Undefined for this build. */
  readonly folder: string | undefined
}

export interface Load {
  readonly rounds: number
  /** Requests a second. */
  readonly rate: number
  /** Seconds of full load. */
  readonly warmup: number
}

const NODES = 3
const KEYS = 2_000
const IN_FLIGHT = 128
const VALUE_BYTES = 1_024

/** Three nodes with some keys. The clients know all nodes, and repeat a call that fails. */
export async function startFilled({ name, folder }: Build): Promise<{ cluster: Cluster; subject: Subject }> {
  const plan = { build: folder, directory: freshDirectory(), ports: await freePorts(2 * NODES) }
  const peer = await startRotunda(name, 'websocket', plan)
  const load = { inFlight: IN_FLIGHT, keys: KEYS, valueBytes: VALUE_BYTES, toAll: true, insists: true }
  const subject = await Subject.start(peer, load)
  await subject.fill(KEYS)
  return { cluster: peer.cluster, subject }
}

/** The cells of one figure: its value, and for another build how this build compares with it. */
export function compared(series: readonly (readonly number[])[], place: number): string[] {
  return [figure(series[place]!), place === 0 ? '' : ratio(series[0]!, series[place]!)]
}

export const COMPARED = 'this build ×'
