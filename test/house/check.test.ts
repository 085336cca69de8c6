/** `npm run check`: what it takes for a change, which tests it picks, and what it does when the time is up. */
import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { changesSince } from '../support/runner/check/changes.js'
import { type Job, runLanes } from '../support/runner/check/lanes.js'
import { type ChangedFile, rankTests } from '../support/runner/check/ranking.js'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'

function ranked(files: Record<string, string>, change: Partial<ChangedFile>): string[] {
  const sources = Object.entries(files).map(([path, text]) => ({ path, text }))
  return rankTests(sources, [{ path: 'src/x.ts', removed: '', added: '', ...change }]).map(({ path }) => path)
}

test('a test that imports a changed file goes before one that reaches it through another', (t) => {
  const files = {
    'src/y.ts': "import './x.js'",
    'test/a.test.ts': "import '../src/y.js' // x",
    'test/b.test.ts': "import '../src/x.js' // y",
    'test/c.test.ts': "import '../src/z.js' // x",
  }
  t.deepEqual(ranked(files, {}), ['test/b.test.ts', 'test/a.test.ts'])
})

test('a test that quotes a removed message is picked, though it imports nothing', (t) => {
  const files = { 'test/a.test.ts': '/again is filled/', 'test/b.test.ts': '/is filled again/' }
  const removed = "say('the disk is filled again')"
  t.deepEqual(ranked(files, { removed, added: "say('the disk is refilled')" }), ['test/b.test.ts'])
  t.deepEqual(ranked(files, { removed, added: `  ${removed}` }), [])
})

test('a test of real nodes is picked by the words of the change', (t) => {
  const files = {
    'test/real/cluster/a.test.ts': 'a lock is held',
    'test/real/cluster/b.test.ts': 'a hint is held',
  }
  t.deepEqual(ranked(files, { added: 'const heldHints = []' }), ['test/real/cluster/b.test.ts'])
})

test('a changed test is picked, and a deleted one is not', (t) => {
  const files = { 'test/a.test.ts': '', 'test/b.test.ts': '' }
  t.deepEqual(ranked(files, { path: 'test/b.test.ts' }), ['test/b.test.ts'])
  t.deepEqual(ranked(files, { path: 'test/c.test.ts' }), [])
})

test('changes include staged, unstaged, deleted and untracked files', (t) => {
  const root = scratchFolder(t)
  // A git hook that runs this test sets variables which name the real repository.
  for (const name of Object.keys(process.env)) if (name.startsWith('GIT_')) delete process.env[name]
  const git = (...args: string[]) => execFileSync('git', args, { cwd: root, stdio: 'pipe' }).toString().trim()
  const write = (name: string, text: string) => writeFileSync(join(root, name), text)
  git('init')
  for (const name of ['deleted', 'same', 'staged', 'un staged']) write(name, 'old\n')
  git('add', '.')
  const tree = git('write-tree')
  write('staged', 'old\n++new\n')
  git('add', '.')
  write('un staged', 'new\n')
  write('untracked', 'new')
  rmSync(join(root, 'deleted'))
  t.deepEqual(changesSince(root, tree), [
    { path: 'deleted', removed: 'old', added: '' },
    { path: 'staged', removed: '', added: '++new' },
    { path: 'un staged', removed: 'old', added: 'new' },
    { path: 'untracked', removed: '', added: 'new' },
  ])
  t.throws(() => changesSince(root, 'nowhere'), { message: /nowhere/ })
})

test('a failure stops no other job, and only required jobs begin when the time is up', async (t) => {
  const begun: string[] = []
  const queue = ['fails', 'passes', 'late', 'required'].map(
    (name): Job => ({
      name,
      isRequired: name === 'required',
      run: async () => begun.push(name) > 1,
    }),
  )
  const results = await runLanes([[queue], [[], queue]], () => begun.length >= 2)
  t.deepEqual(results, { passed: ['passes', 'required'], failed: ['fails'], notRun: ['late'] })
  t.deepEqual(begun, ['fails', 'passes', 'required'])
})

test('a wrong command line ends with exit code 2 and the usage', (t) => {
  for (const args of [['--minutes', 'few'], ['--since', 'no-such-commit'], ['--since=-p'], ['--quick']]) {
    const { status, stderr } = spawnSync(process.execPath, [
      join(ROOT, 'dist/test/support/runner/check/main.js'),
      ...args,
    ])
    t.is(status, 2, args.join(' '))
    t.regex(stderr.toString(), /Usage: npm run check/)
  }
})
