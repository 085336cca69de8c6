/** Damages or loses files of a data directory: a table while the process runs, other files while it is down. */
import type { SimHost } from './host.js'
import type { Prng } from './prng.js'
import type { World } from './world.js'

export function loseFiles(world: World, host: SimHost, prng: Prng): void {
  const what = prng.pick(['table', 'database', 'side file', 'slot', 'manifest'] as const)
  if (host.state === 'off') return
  if (what === 'table') return spoilTable(world, host, prng, prng.chance(0.5))
  host.crash(false)
  tell(world, `${host.name} is killed, and its ${what} lost`)
  // Nothing that is durable goes with the side file.
  if (what === 'side file') host.disk.slots = [undefined, undefined]
  else if (what === 'slot') host.disk.damageSlot(prng)
  else host.lostSomethingAtMs = world.timeline.nowMs
  if (what === 'database') host.disk.loseDatabase()
  else if (what === 'manifest') spoilManifest(world, host, prng)
  world.startLater(host, prng.pick([300, 3_000]))
}

/** `onlyRows`: the node's own records are in other blocks, so it can start again. */
export function spoilTable(world: World, host: SimHost, prng: Prng, onlyRows: boolean): void {
  host.disk.damageTable(
    host.disk.keys().filter((key) => prng.chance(0.5) && (!onlyRows || key.startsWith('d'))),
  )
  host.lostSomethingAtMs = world.timeline.nowMs
  tell(world, `a table of ${host.name} goes bad`)
}

/** It does not start any more, until its operator sees that. */
function spoilManifest(world: World, host: SimHost, prng: Prng): void {
  host.disk.unopenable = true
  world.timeline.after(prng.between(2_000, 8_000), 'nemesis relents', () => {
    if (!host.disk.unopenable) return
    host.crash(false)
    world.setAside(host)
  })
}

function tell(world: World, line: string): void {
  world.timeline.trace.act(world.timeline.nowMs, line)
}
