/** The rounds of protocol/indexes/meetings.ts on real documents, with their messages in any order. The others are lost. */
import test from 'ava'
import { joinObjects } from '../../../src/kernel/index.js'
import type { Change } from '../../../src/protocol/documents/change.js'
import { visibleVersions } from '../../../src/protocol/documents/versions.js'
import { filedTerms, indexedBy, shownTerms } from '../../../src/protocol/indexes/extract.js'
import { hasMet, MERGE_ROUNDS } from '../../../src/protocol/indexes/meetings.js'
import { filedAs } from '../../../src/protocol/indexes/terms.js'
import { cases } from '../../support/full-run.js'
import { DocumentReplica, exchange, START_MS } from '../../support/model/document-replica.js'
import { Prng } from '../sim/prng.js'

const FIELDS = ['a', 'b', 'c', 'd']
const INDEXED = indexedBy('.a,.b,.c,.d')

function edit(prng: Prng, replica: DocumentReplica, field: string): void {
  const value = prng.whole(1, 99)
  const expiryMs = prng.pick([0, 0, 0, START_MS + 100, START_MS + 200])
  const changes: Change[] = [
    { set: { [field]: value } },
    { increment: { [field]: value } },
    { set: { [prng.pick(FIELDS)]: prng.pick([null, value]) } },
  ]
  const kind = prng.below(20)
  if (kind === 0) replica.delete()
  else if (kind === 1) replica.put(JSON.stringify({ a: value }), { isBlind: prng.chance(0.3), expiryMs })
  else if (kind === 2) replica.change({ replaceAll: { a: value, [field]: value } })
  else if (kind === 3) replica.touch(START_MS + 300)
  else replica.write([{ change: prng.pick(changes), expiryMs: expiryMs || undefined, mustExist: kind === 4 }])
}

/** Stores an object on a majority, one owner at each step. Returns its merge with what it has met. */
function* round(object: Uint8Array, quorum: readonly DocumentReplica[]): Generator<void, Uint8Array> {
  let merge = object
  for (const owner of quorum) {
    owner.merge(object)
    if (hasMet(owner.object, object)) merge = joinObjects(merge, owner.object)!
    yield
  }
  return merge
}

/** The first owner of each quorum is the coordinator. */
function* write(
  quorums: readonly DocumentReplica[][],
  apply: (self: DocumentReplica) => void,
): Generator<void> {
  const [self, ...others] = quorums[0]!
  apply(self!)
  let sent = self!.object
  yield
  let merge = yield* round(sent, others)
  for (const quorum of quorums.slice(1)) {
    if (merge === sent) return
    sent = merge
    merge = yield* round(sent, quorum)
  }
}

function ownersOfDocument(count: number, newest = false): DocumentReplica[] {
  const owners = Array.from({ length: count }, (_, at) => new DocumentReplica(`n${at}`, { newest }))
  owners[0]!.change({ set: { a: 0, b: 0, c: 0 } })
  exchange(...owners)
  return owners
}

/** True if some majority shows a tuple for which none of its owners has an entry. */
function misses(owners: readonly DocumentReplica[], newest = false): boolean {
  const rows = owners.map(({ object }) => ({ object, filed: filedTerms(object, [INDEXED])[0]! }))
  const subsets = rows.reduce<(typeof rows)[]>(
    (all, row) => all.concat(all.map((some) => [...some, row])),
    [[]],
  )
  return subsets
    .filter(({ length }) => length === (rows.length >> 1) + 1)
    .some((asked) => {
      const read = asked.map(({ object }) => object).reduce((one, other) => joinObjects(one, other)!)
      return [50, 150, 250]
        .flatMap((ms) => shownTerms(visibleVersions(read, START_MS + ms, newest), INDEXED))
        .some((term) => !asked.some(({ filed }) => filed.has(filedAs(term))))
    })
}

function missesWith(seed: number): boolean {
  const prng = new Prng(`meetings ${seed}`)
  const newest = prng.chance(0.2)
  const owners = ownersOfDocument(prng.pick([3, 5, 5]), newest)
  const writes = Array.from({ length: prng.whole(2, 6) }, (_, at) => {
    const self = owners[at % owners.length]!
    const quorum = () => [
      self,
      ...prng.shuffled(owners.filter((one) => one !== self)).slice(0, owners.length >> 1),
    ]
    return write(Array.from({ length: 1 + MERGE_ROUNDS }, quorum), () =>
      edit(prng, self, FIELDS[at % FIELDS.length]!),
    )
  })
  if (prng.chance(0.5)) for (const one of writes) one.next()
  while (writes.length > 0) {
    const at = prng.below(writes.length)
    if (writes[at]!.next().done) writes.splice(at, 1)
  }
  return misses(owners, newest)
}

test('after concurrent writes, every majority has an entry for what it shows', (t) => {
  t.deepEqual([...Array(cases(300)).keys()].filter(missesWith), [])
})

test('a row is filed under what it shows once the document after a delete has expired', (t) => {
  const owners = ownersOfDocument(2)
  owners[0]!.change({ set: { a: 1 } })
  owners[1]!.delete()
  owners[1]!.write([{ change: { set: { c: 2 } }, expiryMs: START_MS + 100 }])
  exchange(...owners)
  t.false(misses(owners))
})

test('three writes that each meet another need the last round', (t) => {
  const missesAfter = (rounds: number) => {
    const owners = ownersOfDocument(5)
    const writes = ['013 012 013', '124 124 124', '243 231 243'].map((quorums, at) =>
      write(
        quorums.split(' ', 1 + rounds).map((quorum) => [...quorum].map((owner) => owners[+owner]!)),
        (self) => self.change({ set: { [FIELDS[at]!]: 1 } }),
      ),
    )
    for (const at of '012012000122021112') writes[+at]!.next()
    for (const one of writes) Array.from(one)
    return misses(owners)
  }
  t.deepEqual([missesAfter(MERGE_ROUNDS - 1), missesAfter(MERGE_ROUNDS)], [true, false])
})
