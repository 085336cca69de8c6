/** What a chain does to its victim's disk. */
import { isOwner } from '../check/copies.js'
import type { SimHost } from '../host.js'
import { WATERMARK_MS } from '../nemesis.js'
import type { Prng } from '../prng.js'
import type { World } from '../world.js'
import type { Loss } from './plan.js'

/** Without them a node does not start, and names the remedy. test/generated/accidents/ plays that. */
const VITAL = /^s(identity|membership)/

export function loseData(
  loss: Exclude<Loss, 'revert' | 'die'>,
  host: SimHost,
  world: World,
  prng: Prng,
): void {
  const { disk, node } = host
  const { timeline } = world
  const tell = (line: string) => timeline.trace.act(timeline.nowMs, `  ${line}`)
  // Hints and each of the node's own records are as likely to be hit as rows.
  const kinds = prng.shuffled([...new Set(disk.keys().map(kindOf))].filter((kind) => !VITAL.test(kind)))
  const damage = (keys: readonly string[], count: number) => {
    for (const key of prng.shuffled(keys).slice(0, count)) {
      tell(`${JSON.stringify(key)} goes bad`)
      disk.damaged.set(key, prng.pick(['checksum', 'flip'] as const))
    }
  }
  const ring = host.state === 'up' ? node?.ring() : undefined
  const mayRun = loss === 'table' || loss === 'record' || loss === 'row'
  if (!mayRun || prng.chance(0.5)) host.crash(false)
  host.lostSomethingAtMs = timeline.nowMs
  if (loss === 'wipe') disk.wipe()
  else if (loss === 'database') disk.loseDatabase()
  else if (loss === 'side-file') disk.slots = [undefined, undefined]
  else if (loss === 'tail') tell(`${disk.loseTail(prng, timeline.nowMs - WATERMARK_MS)} batches vanish`)
  else if (loss === 'record') damage(ofKinds(disk.keys(), kinds.slice(0, 1)), 1)
  else if (loss === 'table') {
    const hit = kinds.filter(() => prng.chance(0.5))
    tell(`the table has ${hit}`)
    disk.damageTable(ofKinds(disk.keys(), hit).filter(() => prng.chance(0.8)))
  } else {
    const rows = ofKinds(disk.keys(), ['d'])
    damage(rows, prng.whole(1, 3))
    // No read or repair comes to a row that a move has left behind.
    if (ring !== undefined && ring.owners.length > 0)
      damage(
        rows.filter((key) => !isOwner(host, ring, key)),
        2,
      )
  }
  world.startLater(host, prng.pick([10, 300]))
}

/** The name of one of the node's own records, or else the first letter of the key. */
function kindOf(key: string): string {
  return key.startsWith('s') ? key : key[0]!
}

function ofKinds(keys: readonly string[], kinds: readonly string[]): string[] {
  return keys.filter((key) => kinds.includes(kindOf(key)))
}
