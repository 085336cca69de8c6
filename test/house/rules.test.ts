import test from 'ava'
import { printed, type Source } from './repository.js'
import { typesUsedOnce } from './rules/advice.js'
import { catchUnwind, pureKernel } from './rules/borders.js'
import { deadFiles } from './rules/dead-files.js'
import { anchorsOf, comments, documents, indexedPages, namedPages } from './rules/documents.js'
import { names } from './rules/file-names.js'
import { fileWrites } from './rules/file-writes.js'
import { nodeOrder, nodePicture } from './rules/node-order.js'
import { rawIncomplete } from './rules/read-gate.js'
import { assertions, leftovers, signals, switchedOff } from './rules/tests-that-test.js'
import { traces } from './rules/traces.js'

/** Each house rule gets a source that breaks it, to show that the rule can fail. */
function file(path: string, text: string): Source {
  return { path, text }
}

/** Builds the text of a violation from halves, so that the rules, which read this file too, do not find it here. */
function joined(...halves: string[]): string {
  return halves.join('')
}

test('advice: a type that is used once is found, whatever imports and comments say', (t) => {
  const sources = [
    file('src/a.ts', 'export type Twice = 1\nexport interface Once { a: Twice }'),
    file('src/b.ts', "import type { Once, Twice } from './a.js'\n// Once\nlet b: Once | Twice"),
  ]
  t.deepEqual(printed(typesUsedOnce(sources)), ['src/a.ts:2 Once is used once: does it need a name?'])
})

test('names: wrong case and empty words are found', (t) => {
  const bad = [
    'src/node/groupCommit.ts',
    'src/node/Guard.ts',
    'crates/kernel/src/exact-clock.rs',
    'src/server/utils.ts',
  ]
  const found = names([...bad, 'src/io/file-info.ts'].map((path) => file(path, '')))
  t.is(found.length, 5)
  const good = [
    'src/node/group-commit.ts',
    'src/node/request-handler.ts',
    'src/node/hint-manager.ts',
    'test/unit/row.test.ts',
    'crates/kernel/src/exact_clock.rs',
    'src/assembly/data-directory.ts',
  ]
  t.deepEqual(names(good.map((path) => file(path, ''))), [])
})

test('assertions: a test that asserts nothing is found, one that leans on a suite is not', (t) => {
  const suite = file('test/real/engines/engine.ts', 'export function suite(t) { t.is(1, 1) }')
  const leans = file('test/real/engines/memory.test.ts', `import { suite } from './engine.js'`)
  const empty = file('test/unit/empty.test.ts', `import test from 'ava'\ntest('x', () => {}) // t.is(1, 1)`)
  t.deepEqual(printed(assertions([suite, leans, empty])), ['test/unit/empty.test.ts:1 asserts nothing'])
})

for (const word of ['only', 'skip', 'todo', 'failing']) {
  test(`switched off: test.${word} and test.serial.${word} are found`, (t) => {
    const text = joined('test.', word, `('x', f)\ntest.serial.`, word, `('y', f)`)
    t.deepEqual(
      switchedOff([file('test/unit/x.test.ts', text)]).map(({ line }) => line),
      [1, 2],
    )
  })
}

test('switched off: a choice by platform is fine', (t) => {
  const text = `const onPosix = process.platform === 'win32' ? test.skip : test`
  t.deepEqual(switchedOff([file('test/unit/x.test.ts', text)]), [])
})

test('signals: a test that would pause a process on Windows is found', (t) => {
  const body = joined("('x', () => {\n\n  node.signal('SIG", "STOP')\n})\n")
  const text = `test('y', () => {\n})\nonPosix${body}test.serial${body}`
  t.like(signals([file('test/real/cluster/x.test.ts', text)]), [{ line: 7 }, undefined])
})

test('leftovers: notes to oneself are found', (t) => {
  t.is(leftovers([file('src/node/turn.ts', joined('// TO', 'DO: later'))]).length, 1)
  t.is(leftovers([file('crates/kernel/src/lib.rs', joined('to', 'do!()'))]).length, 1)
})

test('dead files: what no entry reaches is found, also when a test or another dead file imports it', (t) => {
  const sources = [
    file('src/main.ts', `import './alive.js'`),
    file('src/alive.ts', `export const load = () => import('./lazy.js')`),
    file('src/lazy.ts', ''),
    file('src/dead.ts', `import './deader.js'`),
    file('src/deader.ts', ''),
    file('test/unit/dead.test.ts', `import '../../src/dead.js'`),
  ]
  t.deepEqual(
    deadFiles(sources).map(({ path }) => path),
    ['src/dead.ts', 'src/deader.ts'],
  )
})

test('order of src/node: upward imports are found, types included, and so are circles and loose files', (t) => {
  const sources = [
    file('src/node/2-top/node.ts', `import './watch/topic.js'\nimport '../1-base/guard.js'`),
    file('src/node/2-top/watch/topic.ts', `import './feeds.js'\nimport '../list/page.js'`),
    file('src/node/2-top/list/other.ts', `import '../watch/feeds.js'`),
    file('src/node/1-base/guard.ts', `\nimport type { T } from '../2-top/watch/topic.js'`),
    file('src/node/thing.ts', ''),
  ]
  t.deepEqual(
    printed(nodeOrder(sources)).map((line) => line.split(': ')[0]),
    [
      'src/node/1-base/guard.ts:2 imports src/node/2-top/watch/topic.ts, which is above 1-base/',
      'src/node/thing.ts:1 is in no layer',
      'src/node/2-top/watch/topic.ts:2 imports src/node/2-top/list/page.ts, which depends on watch/',
      'src/node/2-top/list/other.ts:1 imports src/node/2-top/watch/feeds.ts, which depends on list/',
    ],
  )
})

test('picture of src/node: a folder that it lacks is found', (t) => {
  const page = file(joined('docs/internals', '/architecture.md'), '```\n2-top/        watch/\n1-base/\n```')
  const sources = [page, file('src/node/2-top/watch/topic.ts', ''), file('src/node/1-base/guard.ts', '')]
  t.deepEqual(nodePicture(sources), [])
  t.is(nodePicture([...sources, file('src/node/2-top/list/page.ts', '')]).length, 1)
})

test('documents: dead links, wrong anchors and files that are not there are found', (t) => {
  const page = file(
    joined('docs', '/a.md'),
    [
      '# One heading, `here`',
      '[ok](b.md) [ok](../README.md#two) [ok](#one-heading-here) [ok](https://example.com/x)',
      '[dead](c.md)',
      '[no such heading](b.md#three)',
      'see `src/gone.ts` and `src/there.ts`',
      'see `src/gone/` and `test/unit`',
      '```md',
      '[an example](nowhere.md)',
      '```',
    ].join('\n'),
  )
  const others = [
    file(joined('docs', '/b.md'), '# B'),
    file('README.md', '# Two'),
    file('src/there.ts', ''),
    file('test/unit/a.ts', ''),
  ]
  t.deepEqual(
    documents([page, ...others]).map(({ line }) => line),
    [3, 4, 5, 6],
  )
})

test('comments: a file that is gone is found in a comment, but not in code', (t) => {
  const text = [
    '// See b/there.ts and ../there.ts.',
    joined('/', '** See c/there.ts and gone.md. */'),
    `read('gone.ts')`,
  ]
  t.deepEqual(printed(comments([file('src/b/there.ts', text.join('\n'))])), [
    'src/b/there.ts:2 no such file: c/there.ts',
    'src/b/there.ts:2 no such file: gone.md',
  ])
})

test('named pages: a missing page or heading is found in any file', (t) => {
  const page = joined('docs', '/operate/tls.md')
  const text = [`See ${page}#files.`, `See ${page}#gone`, `# ${page}`, joined('docs', '/tls.md')].join('\n')
  t.deepEqual(
    namedPages([file('examples/alerts.yml', text), file(page, '# TLS\n## Files')]).map(({ line }) => line),
    [2, 4],
  )
})

test('indexed pages: a page that no index links is found', (t) => {
  const page = (name: string, text = '') => file(joined('docs/', name), text)
  const sources = [
    page('README.md', '[a](start/a.md#top) [recipes](recipes/README.md)'),
    page('recipes/README.md', '[b](b.md)'),
    ...['start/a.md', 'recipes/b.md', 'recipes/c.md', 'internals/d.md'].map((name) => page(name)),
  ]
  t.deepEqual(printed(indexedPages(sources)), [joined('docs', '/recipes/c.md:1 no index links this page')])
})

test('documents: headings that repeat get numbered anchors', (t) => {
  t.deepEqual([...anchorsOf('# A b\n## A b\n# C: d_e')], ['a-b', 'a-b-1', 'c-d_e'])
})

test('traces: folders of one machine and hosts of registries are found', (t) => {
  const bad = [
    joined('see /ro', 'ot/x'),
    joined('in /wo', 'rk/main'),
    joined('/ho', 'me/me/rotunda'),
    joined('https://regis', 'try.npmjs.org/ws'),
    joined('"resol', 'ved": "https://example.com/ws.tgz"'),
  ]
  for (const text of bad) t.is(traces([file(joined('docs', '/a.md'), text)]).length, 1, text)
  t.deepEqual(
    traces([
      file(joined('docs', '/a.md'), 'data in /var/lib/rotunda, `src/work/x`, https://example.com/work/a'),
    ]),
    [],
  )
})

test('borders: an export without catch_unwind is found', (t) => {
  const text =
    '#[napi]\npub fn a() {}\n#[napi(js_name = "b")]\npub fn b() {}\n#[napi(catch_unwind, js_name = "c")]\npub fn c() {}'
  t.deepEqual(
    catchUnwind([file('crates/kernel-napi/src/lib.rs', text)]).map(({ line }) => line),
    [1, 3],
  )
})

test('borders: what would make the kernel impure or a panic fatal is found', (t) => {
  const bad = [
    file('Cargo.toml', '[profile.release]\npanic = "abort"'),
    file('crates/kernel/Cargo.toml', '[dependencies]\nnapi = "3"'),
    file('crates/kernel/src/lib.rs', 'fn f() { unsafe { g() } }'),
    file('crates/kernel/src/key.rs', 'use std::time::Instant;'),
  ]
  for (const source of bad) t.is(pureKernel([source]).length, 1, source.text)
})

test('file writes: a plain write is found, and a read is not', (t) => {
  const text = "import 'node:fs'\nwriteFileSync(a, b)\nopen(a, 'r')\nopen(a, 'wx')"
  const found = fileWrites([file('src/cli/a.ts', text), file('src/io/engines/a.ts', text)])
  t.deepEqual(
    found.map(({ line }) => line),
    [2, 4],
  )
})

test('read gate: a responder that reads the raw flag is found, and the rebuilder is not', (t) => {
  const text = 'const counts = !membership.own.incomplete\nconst { incomplete } = this.#deps.membership.own\n'
  const sources = ['src/node/6-features/listing/key-lister.ts', 'src/node/4-upkeep/repair/rebuilder.ts'].map(
    (path) => file(path, text),
  )
  t.like(rawIncomplete(sources), [{ path: sources[0]!.path, line: 1 }, { line: 2 }, undefined])
})
