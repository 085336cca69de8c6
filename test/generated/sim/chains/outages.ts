/** The faults of a chain that lose no data. Each returns what ends it. */
import type { SimHost } from '../host.js'
import { FLOOR_BYTES } from '../node-maker.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import type { Outage } from './plan.js'

const RESTART_MS = 10

export function beginOutage(outage: Outage, host: SimHost, world: World, prng: Prng): () => void {
  const { disk } = host
  const others = (hosts: readonly SimHost[]) => hosts.filter((other) => other !== host)
  switch (outage) {
    case 'kill':
    case 'power':
      host.crash(outage === 'power')
      return keepOff(host, world)
    case 'stop':
      // The outage may be over before the node has stopped.
      if (!host.isStopped) host.stop(() => world.startLater(host, RESTART_MS))
      return keepOff(host, world)
    case 'address':
      host.crash(false)
      host.move()
      return keepOff(host, world)
    case 'pause':
      host.pause()
      return () => {
        if (host.isStopped) host.resume()
      }
    case 'cut':
      return cut(host, others(world.allHosts), world, prng)
    case 'link':
      return cut(host, [prng.pick(others(world.hosts))], world, prng)
    case 'full':
      return change(disk, 'full', true, false)
    case 'tight':
      return change(disk, 'sizeBytes', FLOOR_BYTES + Math.round(0.95 * disk.usedBytes), Infinity)
    case 'slow':
      return change(disk, prng.pick(['slowMs', 'slowSyncMs', 'lateReadMs'] as const), 200, 0)
    case 'io-error':
      return change(disk, 'ioErrors', prng.whole(1, 2), 0)
  }
}

function keepOff(host: SimHost, world: World): () => void {
  world.keptOff.add(host)
  return () => {
    world.keptOff.delete(host)
    world.startLater(host, RESTART_MS)
  }
}

/** With a reset both ends know of it at once. Without one they find out by their timeouts. */
function cut(host: SimHost, others: readonly SimHost[], { fabric }: World, prng: Prng): () => void {
  const own = host.identity.peerAddress
  const addresses = others.map(({ identity }) => identity.peerAddress)
  const set = (isCut: boolean) => {
    for (const other of addresses) {
      fabric.setCut(own, other, isCut)
      fabric.setCut(other, own, isCut)
    }
  }
  set(true)
  if (prng.chance(0.6)) for (const other of addresses) fabric.reset(own, other, 'connection reset')
  return () => set(false)
}

function change<Thing, Field extends keyof Thing>(
  thing: Thing,
  field: Field,
  faulty: Thing[Field],
  sound: Thing[Field],
): () => void {
  thing[field] = faulty
  return () => {
    thing[field] = sound
  }
}
