/** The rules of the house in biome.json and rules/layers.ts get sources that break them, to show that they can fail. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import test from 'ava'
import { ROOT } from './repository.js'
import { layers } from './rules/layers.js'

const HOUSE_RULE = /plugin|Restricted|noConsole|Eval|noImportCycles|useMaxParams|noExcessiveLines/

/** Lints these files in a copy of the configuration. Returns `level rule` of the house's findings for each file. */
function lint(files: readonly (readonly [path: string, code: string])[]): string[][] {
  const scratch = mkdtempSync(path.join(os.tmpdir(), 'rotunda-lint-'))
  const config = JSON.parse(readFileSync(path.join(ROOT, 'biome.json'), 'utf8')) as object
  writeFileSync(path.join(scratch, 'biome.json'), JSON.stringify({ ...config, vcs: { enabled: false } }))
  cpSync(path.join(ROOT, 'test/house/plugins'), path.join(scratch, 'test/house/plugins'), { recursive: true })
  for (const [file, code] of files) {
    mkdirSync(path.dirname(path.join(scratch, file)), { recursive: true })
    writeFileSync(path.join(scratch, file), code)
  }
  const script = createRequire(import.meta.url).resolve('@biomejs/biome/bin/biome')
  const args = [script, 'lint', '--reporter=github', '--max-diagnostics=none', '.']
  const { stdout } = spawnSync(process.execPath, args, { cwd: scratch, encoding: 'utf8' })
  rmSync(scratch, { recursive: true })
  const found = [...stdout.replaceAll('\\', '/').matchAll(/^::(\w+) title=([^,]+),file=([^,]+)/gm)]
  return files.map(([file]) =>
    found
      .filter(([, , rule, where]) => where!.endsWith(file) && HOUSE_RULE.test(rule!))
      .map(([, level, rule]) => `${level} ${rule}`),
  )
}

/** The cases that are refused. Each gets a file of its own, except those whose rule goes by the file's name. */
function refused(cases: readonly (readonly [path: string, code: string])[]) {
  const isNamed = (file: string) => /^src\/(main|common\/limits|common\/errors)\.ts$/.test(file)
  const found = lint(
    cases.map(([file, code], at) => [isNamed(file) ? file : file.replace('.ts', `${at}.ts`), code]),
  )
  return cases.filter(
    ([file, text], at) =>
      layers([{ path: file, text }]).length > 0 || found[at]!.some((finding) => finding.startsWith('error')),
  )
}

const REFUSED_IMPORTS: readonly (readonly [path: string, imported: string])[] = [
  ['src/protocol/read.ts', '../node/turn.js'],
  ['src/protocol/read.ts', '../ports/clock.js'],
  ['src/protocol/read.ts', 'node:crypto'],
  ['src/protocol/read.ts', 'pino'],
  ['src/protocol/read.ts', '#native'],
  ['src/wire/frame.ts', 'node:buffer'],
  ['src/wire/frame.ts', '../protocol/effects.js'],
  ['src/node/turn.ts', '../io/clock.js'],
  ['src/node/turn.ts', '../server/state.js'],
  ['src/node/turn.ts', 'node:fs'],
  ['src/node/turn.ts', '../../native/load.cjs'],
  ['src/io/clock.ts', '../node/turn.js'],
  ['src/server/state.ts', '../io/log.js'],
  ['src/server/state.ts', '../config/settings.js'],
  ['src/ports/clock.ts', 'node:perf_hooks'],
  ['src/kernel/row.ts', '../wire/bytes.js'],
  ['src/client/connect.ts', 'node:http'],
  ['src/client/connect.ts', '../kernel/index.js'],
  ['src/common/limits.ts', 'node:os'],
  ['src/common/errors.ts', '../config/errors.js'],
  ['src/embedded/start-node.ts', '../cli/resolve.js'],
  ['src/config/parsers.ts', '../cli/terminal.js'],
  ['src/cli/commands/put.ts', '../../main.js'],
  ['src/backup/files/manifest.ts', '../../cli/terminal.js'],
  ['src/node/6-features/backups/restorer.ts', '../../../backup/members.js'],
  ['src/server/state.ts', '../../test/unit/x.js'],
  ['src/wire/frame.ts', '../ports/clock.js'],
  ['src/node/turn.ts', 'node:fs/promises'],
  ['src/node/turn.ts', '@scope/package'],
  ['src/common/fifo.ts', '../node/turn.js'],
  ['test/unit/law.ts', '../../bench/support/load/xorshift.js'],
]

const REFUSED_CODE: readonly (readonly [path: string, code: string])[] = [
  ['test/unit/law.ts', 'fc.assert(law)'],
  ['test/unit/law.ts', 't.notThrows(() => fc.assert(law, runs))'],
  ['src/protocol/read.ts', 'const at = Date.now()'],
  ['src/node/turn.ts', 'const at = new Date()'],
  ['src/server/state.ts', 'const at = Date.now()'],
  ['src/node/turn.ts', 'performance.now()'],
  ['src/node/turn.ts', 'const n = Math.random()'],
  ['src/server/state.ts', `crypto.randomBytes(8)`],
  ['src/node/turn.ts', 'setTimeout(run, 5)'],
  ['src/protocol/read.ts', 'setImmediate(run)'],
  ['src/node/turn.ts', 'queueMicrotask(run)'],
  ['src/protocol/read.ts', 'async function f() {}'],
  ['src/wire/frame.ts', 'await x'],
  ['src/wire/frame.ts', 'new Promise(() => {})'],
  ['src/node/turn.ts', 'process.env.X'],
  ['src/server/state.ts', 'process.exit(1)'],
  ['src/io/log.ts', 'console.log(1)'],
  ['src/protocol/read.ts', 'fetch(url)'],
  ['bench/main.ts', 'eval(text)'],
  ['bench/main.ts', 'new Function(text)'],
  ['src/server/state.ts', `import { randomBytes } from 'node:crypto'`],
  ['src/protocol/read.ts', 'class A { async f() {} }'],
  ['src/protocol/read.ts', 'const f = async () => {}'],
  ['src/protocol/read.ts', `import type { Turn } from '../node/turn.js'`],
  ['src/protocol/read.ts', `export * from '../node/turn.js'`],
  ['src/protocol/read.ts', `import('../node/turn.js')`],
  ['src/io/files.ts', 'handle.datasync()'],
  ['src/io/clock.ts', 'setTimeout(run, 5)'],
  ['src/client/codec.ts', 'value instanceof Uint8Array'],
]

const ALLOWED: readonly (readonly [path: string, line: string])[] = [
  ['src/main.ts', `import x from './cli/command-table.js'`],
  ['src/cli/commands/start.ts', `import x from '../../io/clock.js'`],
  ['src/server/state.ts', `import x from '../node/requests.js'`],
  ['src/server/state.ts', `import x from 'fastify'`],
  ['src/node/turn.ts', `import x from '../protocol/effects.js'`],
  ['src/protocol/read.ts', `import x from '../kernel/index.js'`],
  ['src/wire/handshake.ts', `import type { Hello } from '../ports/network.js'`],
  ['src/io/log.ts', `import x from 'pino'`],
  ['src/io/engines/rocksdb/engine.ts', `import x from '#native'`],
  ['src/kernel/binding.ts', `import x from '#native'`],
  ['src/kernel/binding.ts', `import type * as G from '../../native/kernel/index.js'`],
  ['src/client/connect.ts', `import x from '../common/limits.js'`],
  ['test/unit/law.ts', `import x from '../../src/cli/commands/bench/load.js'`],
  ['bench/main.ts', `import x from '../test/support/full-run.js'`],
  ['src/io/clock.ts', 'Date.now()'],
  ['test/unit/law.ts', 'await fc.assert(law)\nawait t.notThrowsAsync(fc.assert(law, runs))'],
  ['src/protocol/read.ts', '// a Promise would need setTimeout\nconst what = "Date.now()"'],
  ['src/server/state.ts', 'new Date(wallMs).toUTCString()'],
  ['src/cli/commands/dev.ts', 'process.exit(0)'],
  ['src/client/pool.ts', `import { setTimeout } from '../common/real-timers.js'\nsetTimeout(run, 5)`],
]

test('imports against the direction and banned calls are errors, and their lookalikes are not', (t) => {
  const imports = REFUSED_IMPORTS.map(([file, from]) => [file, `import { x } from '${from}'`] as const)
  t.deepEqual(refused([...imports, ...REFUSED_CODE, ...ALLOWED]), [...imports, ...REFUSED_CODE])
})

test('a new folder of src/ needs a row in the table of layers, and no row may point upward', (t) => {
  const found = layers([{ path: 'src/new/a.ts', text: '' }], { upper: 'lower', lower: 'upper Node' })
  t.deepEqual(
    found.map(({ what }) => what),
    ['upper is not below lower', 'give new a row in test/house/rules/layers.ts'],
  )
})

test('a cycle of imports is an error; a long function and six parameters get advice', (t) => {
  const functionOf = (lines: number) => `export function f(): void {\n${'  g(1)\n'.repeat(lines)}}\n`
  const found = lint([
    ['src/node/a.ts', `import './b.js'`],
    ['src/node/b.ts', `import './a.js'`],
    ['src/node/c.ts', `import type { D } from './d.js'`],
    ['src/node/d.ts', `import type { C } from './c.js'`],
    ['src/node/long.ts', functionOf(71)],
    ['src/node/short.ts', functionOf(70)],
    ['src/node/six.ts', 'export function f(a, b, c, d, e, f) {}'],
    ['src/node/five.ts', 'export function f(a, b, c, d, e) {}'],
  ])
  const cycle = ['error lint/suspicious/noImportCycles']
  const long = ['warning lint/complexity/noExcessiveLinesPerFunction']
  t.deepEqual(found, [cycle, cycle, cycle, cycle, long, [], ['notice lint/complexity/useMaxParams'], []])
})
