/** The life cycle of a node, in every phase with every standing. */
import { readFileSync } from 'node:fs'
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import {
  decideResume,
  LifeCycle,
  type LifeEvent,
  type LifeFacts,
  type Phase,
  TRANSITIONS,
} from '../../../src/protocol/life-cycle.js'

function every<Name extends string>(names: readonly Name[]): Record<Name, boolean>[] {
  return Array.from(
    { length: 2 ** names.length },
    (_, bits) => Object.fromEntries(names.map((name, at) => [name, (bits & (1 << at)) !== 0])) as never,
  )
}

const STANDINGS: LifeFacts[] = every([
  'objects',
  'isOut',
  'isConfirmed',
  'hasLearnedMembers',
  'hasAskedSeeds',
  'hasTriedMembers',
  'lacksTokens',
  'hasUnsupportedMember',
]).map(({ objects, ...facts }) => ({ ...facts, objection: objects ? 'n2 objects' : undefined }))

/** The shortest events that lead to each phase. */
const WAYS = new Map<Phase, LifeEvent[]>([['opening', []]])
for (const [phase, way] of WAYS)
  for (const [event, next] of Object.entries(TRANSITIONS[phase]))
    if (!WAYS.has(next)) WAYS.set(next, [...way, event as LifeEvent])

function lifeIn(phase: Phase): LifeCycle {
  const life = new LifeCycle()
  for (const event of WAYS.get(phase)!) life.on(event, 0, 'it was a mistake')
  return life
}

test('every phase can be reached, and can be stopped', (t) => {
  t.deepEqual([...WAYS.keys()].sort(), Object.keys(TRANSITIONS).sort())
  for (const phase of WAYS.keys()) {
    const life = lifeIn(phase)
    t.is(life.phase, phase)
    life.on('stop', 0)
    t.true(life.isOver, phase)
  }
})

test('a node serves only in the phase serving, without an objection and while it is a member', (t) => {
  for (const phase of WAYS.keys())
    for (const standing of STANDINGS) {
      const refusal = lifeIn(phase).refusal(standing)
      const mayServe = phase === 'serving' && standing.objection === undefined && !standing.isOut
      t.is(refusal === undefined, mayServe, `${phase} ${JSON.stringify(standing)}`)
      t.not(refusal, '')
    }
})

test('a wait ends in time, or names the objection or the remedy', (t) => {
  for (const phase of ['asking', 'lost', 'greeting'] as const)
    for (const standing of STANDINGS.filter(({ isOut }) => !isOut)) {
      const life = lifeIn(phase)
      const hearMs =
        standing.hasUnsupportedMember && !standing.isConfirmed
          ? limits.hearUnsupportedMs
          : limits.hearMembersMs
      for (const nowMs of [limits.askSeedsMs, limits.askSeedsMs + hearMs]) life.advance(standing, nowMs)
      const isLost = phase === 'lost' && !(standing.isConfirmed && standing.hasLearnedMembers)
      const said =
        standing.objection ??
        (isLost ? 'start it with --join' : standing.lacksTokens ? 'with --require-auth' : 'serves')
      t.true((life.refusal(standing) ?? 'serves').includes(said), `${phase} ${JSON.stringify(standing)}`)
    }
})

test('a sole member asks until its time is up, unless every seed has answered', (t) => {
  for (const standing of STANDINGS.filter(({ hasLearnedMembers }) => !hasLearnedMembers)) {
    const life = lifeIn('asking')
    life.advance(standing, limits.askSeedsMs - 1)
    t.is(life.lacksMembership, !standing.hasAskedSeeds || standing.objection !== undefined)
  }
})

test('a directory that has lost rows is refilled unless it was always alone', (t) => {
  for (const resumed of every([
    'knowsOthers',
    'wasShared',
    'hadForgotten',
    'hasLostRows',
    'isToldOfOthers',
  ])) {
    const { event, isRefilled } = decideResume(resumed)
    const hadOthers = resumed.knowsOthers || resumed.wasShared || resumed.hadForgotten
    if (resumed.hasLostRows) t.is(isRefilled, hadOthers)
    t.is(event === 'lose', isRefilled && !resumed.knowsOthers)
  }
})

test('the drawing in the internals has every transition but those that stop the node', (t) => {
  const page = readFileSync(new URL('../../../../docs/internals/architecture.md', import.meta.url), 'utf8')
  const drawn = Array.from(page.matchAll(/^ {4}(\w+) --> (\w+)/gm), ([, from, to]) => `${from} ${to}`)
  const real = Object.entries(TRANSITIONS).flatMap(([from, events]) =>
    Object.values(events).flatMap((to) => (to === 'stopping' || to === 'ended' ? [] : `${from} ${to}`)),
  )
  t.deepEqual(drawn.sort(), real.sort())
})
