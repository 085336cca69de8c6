/** Words the dashboard's headline: the cluster's health, and its effect on clients. */

import type { ClusterJson, RingJson } from '../cluster-json.js'
import { hostName } from '../core-names.js'
import { count } from '../diagnostics/amounts.js'
import type { Finding } from '../diagnostics/finding.js'

export type Severity = 'well' | 'soon' | 'now'

export interface Verdict {
  readonly mood: Severity
  readonly sentence: string
  /** The remedy, if the headline is about a single finding. */
  readonly remedy: string | undefined
  /** The effect on clients. */
  readonly meaning: string
  /** The findings that the headline does not cover. */
  readonly others: readonly Finding[]
}

export function verdictOf(cluster: ClusterJson, ring: RingJson, findings: readonly Finding[]): Verdict {
  const meaning = meaningOf(cluster, ring)
  for (const mood of ['now', 'soon'] as const) {
    const [first, ...more] = findings.filter(({ urgency }) => urgency === mood)
    if (first === undefined) continue
    if (more.length > 0) {
      const sentence = `${inWords(more.length + 1)} things need you ${mood}.`
      return { mood, sentence, remedy: undefined, meaning, others: findings }
    }
    const others = findings.filter((finding) => finding !== first)
    const [sentence, details] = halves(first.problem)
    const remedy = `${details}${first.remedy}.`
    return { mood, sentence: `${sentence}.`, remedy, meaning, others }
  }
  return { mood: 'well', sentence: 'All is well.', remedy: undefined, meaning, others: findings }
}

/** A longer headline is split at its colon, and continues in small type. */
const LARGE_LETTERS = 60

function halves(problem: string): readonly [string, string] {
  const colon = problem.indexOf(': ')
  if (problem.length <= LARGE_LETTERS || colon === -1) return [problem, '']
  const details = problem.slice(colon + 2)
  return [problem.slice(0, colon), `${details[0]!.toUpperCase()}${details.slice(1)}. `]
}

const WORDS = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine']

function inWords(number: number): string {
  return WORDS[number] ?? `${number}`
}

/** The effect on clients, judged by which members this node can reach. */
function meaningOf({ n, r, members }: ClusterJson, { members: owners, partitions }: RingJson): string {
  if (n === 0) return 'It serves nobody until then.'
  const isUp = new Map(members.map(({ id, liveness }) => [id, liveness === 'self' || liveness === 'up']))
  const there = owners.map(({ id }) => isUp.get(id) === true)
  const hosts = (some: typeof owners) => new Set(some.map(({ name }) => hostName(name))).size
  const reached = hosts(owners.filter((_, index) => there[index]))
  if (reached < r)
    return `Reads and writes are refused: ${reached} of ${count(hosts(owners), 'member')} can be reached, and ${r} are needed.`
  const copies = partitions.map((indices) => indices.filter((index) => there[index]).length)
  const least = Math.min(...copies)
  if (least >= n)
    return n === 1 ? 'There is one copy of each key.' : `Each key has its ${n} copies within reach.`
  if (least >= r) return `Clients go on: each key has at least ${least} of its ${n} copies within reach.`
  const few = copies.filter((number) => number < r).length
  return `Clients go on, thanks to fallbacks (sloppy quorum); for keys in ${few} of ${count(copies.length, 'partition')} a read may miss a write until their owners are back.`
}
