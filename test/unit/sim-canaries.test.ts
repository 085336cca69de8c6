import { readFileSync } from 'node:fs'
import test from 'ava'
import { BUILDS } from '../cluster/builds.js'
import { CANARIES } from '../sim/canaries/index.js'
import { digestOf } from '../sim/canary-seeds.js'
import { INVARIANTS } from '../sim/check/violation.js'

const builds = Object.entries(BUILDS).map(([name, patches]) => ({ name: `build ${name}`, patches }))
const canaries = CANARIES.map(({ name, patches }) => ({ name: `canary ${name}`, patches }))

for (const { name, patches } of [...canaries, ...builds]) {
  test(`the patches of ${name} fit the code`, (t) => {
    const files = new Map<string, string>()
    for (const { file, find, replace } of patches) {
      const source = files.get(file) ?? readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
      const parts = source.split(find)
      t.is(parts.length, 2, `${file} holds ${parts.length - 1} times: ${find}`)
      files.set(file, parts.join(replace))
    }
  })
}

test('every invariant has a canary', (t) => {
  const broken = new Set(CANARIES.flatMap((canary) => canary.breaks))
  t.deepEqual(
    Object.keys(INVARIANTS).filter((invariant) => !broken.has(invariant as never)),
    [],
  )
})

test('names of canaries are unique', (t) => {
  t.is(new Set(CANARIES.map((canary) => canary.name)).size, CANARIES.length)
})

test('the digest of a canary changes with a patched file or a checker, and with no other file', (t) => {
  const canary = CANARIES[0]!
  const digestWithChanged = (changed: string) =>
    digestOf(canary, (path) => (path === changed ? 'new' : 'old'))
  const unchanged = digestWithChanged('README.md')
  t.is(digestWithChanged('src/main.ts'), unchanged)
  t.not(digestWithChanged(canary.patches[0]!.file.replace(/js$/, 'ts')), unchanged)
  t.not(digestWithChanged('test/sim/check/answer-check.ts'), unchanged)
})

test('every canary has a digest: the files that it patches have sources', (t) => {
  for (const canary of CANARIES) t.regex(digestOf(canary), /^[0-9a-f]{12}$/)
})
