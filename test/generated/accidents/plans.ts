/** Which histories are played. A plan is written as `ROLE,ACCIDENT,RUN,ACCIDENT`, with `,RUN,ACCIDENT` for each further one. */
import { Prng } from '../sim/prng.js'
import { ACCIDENTS, GRAVE_ACCIDENTS } from './accidents.js'

/** Who has the accidents. Both founders began as a single node, and one is started without `--join`. */
export const ROLES = ['member', 'founder', 'founder-without-join', 'joiner', 'leaver'] as const

/** A start has fewer writes to the database and the side file, before it links with a member. */
const WRITES_OF_A_START = 8

/**
 * How the node runs between two accidents: not at all, cut off from all members for a moment or for longer than it waits
 * for them, linked with the member that lacks the last writes, linked with all, or up to a crash at one of its writes.
 */
const WHOLE_RUNS = ['down', 'alone', 'long-alone', 'lagging', 'all']
const CRASHES = Array.from({ length: WRITES_OF_A_START }, (_, at) => `crash-${at + 1}`)
export const RUNS: readonly string[] = [...WHOLE_RUNS, ...CRASHES]

export interface Plan {
  readonly role: (typeof ROLES)[number]
  readonly accidents: readonly string[]
  /** One fewer. */
  readonly runs: readonly string[]
}

export function planText({ role, accidents, runs }: Plan): string {
  return [role, ...accidents.flatMap((accident, at) => [accident, ...runs.slice(at, at + 1)])].join()
}

export function parsePlan(text: string): Plan {
  const [name, ...steps] = text.split(',')
  const role = ROLES.find((one) => one === name)
  const [accidents, runs] = [steps.filter((_, at) => at % 2 === 0), steps.filter((_, at) => at % 2 === 1)]
  const isKnown = accidents.every((one) => one in ACCIDENTS) && runs.every((one) => RUNS.includes(one))
  if (role !== undefined && isKnown && steps.length % 2 === 1) return { role, accidents, runs }
  const lists = `roles: ${ROLES.join(' ')}\naccidents: ${Object.keys(ACCIDENTS).join(' ')}\nruns: ${RUNS.join(' ')}`
  throw new Error(`${text} is not ROLE,ACCIDENT,RUN,ACCIDENT\n${lists}`)
}

function drawRun(prng: Prng): string {
  return prng.pick(prng.chance(0.25) ? CRASHES : WHOLE_RUNS)
}

/** Unless all pairs are played, each accident is followed by this many drawn ones. */
const PARTNERS = 3

/**
 * Ordered pairs of accidents, each in a drawn role. A pair of grave ones is also played by a node that nothing but its
 * own directory tells of other members. `isFull`: all pairs, and the grave ones in all roles.
 */
export function* pairs(draw: number, isFull: boolean): Generator<Plan> {
  const all = new Prng(`partners ${draw}`).shuffled(Object.keys(ACCIDENTS))
  for (const [at, first] of all.entries())
    for (const second of isFull ? all : [...all, ...all].slice(at + 1, at + 1 + PARTNERS)) {
      const accidents = [first, second]
      const prng = new Prng(`${draw} ${accidents}`)
      const isGrave = accidents.every((one) => GRAVE_ACCIDENTS.includes(one))
      if (isGrave) yield { role: 'founder-without-join', accidents, runs: ['alone'] }
      for (const role of prng.shuffled(ROLES).slice(0, isGrave && isFull ? ROLES.length : 1))
        yield { role, accidents, runs: [drawRun(prng)] }
    }
}

/** Random triples without end, mostly of grave accidents. */
export function* triples(draw: number): Generator<Plan> {
  const prng = new Prng(`triples ${draw}`)
  const accident = () => prng.pick(prng.chance(0.8) ? GRAVE_ACCIDENTS : Object.keys(ACCIDENTS))
  for (;;) {
    const accidents = [accident(), accident(), accident()]
    yield { role: prng.pick(ROLES), accidents, runs: [drawRun(prng), drawRun(prng)] }
  }
}
