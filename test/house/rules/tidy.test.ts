import test from 'ava'
import { printed, repositorySources } from '../repository.js'
import { typesUsedOnce } from './advice.js'
import { RULES } from './index.js'

/** Style is a failing test: the whole repository, by each rule of the house. What each rule catches is shown in rules.test.ts. */
const sources = repositorySources()

test('the walk over the repository finds it', (t) => {
  const paths = new Set(sources.map(({ path }) => path))
  for (const path of [
    'package.json',
    'native/load.cjs',
    'src/common/limits.ts',
    'crates/kernel/src/lib.rs',
    'test/house/rules/tidy.test.ts',
  ]) {
    t.true(paths.has(path), path)
  }
})

for (const [name, rule] of Object.entries(RULES)) {
  test(name, (t) => {
    t.deepEqual(printed(rule(sources)), [])
  })
}

/** A newcomer's first run should not drown in advice: `ADVICE=all` prints every line. */
const ADVICE_LINES = process.env.ADVICE === 'all' ? undefined : 5

test('advice: types that are used once are named by their lines', (t) => {
  const found = typesUsedOnce(sources)
  t.log(`${found.length} places`)
  for (const line of printed(found).slice(0, ADVICE_LINES)) t.log(line)
  const lineOf = (path: string, line: number) =>
    sources.find((source) => source.path === path)?.text.split('\n')[line - 1]
  t.deepEqual(
    found.filter(({ path, line }) => !/type|interface/.test(lineOf(path, line) ?? '')),
    [],
  )
})
