/** What can be measured, by the names of `--peers`. */

import { freePorts } from '../../../test/support/processes/free-ports.js'
import { freshDirectory, leaveOut } from '../../support/harness/run.js'
import { startEtcd } from './etcd.js'
import { startNats } from './nats.js'
import { startRotunda } from './rotunda.js'
import type { Peer, PeerPlan } from './system.js'

export const SYSTEMS: Readonly<Record<string, (plan: PeerPlan) => Promise<Peer>>> = {
  rotunda: (plan) => startRotunda('rotunda', 'websocket', plan),
  'rotunda-http': (plan) => startRotunda('rotunda-http', 'http', plan),
  'rotunda-clear': (plan) => startRotunda('rotunda-clear', 'websocket', plan, ['--peer-links', 'clear']),
  'rotunda-log': (plan) => startRotunda('rotunda-log', 'websocket', plan, ['--engine', 'log']),
  'rotunda-log-clear': (plan) =>
    startRotunda('rotunda-log-clear', 'websocket', plan, ['--engine', 'log', '--peer-links', 'clear']),
  nats: (plan) => startNats('nats', true, plan),
  'nats-unsynced': (plan) => startNats('nats-unsynced', false, plan),
  etcd: startEtcd,
}

/** Starts a system, by default on free ports. Undefined if it is not installed, which is said. */
export async function startSystem(name: string, wish: Partial<PeerPlan> = {}): Promise<Peer | undefined> {
  const ports = wish.ports ?? (await freePorts(2 * (wish.nodes ?? 3)))
  try {
    return await SYSTEMS[name]!({ ...wish, ports, directory: wish.directory ?? freshDirectory() })
  } catch (error) {
    return leaveOut(name, error)
  }
}
