/**
 * How many bytes of moving partitions have arrived at their new owners. Only a new owner knows what it has, so all members are asked; how many there are in all is what the node
 * reckons that is asked for everything else.
 */
import type { ClusterJson } from '../cluster-json.js'
import { bytesToArrive, type MovedBytes } from '../findings/arrivals.js'
import { json } from './refusal.js'
import type { KnownMember, Ways } from './ways.js'

/** Of larger clusters not all are asked: every look is a request to each of them. */
const ASKED = 64
/** A member that takes longer is left out of this look. */
const PATIENCE_MS = 1_000

/** Bytes that have still to arrive, about; undefined: nobody can tell. */
export async function bytesAwaited(ways: Ways, { members, move }: ClusterJson): Promise<number | undefined> {
  if (move?.bytesArrived === undefined) return undefined
  const others = members.filter(({ liveness }) => liveness === 'up').slice(0, ASKED)
  return bytesToArrive(move, await Promise.all(others.map((member) => moveAt(ways, member))))
}

async function moveAt(ways: Ways, member: KnownMember): Promise<MovedBytes> {
  const late = new Promise<undefined>((resolve) => setTimeout(resolve, PATIENCE_MS, undefined).unref())
  return Promise.race([late, askMove(ways, member).catch(() => undefined)])
}

/** Of this member, whoever else its address may lead to. */
async function askMove(ways: Ways, member: KnownMember): Promise<MovedBytes> {
  const way = await ways.first(member)
  const answer = await ways.ask(way, member, { method: 'GET', path: '/v1/cluster', withinMs: PATIENCE_MS })
  if (answer === undefined) return undefined
  const { self, move } = json<ClusterJson>(answer, way.url, ['self', 'members'])
  return self === member.id ? move : undefined
}
