/** The states that are played: with sick members, with none, and with all members slow. */
import { DISASTERS, type Fault } from '../sim/faults.js'
import { Prng } from '../sim/prng.js'
import { HABITS } from './habits.js'
import { SICKNESSES } from './sicknesses.js'

export interface State {
  readonly seed: number
  /** A letter for each member. The clients are in zone a. */
  readonly zones: string
  /** For each sick member. If all members have faults, all count as healthy. */
  readonly faults: readonly (readonly string[])[]
  /** All calls are for keys with two sick owners, which are otherwise rare. */
  readonly isAtSickOwners?: true
  /** What delays calls although no member is sick. A state has these or faults. */
  readonly habits?: readonly string[]
}

export function drawState(seed: number): State {
  const prng = new Prng(`state ${seed}`)
  const zones = prng.pick(['aaa', 'aaa', 'aaa', 'abc', 'aaaaa', 'aaaaa', 'aabbc'])
  // The guarantees allow one disk to lose data.
  const disaster = prng.pick(DISASTERS)
  const names = Object.keys(SICKNESSES).filter((name) => !DISASTERS.includes(name as Fault))
  const draw = (among: string[]) => prng.shuffled(among).slice(0, prng.pick([1, 1, 2, 2, 3]))
  const first = draw([...names, disaster])
  if (zones.length === 3 || prng.chance(0.4)) return { seed, zones, faults: [first] }
  return { seed, zones, faults: [first, prng.chance(0.5) && !first.includes(disaster) ? first : draw(names)] }
}

/** Two of five members are slow enough to use up a call's time, yet too quick to count as down. */
export function drawSickOwners(seed: number): State {
  const prng = new Prng(`sick owners ${seed}`)
  const slow = Object.keys(SICKNESSES).filter((name) => /delay|disk-|late|loss-|pauses|starved/.test(name))
  const draw = () => prng.shuffled(slow).slice(0, prng.whole(1, 2))
  return { seed, zones: 'aaaaa', faults: [draw(), draw()], isAtSickOwners: true }
}

export function drawHealthy(seed: number): State {
  const prng = new Prng(`healthy ${seed}`)
  const zones = prng.pick(['aaa', 'aaaaa', 'abc', 'abc', 'aab', 'aabbc', 'aaabb'])
  // Only one habit can set the speed of the line.
  const habits = Object.keys(HABITS).filter((name) => name !== 'full-line')
  return { seed, zones, faults: [], habits: prng.shuffled(habits).slice(0, prng.whole(1, 3)) }
}

export function drawAllSlow(seed: number): State {
  const prng = new Prng(`all slow ${seed}`)
  const zones = prng.pick(['aaa', 'aaa', 'abc', 'aaaaa'])
  const fault = prng.pick(['disk-100', 'disk-900', 'peer-delay-100', 'peer-delay-400', 'starved'])
  return { seed, zones, faults: [...zones].map(() => [fault]) }
}

/** Such as `aaaaa:hung-disk,pause+loss-5`, or with habits `abc:downloads+local`. */
export function stateNamed(name: string): State {
  const [zones, members] = name.split(':') as [string, string?]
  const faults = members?.split(',').map((member) => member.split('+')) ?? []
  const names = faults.flat()
  if (names.every((one) => one in HABITS)) return { seed: 1, zones, faults: [], habits: names }
  if (faults.length < zones.length && zones.length - faults.length < 2)
    throw new Error('Two members must stay healthy; join the faults of one member with +')
  const unknown = names.find((fault) => !(fault in SICKNESSES))
  if (unknown === undefined) return { seed: 1, zones, faults }
  const [sicknesses, habits] = [SICKNESSES, HABITS].map((table) => Object.keys(table).join(', '))
  throw new Error(`${unknown} is not among ${sicknesses}. A state without these may have ${habits}`)
}
