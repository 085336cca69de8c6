/**
 * Orders the test files by how likely a change breaks them.
 *
 * Imports alone cannot tell: most tests reach most of src/, and tests of real nodes import none of it. So each test gets
 * points for three kinds of evidence. Each kind counts the more, the fewer tests share it.
 */
import path from 'node:path'
import { importsOf } from '../../../house/imports.js'
import type { Source } from '../../../house/repository.js'

export interface ChangedFile {
  readonly path: string
  readonly removed: string
  readonly added: string
}

export interface RankedTest {
  readonly path: string
  /** Infinite for a test file that has changed itself. */
  readonly points: number
}

type Points = Map<string, number>

/** A phrase has this many words. Fewer match by chance, and more miss regular expressions. */
const PHRASE_WORDS = 3

/** The tests with any points, the likeliest first. */
export function rankTests(sources: readonly Source[], changes: readonly ChangedFile[]): RankedTest[] {
  const tests = sources.filter((source) => /^test\/.*\.test\.ts$/.test(source.path))
  const changed = new Set(changes.map((change) => change.path))
  const others = changes.filter((change) => !change.path.endsWith('.test.ts'))
  const evidence = [byImports(sources, others), byRemovedPhrases(tests, others), byWords(tests, others)]
  const pointsOf = (test: string) => evidence.reduce((sum, points) => sum + (points.get(test) ?? 0), 0)
  return tests
    .map((test) => ({ path: test.path, points: changed.has(test.path) ? Infinity : pointsOf(test.path) }))
    .filter(({ points }) => points > 0)
    .sort((a, b) => b.points - a.points || a.path.localeCompare(b.path))
}

function add(points: Points, test: string, amount: number): void {
  points.set(test, (points.get(test) ?? 0) + amount)
}

/** Tests that import a changed file, directly or through others. The nearest count most. */
function byImports(sources: readonly Source[], changes: readonly ChangedFile[]): Points {
  const importers = indexOf(
    sources.filter((source) => source.path.endsWith('.ts')),
    importsOf,
  )
  const points: Points = new Map()
  for (const change of changes) {
    const seen = new Set([change.path])
    let reached = 0
    for (let files = [change.path]; files.length > 0;) {
      files = [...new Set(files.flatMap((file) => importers.get(file) ?? []))].filter(
        (file) => !seen.has(file),
      )
      for (const file of files) seen.add(file)
      const tests = files.filter((file) => file.endsWith('.test.ts'))
      reached += tests.length
      for (const test of tests) points.set(test, Math.max(points.get(test) ?? 0, 1 / Math.sqrt(reached)))
    }
  }
  return points
}

/** Tests that quote words which the change takes away, as from a message. */
function byRemovedPhrases(tests: readonly Source[], changes: readonly ChangedFile[]): Points {
  const kept = new Set(changes.flatMap(({ added }) => phrasesOf(added)))
  const gone = new Set(changes.flatMap(({ removed }) => phrasesOf(removed)).filter((one) => !kept.has(one)))
  const quoting = indexOf(tests, ({ text }) => phrasesOf(text).filter((phrase) => gone.has(phrase)))
  const points: Points = new Map()
  for (const files of quoting.values()) for (const test of files) add(points, test, 0.5 / files.length)
  return new Map([...points].map(([test, sum]) => [test, Math.min(1, sum)]))
}

/** Tests on the same topic: the cosine of TF-IDF vectors, relative to the best test's. Paths count as a title. */
function byWords(tests: readonly Source[], changes: readonly ChangedFile[]): Points {
  const titleOf = (file: string) => `${path.posix.dirname(file)} ${path.posix.basename(file)} `.repeat(10)
  const counts = new Map(tests.map((test) => [test.path, countsOf(titleOf(test.path) + test.text)]))
  const using = indexOf(tests, (test) => [...counts.get(test.path)!.keys()])
  const weight = (word: string, count: number) =>
    (1 + Math.log(count)) * Math.log(tests.length / (using.get(word)?.length ?? tests.length))
  const wanted = countsOf(changes.map((one) => `${titleOf(one.path)}${one.removed}\n${one.added}`).join('\n'))
  const points: Points = new Map()
  for (const [test, words] of counts) {
    let squares = 0
    let product = 0
    for (const [word, count] of words) {
      squares += weight(word, count) ** 2
      if (wanted.has(word)) product += weight(word, count) * weight(word, wanted.get(word)!)
    }
    // The fourth root, not the square root: a long file has more tests that can break.
    if (product > 0) points.set(test, product / squares ** 0.25)
  }
  const best = Math.max(...points.values())
  return new Map([...points].map(([test, similarity]) => [test, similarity / best]))
}

/** The paths of the sources that have each key. */
function indexOf(sources: readonly Source[], keysOf: (source: Source) => string[]): Map<string, string[]> {
  const index = new Map<string, string[]>()
  for (const source of sources)
    for (const key of new Set(keysOf(source)))
      if (index.has(key)) index.get(key)!.push(source.path)
      else index.set(key, [source.path])
  return index
}

/** Splits names in camel case too, and drops a plural's s. */
function countsOf(text: string): Map<string, number> {
  const counts = new Map<string, number>()
  for (const word of text.match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+/g) ?? [])
    add(counts, word.toLowerCase().replace(/s$/, ''), 1)
  return counts
}

/** Runs of words with only spaces between them, which code seldom has outside of strings. Comment lines have none. */
function phrasesOf(text: string): string[] {
  const runs = text.replace(/^\s*(\/\/|\/?\*).*/gm, '').match(/\w+(?:[,:;]? \w+)+/g) ?? []
  return runs.flatMap((run) => {
    const words = run.split(' ')
    return words.slice(PHRASE_WORDS - 1).map((_, at) => words.slice(at, at + PHRASE_WORDS).join(' '))
  })
}
