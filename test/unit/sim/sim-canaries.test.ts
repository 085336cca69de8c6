/** What can be said of the canaries without playing a seed. Run it after moving code. */
import { readFileSync } from 'node:fs'
import test from 'ava'
import { transform } from 'esbuild'
import { BUILDS } from '../../cluster/builds.js'
import { CANARIES, canaryNamed } from '../../sim/canaries/index.js'
import { patched } from '../../sim/canary-hooks.js'
import { digestOf, hasTurn } from '../../sim/canary-seeds.js'
import { INVARIANTS } from '../../sim/check/violation.js'

const builds = Object.entries(BUILDS).map(([name, patches]) => ({ name: `build ${name}`, patches }))
const canaries = CANARIES.map(({ name, patches }) => ({ name: `canary ${name}`, patches }))

const compiled = (file: string) => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')

for (const { name, patches } of [...canaries, ...builds]) {
  test(`the patches of ${name} fit the code`, async (t) => {
    for (const file of new Set(patches.map((patch) => patch.file))) {
      const own = patches.filter((patch) => patch.file === file)
      await t.notThrowsAsync(transform(patched(compiled(file), own)), `the patched ${file} parses`)
    }
    t.pass()
  })
}

test('the tests that canaries name exist', (t) => {
  for (const { name, test: named } of CANARIES) {
    if (named === undefined) continue
    const source = compiled(`test/${named.file}.test.js`).replaceAll('\\', '')
    t.true(
      source.includes(named.title),
      `canary ${name} names a title that ${named.file} lacks: ${named.title}`,
    )
  }
})

test('every invariant has a canary', (t) => {
  const broken = new Set(CANARIES.flatMap((canary) => (canary.test === undefined ? canary.breaks : [])))
  t.deepEqual(
    Object.keys(INVARIANTS).filter((invariant) => !broken.has(invariant as never)),
    [],
  )
})

test('names of canaries are unique', (t) => {
  t.is(new Set(CANARIES.map((canary) => canary.name)).size, CANARIES.length)
})

test('the digest of a canary changes with a patched file or with what must catch it, and with no other file', (t) => {
  const files = [
    'src/node/storage/commit-queue.ts',
    'test/sim/check/answer-check.ts',
    'src/node/replica/replica.ts',
    'test/unit/node/replica/replica-faults.test.ts',
    'test/sim/canaries/watch.ts',
    'test/sim/swarm.ts',
    'test/sim/check/document-check.ts',
    'src/main.ts',
  ]
  const covered = (name: string) => {
    const digestWith = (changed = '') => digestOf(canaryNamed(name), (path) => String(path === changed))
    return files.filter((file) => digestWith(file) !== digestWith())
  }
  t.deepEqual(covered('acks-before-sync'), files.slice(0, 2))
  t.deepEqual(covered('actors-begin-again'), files.slice(2, 4))
})

test('every canary has its turn once a week', (t) => {
  const week = Array.from({ length: 7 }, (_, day) => Date.UTC(2027, 0, day))
  for (const canary of CANARIES) t.is(week.filter((nowMs) => hasTurn(canary, nowMs)).length, 1, canary.name)
})
