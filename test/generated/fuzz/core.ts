/** Decoders of the core, under libFuzzer: built from test/generated/fuzz/kernel with any Rust and a C++ compiler. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as kernel from '../../../src/kernel/index.js'
import { rowsFor } from './targets/objects.js'

const IDS = ['1', '2', '3'].map((digit) => digit.repeat(32)) as [string, string, string]

/** Coverage instrumentation for libFuzzer. */
const RUSTFLAGS = [
  '-Cpasses=sancov-module',
  ...['level=4', 'inline-8bit-counters', 'pc-table', 'trace-compares'].map(
    (option) => `-Cllvm-args=-sanitizer-coverage-${option}`,
  ),
].join(' ')

/** Joins two inputs, prefixed with the length of the first. */
function pair(one: Uint8Array, other: Uint8Array): Buffer {
  return Buffer.concat([Buffer.of(one.length & 255, one.length >> 8), one, other])
}

/** One range with what it holds, and one leaf (crates/kernel/src/merkle/pack.rs), behind the byte that says where they go. */
const TREE_PAGE = Buffer.concat([
  Buffer.of(0, 1, 0, 0, 0, 0, 0),
  Buffer.alloc(16, 1),
  Buffer.of(3, 0),
  Buffer.alloc(16, 9),
])

const objects = () => rowsFor().map(kernel.rowObject)

function histories(): Uint8Array[] {
  const [a, b, c] = IDS
  const join = { kind: 'join', stamp: 1, author: a, member: a, after: [] } as const
  const next = {
    kind: 'join',
    stamp: 2,
    author: a,
    member: b,
    zone: 'z',
    weight: 2,
    after: [{ stamp: 1, author: a }],
  } as const
  const others = [
    { kind: 'leave', stamp: 3, author: b, member: b },
    { kind: 'remove', stamp: 3, author: a, member: b, seen: 1 },
    { kind: 'replace', stamp: 3, author: a, member: c, replaced: b, seen: 1 },
    { kind: 'split', stamp: 3, author: a, partitions: 16 },
    { kind: 'copies', stamp: 3, author: a, copies: 2 },
    { kind: 'weight', stamp: 3, author: a, member: b, weight: 3 },
    { kind: 'zone', stamp: 3, author: a, member: b, zone: 'y' },
  ] as const
  return others.map((other) => kernel.encodeChanges([join, next, other]))
}

/** Sound inputs by target. */
const SEEDS: Readonly<Record<string, () => readonly Uint8Array[]>> = {
  'core-clocks': () => objects().map(kernel.objectClock),
  'core-objects': objects,
  'core-pairs': () => objects().flatMap((one) => objects().map((other) => pair(one, other))),
  'core-rows': () => rowsFor().map((row) => pair(row, kernel.readContext(kernel.rowObject(row)))),
  'core-changes': histories,
  'core-trees': () => [TREE_PAGE],
  'core-tokens': () => [pair(Buffer.from('b'), Buffer.from('AQMDAwMBAA'))],
}

export const CORE_TARGETS = Object.keys(SEEDS)

export interface Asked {
  readonly runs: string
  readonly seconds: string
  readonly seed: string
}

/** Builds the fuzzer. Returns its path, or undefined. */
export function buildCore(root: string): string | undefined {
  const version = spawnSync('rustc', ['-vV'], { encoding: 'utf8' }).stdout ?? ''
  const host = /^host: (.+)$/m.exec(version)?.[1]
  if (host === undefined) return undefined
  const folder = join(root, 'target', 'fuzz-core')
  const manifest = join(root, 'test', 'generated', 'fuzz', 'kernel', 'Cargo.toml')
  // An explicit target keeps build scripts free of instrumentation.
  const args = [
    'build',
    '--release',
    '--quiet',
    '--locked',
    '--manifest-path',
    manifest,
    '--target-dir',
    folder,
    '--target',
    host,
  ]
  const { status } = spawnSync('cargo', args, { stdio: 'inherit', env: { ...process.env, RUSTFLAGS } })
  return status === 0 ? join(folder, host, 'release', 'rotunda-kernel-fuzz') : undefined
}

/** True if no failure was found. */
export function fuzzCore(
  program: string,
  target: string,
  { runs, seconds, seed }: Asked,
  folder: string,
): boolean {
  const corpus = join(folder, `${target}-${process.pid}`)
  mkdirSync(corpus, { recursive: true })
  for (const [number, bytes] of SEEDS[target]!().entries()) writeFileSync(join(corpus, `${number}`), bytes)
  const limits = ['-max_len=2048', '-timeout=10', '-rss_limit_mb=1024']
  const asked = [`-runs=${runs}`, `-max_total_time=${Math.ceil(Number(seconds))}`, `-seed=${seed}`]
  const env = { ...process.env, ROTUNDA_FUZZ_TARGET: target }
  const options = [
    ...limits,
    ...asked,
    `-artifact_prefix=${join(folder, `${target}-`)}`,
    '-print_final_stats=1',
  ]
  const { status, stderr } = spawnSync(program, [...options, corpus], {
    env,
    encoding: 'utf8',
    maxBuffer: 1 << 28,
  })
  rmSync(corpus, { recursive: true })
  const count = /number_of_executed_units: (\d+)/.exec(stderr)?.[1] ?? '?'
  const covered = [...stderr.matchAll(/ cov: (\d+) /g)].at(-1)?.[1] ?? '?'
  console.log(`${target}: ${count} inputs, ${covered} edges of code reached`)
  if (status !== 0) console.error(stderr.slice(-4000))
  return status === 0
}
