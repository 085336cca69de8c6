/**
 * Runs the tests.
 *
 *   npm test                                   the quick ones
 *   npm run test:slow                          all others, those in Rust first
 *   npm test -- dist/test/unit/row.test.js     one file, quick or slow
 */
import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const isSlow = process.argv.includes('--slow')
const given = process.argv.slice(2).filter((argument) => argument !== '--slow')

/** Beginnings of paths below test/. Together they must stay under five minutes on two cores. */
const QUICK = [
  'unit/',
  'property/',
  'house/tidy.',
  'conformance/http-values.',
  'conformance/client.',
  'cluster/causality.',
  'cluster/expiry.',
]

function testFiles() {
  return readdirSync(path.join(root, 'dist', 'test'), { recursive: true })
    .map((file) => file.replaceAll(path.sep, '/'))
    .filter((file) => file.endsWith('.test.js') && QUICK.some((start) => file.startsWith(start)) !== isSlow)
    .map((file) => `dist/test/${file}`)
}

function passes(program, args) {
  const { status, error } = spawnSync(program, args, { cwd: root, stdio: 'inherit' })
  if (error?.code === 'ENOENT')
    process.stderr.write(`${program} is not installed: its tests could not run.\n`)
  return status === 0
}

// Link-time optimisation of each test program takes minutes, and saves seconds.
process.env.CARGO_PROFILE_RELEASE_LTO ??= 'false'

const rust =
  !isSlow ||
  given.length > 0 ||
  passes('cargo', ['test', '--release', '--locked', '-p', 'rotunda-kernel', '-p', 'rotunda-log'])
const typescript = passes(process.execPath, [
  path.join(root, 'node_modules', 'ava', 'entrypoints', 'cli.mjs'),
  ...(given.length > 0 ? given : testFiles()),
])
process.exitCode = rust && typescript ? 0 : 1
