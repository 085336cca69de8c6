/**
 * A failed exact update has no effect, whatever has built on it. Three replicas change and update one document, and hear of
 * each other at random. Those updates count that the highest ballot has built on. The same story without all the others must
 * leave the same document.
 */
import test from 'ava'
import { md5Hex } from '../../../src/common/encoding/md5.js'
import { isRemoval } from '../../../src/common/values/removals.js'
import { decodeObject } from '../../../src/kernel/index.js'
import type { Change, Json, JsonObject } from '../../../src/protocol/documents/change.js'
import {
  afterDeletes,
  creatorsOf,
  hasMissedDelete,
  joinCreators,
} from '../../../src/protocol/documents/deletes/deletes.js'
import type { Document } from '../../../src/protocol/documents/document.js'
import { knowsName, nameOf } from '../../../src/protocol/documents/names.js'
import { documentIn, joinAll } from '../../../src/protocol/documents/origins.js'
import { showDocument } from '../../../src/protocol/documents/show.js'
import { sized } from '../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../support/model/document-replica.js'
import { Prng } from '../sim/prng.js'

interface Plain {
  text?: string
  n?: number
  list?: Json[]
  box?: Plain
}

const FIRST = {
  text: 'first',
  n: 1,
  list: ['a', { z: 1, b: 2 }],
  box: { text: 'in', n: 2, list: ['c', 'd'] },
}
const ELEMENTS: readonly Json[] = ['a', { z: 1, b: 2 }, 'c', 'd', 'e']

type Edit = (object: Plain, id: string, element: Json) => Plain

const without = (list: readonly Json[], element: Json) =>
  list.filter((one) => JSON.stringify(one) !== JSON.stringify(element))

const EDITS: readonly Edit[] = [
  (object, text) => ({ ...object, text }),
  (object) => ({ ...object, n: (object.n ?? 0) + 100 }),
  (object, id) => ({ ...object, list: [...(object.list ?? []), id] }),
  (object, _, element) => ({ ...object, list: [...(object.list ?? []), element] }),
  (object, id) => ({ ...object, list: [id, ...(object.list ?? [])] }),
  (object, _, element) => ({ ...object, list: without(object.list ?? [], element) }),
  ({ text: _, ...rest }) => rest,
  ({ n: _, ...rest }) => rest,
  ({ list: _, ...rest }) => rest,
  ({ box: _, ...rest }) => rest,
]

function edited(read: Plain, prng: Prng, id: string): Plain {
  let made = read
  for (let left = prng.whole(1, 3); left > 0; left--) {
    const [edit, element] = [prng.pick(EDITS), prng.pick(ELEMENTS)]
    made = prng.chance(0.3) ? { ...made, box: edit(made.box ?? {}, id, element) } : edit(made, id, element)
  }
  return made
}

function changeOf(prng: Prng, id: string): Change {
  const element = prng.pick(ELEMENTS)
  if (prng.chance(0.02)) return { replaceAll: { text: id } }
  if (prng.chance(0.08))
    return prng.pick<Change>([{ set: { box: null } }, { replace: { box: { n: 7 } } }, {}])
  const [operator, fields] = prng.pick<[string, JsonObject]>([
    ['set', { text: id }],
    ['set', { [prng.pick(['text', 'n', 'list'])]: null }],
    ['set', prng.pick<JsonObject>([{ n: 1_000 }, { list: ELEMENTS }])],
    ['increment', { n: 1 }],
    ['increment', { n: 10 }],
    ['add', { list: [prng.pick([id, element])] }],
    ['remove', { list: [element] }],
  ])
  return { [operator]: prng.chance(0.3) ? { box: fields } : fields }
}

const operationOf = (ballot: number) => Buffer.from(`update ${ballot}`)

/** Only the updates with the ballots in `counted` are made, if that is given. The changes of the `skipped` steps are not. */
function play(seed: number, counted?: ReadonlySet<number>, skipped?: ReadonlySet<number>) {
  const prng = new Prng(`failed updates ${seed}`)
  // With few names, increments go into totals soon.
  const keptNames = prng.pick([4, 256])
  const replicas = ['a', 'b', 'c'].map((name) => new DocumentReplica(name, { keptNames }))
  const story: string[] = []
  const start = prng.pick(['set', 'set', 'put', 'missing'])
  if (start === 'set') replicas[0]!.change({ replaceAll: FIRST })
  if (start === 'put') replicas[0]!.put(JSON.stringify(FIRST))
  exchange(...replicas)
  /** What the updates have read is on a majority, so each later one reads it too. */
  const settled: Uint8Array[] = []
  /** For each ballot, the highest one that it has read. */
  const parents = [0]
  const highest = new Map(replicas.map((replica) => [replica, 0]))
  let settledBallot = 0
  /** The ballots whose names the document must remember if they count. */
  const names: number[] = []
  let hasDelete = false
  /** The steps whose removal has found the document deleted. It is lost, also if a failed update had removed the last field. */
  const unwritten = new Set<number>()
  for (let step = 0; step < 24; step++) {
    const [at, other] = prng.shuffled(replicas) as [DocumentReplica, DocumentReplica]
    const [draw, own, id] = [prng.below(100), prng.split(`${step}`), `v${step}`]
    const say = (what: unknown) => story.push(`${replicas.indexOf(at)}: ${JSON.stringify(what)}`)
    at.nowMs = START_MS + 1_000 * (step + 1)
    if (draw < 20) {
      at.merge(other.object)
      highest.set(at, Math.max(highest.get(at)!, highest.get(other)!))
      say(`hears of ${replicas.indexOf(other)}`)
    } else if (draw < 23) {
      at.restart()
      say('restarts')
    } else if (draw < 24 && start === 'set') {
      at.delete()
      hasDelete = true
      say('deletes')
    } else if (draw < 30) {
      for (let count = 0; count < 6; count++) at.change({ increment: { n: 1 } })
      say('increments six times')
    } else if (draw < 75 || parents.length > 5) {
      // A mere removal is not written if the document is missing, as it may be in one of the two stories.
      const change = { ...(start === 'missing' && { replace: { id } }), ...changeOf(own, id) }
      if (isRemoval(change) && at.json === undefined) unwritten.add(step)
      if (!skipped?.has(step)) at.change(change, own.chance(0.5) ? id : undefined)
      say(change)
    } else {
      for (const object of settled) at.merge(object)
      settled.push(at.object)
      settledBallot = Math.max(settledBallot, highest.get(at)!)
      const ballot = parents.push(settledBallot) - 1
      highest.set(at, ballot)
      if (counted?.has(ballot) === false) continue
      const from = (at.json ?? {}) as JsonObject
      const isRepeat = settledBallot > 0 && own.chance(0.2)
      const to = isRepeat ? from : (edited(from, own, id) as JsonObject)
      const [read] = at.shown
      const update = { from, to, seen: read?.seen, digest: md5Hex(read?.value ?? new Uint8Array(0)) }
      const isWhole = start !== 'put' && !isRepeat && own.chance(0.1)
      const change = isWhole ? { replaceAll: to, update: { ...update, from: {}, to: {} } } : { update }
      const [operation, readContext] = [
        operationOf(isRepeat ? settledBallot : ballot),
        read && at.read.context,
      ]
      const [refusal] = at.write([{ change, operation, readContext }], { ballot })
      if (!isRepeat && keptNames > 4) names.push(ballot)
      say({ ballot, parent: settledBallot, isRepeat, isWhole, from, to, refusal })
    }
  }
  const versions = replicas
    .filter(({ row }) => row.length > 0)
    .flatMap(({ object }) => decodeObject(object).siblings.flatMap((one) => documentIn(one) ?? []))
  exchange(...replicas)
  const lineage = new Set<number>()
  for (let ballot = parents.length - 1; ballot > 0; ballot = parents[ballot]!) lineage.add(ballot)
  const text = JSON.stringify(replicas[0]!.json ?? {})
  return { text, versions, counted: lineage, unwritten, names: hasDelete ? [] : names, start, story }
}

/** A removal in a missing object makes that object. So a change may leave an empty one where a failed update had none. */
function textOf(json: string): string {
  const { box = {}, ...rest } = JSON.parse(json)
  return JSON.stringify({ box, ...rest })
}

/**
 * A delete may win over a concurrent update of a document that was created anew: it does once that is joined with a version
 * from before, which the delete has seen. That depends on the order, also if no update fails. So there, the deletes go first.
 */
function withDeletesDecided(versions: readonly Document[]): readonly Document[] {
  const all = versions.map(creatorsOf)
  const creators = joinCreators(all.flat())
  const dependsOnOrder = versions.some(
    (version) =>
      version.writers.some(({ isConditional }) => isConditional) &&
      !hasMissedDelete(creatorsOf(version), creators) &&
      all.some((other) => hasMissedDelete(joinCreators([...creatorsOf(version), ...other]), creators)),
  )
  return dependsOnOrder ? afterDeletes(versions).map((version) => ({ ...version, creators })) : versions
}

function wrongIn(seed: number): string | undefined {
  const { text, versions, counted, unwritten, names, start, story } = play(seed)
  const [shown, wanted] = [textOf(text), textOf(play(seed, counted, unwritten).text)]
  const wrong = (what: string) => `${seed}, from ${start}: ${what}\n${story.join('\n')}`
  if (shown !== wanted) return wrong(`${shown} is not ${wanted}`)
  // Only a reader of the whole row knows which puts are removed.
  if (start === 'put') return undefined
  const prng = new Prng(`order ${seed}`)
  const parts = withDeletesDecided(versions)
  const joined = prng.shuffled([...parts, ...parts]).reduce((a, b) => joinAll(prng.shuffled([a, b])))
  const inPairs = textOf(showDocument(joined).toString())
  if (inPairs !== wanted) return wrong(`joined in pairs, ${inPairs} is not ${wanted}`)
  const misnamed = names.find(
    (ballot) => knowsName(joined, nameOf(operationOf(ballot))) !== counted.has(ballot),
  )
  return misnamed === undefined ? undefined : wrong(`the name of update ${misnamed} does not tell its fate`)
}

/** Each of these has failed once. */
const KEPT_SEEDS = [5221, 8909, 9604, 11639, 12319, 13571, 22748, 23368, 26542, 27549, 27778, 28912, 37185]

test('a document is as if its failed updates had never been, in any order of joins', (t) => {
  const seeds = Array.from({ length: sized(100, 10_000) }, (_, seed) => seed)
  t.deepEqual([...new Set([...KEPT_SEEDS, ...seeds])].flatMap((seed) => wrongIn(seed) ?? []).slice(0, 1), [])
})
