/** What can be said of the canaries without playing a seed. Run it after moving code. */
import { readFileSync } from 'node:fs'
import test from 'ava'
import { transform } from 'esbuild'
import { CANARIES } from '../../generated/sim/canaries/index.js'
import { newOrEdited, oneForEachPromise } from '../../generated/sim/canary-choice.js'
import { patched } from '../../generated/sim/canary-hooks.js'
import { INVARIANTS } from '../../generated/sim/check/violation.js'
import { BUILDS } from '../../support/processes/builds.js'

const builds = Object.entries(BUILDS).map(([name, patches]) => ({ name: `build ${name}`, patches }))
const canaries = CANARIES.map(({ name, patches }) => ({ name: `canary ${name}`, patches }))

const compiled = (file: string) => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')

for (const { name, patches } of [...canaries, ...builds]) {
  test(`the patches of ${name} fit the code`, async (t) => {
    for (const { file, replace } of patches)
      for (const [, imported] of replace.matchAll(/from '(\.[^']+)'/g))
        t.notThrows(() => compiled(`${file}/../${imported}`))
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

test('every invariant has a canary that each change plays', (t) => {
  const broken = new Set(
    oneForEachPromise().flatMap((canary) => (canary.test === undefined ? canary.breaks : [])),
  )
  t.deepEqual(
    Object.keys(INVARIANTS).filter((invariant) => !broken.has(invariant as never)),
    [],
  )
})

test('names of canaries are unique', (t) => {
  t.is(new Set(CANARIES.map((canary) => canary.name)).size, CANARIES.length)
})

test('a canary counts as edited if it is new or has other patches, but not for its description', (t) => {
  const [added, repatched, reworded, moved, ...others] = CANARIES
  const patches = moved!.patches.map((patch) => ({ ...patch, file: `elsewhere/${patch.file}` }))
  const earlier = [
    { ...repatched!, patches: [] },
    { ...reworded!, description: 'other words' },
    { ...moved!, patches },
    ...others,
  ]
  t.deepEqual(newOrEdited(earlier), [added, repatched])
})
