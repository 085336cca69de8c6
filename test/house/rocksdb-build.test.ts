import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import * as fc from 'fast-check'
import { findBinary } from '#native'
import { scratchFolder } from '../support/scratch.js'
import { ROOT } from './repository.js'

/**
 * `prepare` patches a copy of RocksDB's stock binary if that would abort, and compiles the source if there is none.
 * These tests give it a fake node-gyp, which leaves a real binary in milliseconds instead of minutes.
 */
const scratch = scratchFolder()

const onGlibc = process.platform === 'linux' && process.arch === 'x64' ? test : test.skip
const rocksdbVersion = (createRequire(import.meta.url)('rocksdb/package.json') as { version: string }).version

/** Imports the function that hides symbols from the build scripts, which are not compiled. */
async function hiding(): Promise<(library: Buffer) => Buffer | undefined> {
  const file = path.join(ROOT, 'native', 'prepare', 'hidden-symbols.mjs')
  return (await import(pathToFileURL(file).href)).withHiddenSymbols
}

const STOCK = path.join('node_modules', 'rocksdb', 'prebuilds', 'linux-x64', 'node.napi.glibc.node')
const OWN = path.join('native', 'rocksdb', 'build', 'Release')

let folders = 0

/** A checkout whose core is built and whose rocksdb is as npm leaves it when no install script ran. */
function checkout(): string {
  const folder = path.join(scratch, `checkout-${folders++}`)
  for (const file of [
    'native/load.cjs',
    'native/prepare.mjs',
    'native/prepare',
    'native/kernel',
    'crates',
    'Cargo.toml',
    'Cargo.lock',
    '.cargo',
  ]) {
    cpSync(path.join(ROOT, file), path.join(folder, file), { recursive: true })
  }
  const inPackage = path.join(ROOT, 'node_modules', 'rocksdb')
  cpSync(inPackage, path.join(folder, 'node_modules', 'rocksdb'), {
    recursive: true,
    filter: (from) => !/^(deps|build)/.test(path.relative(inPackage, from)),
  })
  const loader = path.join('node_modules', 'node-gyp-build')
  symlinkSync(path.join(ROOT, loader), path.join(folder, loader), 'junction')
  return folder
}

/** A fake node-gyp. It prints compiler output, and then leaves a binary or fails. */
function standIn(folder: string, ending: string): string {
  const script = path.join(folder, 'node-gyp.js')
  writeFileSync(script, `console.log('  CXX(target) a.o\\n  CC(target) b.o');\n${ending}`)
  return script
}

/** A binary that loads into this Node, as it would come out of a build. */
function leavesBinary(): string {
  const binary =
    findBinary(path.join(ROOT, 'native', 'rocksdb')) ?? findBinary(path.join(ROOT, 'node_modules', 'rocksdb'))
  return `require('node:fs').mkdirSync('build/Release', { recursive: true }); require('node:fs').copyFileSync(${JSON.stringify(binary)}, 'build/Release/leveldown.node')`
}

/** A checkout for which the package has no stock binary, as on Linux on ARM. */
function checkoutWithoutStock(): string {
  const folder = checkout()
  rmSync(path.join(folder, STOCK))
  return folder
}

function prepare(folder: string, nodeGyp: string): { status: number | null; out: string } {
  const env = {
    ...process.env,
    npm_config_node_gyp: nodeGyp,
    ROCKSDB_PREBUILD: '',
  }
  const { status, stdout, stderr } = spawnSync(process.execPath, ['native/prepare.mjs'], {
    cwd: folder,
    env,
    encoding: 'utf8',
  })
  return { status, out: stdout + stderr }
}

onGlibc(
  'a copy of the stock binary with hidden symbols is made without a compiler, once and without a word',
  (t) => {
    const folder = checkout()
    const noCompiler = path.join(folder, 'no-node-gyp.js')
    t.deepEqual(prepare(folder, noCompiler), { status: 0, out: '' })
    t.is(readFileSync(path.join(folder, OWN, 'built-from'), 'utf8'), rocksdbVersion)
    const made = readFileSync(path.join(folder, OWN, 'rocksdb.node'))
    t.is(made.length, readFileSync(path.join(folder, STOCK)).length)
    t.deepEqual(readdirSync(path.join(folder, 'native', 'rocksdb', 'build')), ['Release'])
    rmSync(path.join(folder, STOCK))
    t.deepEqual(prepare(folder, noCompiler), { status: 0, out: '' })
    t.true(readFileSync(path.join(folder, OWN, 'rocksdb.node')).equals(made))
  },
)

onGlibc('a stock binary that does not load even so is compiled instead', (t) => {
  const folder = checkout()
  writeFileSync(path.join(folder, STOCK), readFileSync(path.join(folder, STOCK)).subarray(0, 1_000_000))
  t.regex(prepare(folder, standIn(folder, leavesBinary())).out, /compiling it from its source/)
  t.true(existsSync(path.join(folder, OWN, 'rocksdb.node')))
})

onGlibc(
  'without a stock binary it is compiled once, with a word before and while, and kept outside of node_modules',
  (t) => {
    const folder = checkoutWithoutStock()
    const nodeGyp = standIn(folder, leavesBinary())
    const first = prepare(folder, nodeGyp)
    t.is(first.status, 0, first.out)
    t.regex(
      first.out,
      /no prebuilt .* runs on Node [\d.]+ \(linux-x64-glibc\): compiling it .* about five minutes/,
    )
    t.regex(first.out, /compiling RocksDB: 2 of about \d+ files, 0 min \d+ s/)
    t.is(readFileSync(path.join(folder, OWN, 'built-from'), 'utf8'), rocksdbVersion)
    t.false(existsSync(path.join(folder, 'node_modules', 'rocksdb', 'build')))
    rmSync(nodeGyp)
    t.deepEqual(prepare(folder, nodeGyp), { status: 0, out: '' })
  },
)

onGlibc('a build of another version of the package does not count', (t) => {
  const folder = checkoutWithoutStock()
  const nodeGyp = standIn(folder, leavesBinary())
  prepare(folder, nodeGyp)
  writeFileSync(path.join(folder, OWN, 'built-from'), '5.1.0')
  t.regex(prepare(folder, nodeGyp).out, /compiling it/)
})

onGlibc('what an older npm has compiled in its place is taken over, not compiled again', (t) => {
  const folder = checkout()
  const place = path.join(folder, 'node_modules', 'rocksdb', 'build', 'Release')
  mkdirSync(place, { recursive: true })
  const binary =
    findBinary(path.join(ROOT, 'native', 'rocksdb')) ??
    findBinary(path.join(ROOT, 'node_modules', 'rocksdb'))!
  cpSync(binary, path.join(place, 'leveldown.node'))
  t.deepEqual(prepare(folder, path.join(folder, 'no-node-gyp.js')), { status: 0, out: '' })
  t.true(existsSync(path.join(folder, OWN, 'rocksdb.node')))
})

onGlibc('a build that fails shows its last lines and says what is needed', (t) => {
  const folder = checkoutWithoutStock()
  const said = prepare(
    folder,
    standIn(folder, `console.error('binding.cc:1: no such compiler'); process.exit(7)`),
  )
  t.is(said.status, 1)
  t.regex(said.out, /no such compiler/)
  t.regex(said.out, /It needs a C\+\+ compiler, make and Python 3/)
  t.false(existsSync(path.join(folder, OWN, 'rocksdb.node')))
})

/** The library's own symbols by visibility: 0 = default, 2 = hidden. */
function visibilities(library: Buffer): Map<number, number> {
  const sections = Number(library.readBigUInt64LE(0x28))
  const counts = new Map<number, number>()
  for (let index = 0; index < library.readUInt16LE(0x3c); index++) {
    const section = sections + index * 64
    if (library.readUInt32LE(section + 4) !== 11) continue
    const start = Number(library.readBigUInt64LE(section + 0x18))
    for (let at = start; at < start + Number(library.readBigUInt64LE(section + 0x20)); at += 24) {
      const isOwn = library.readUInt16LE(at + 6) !== 0 && library[at + 4]! >> 4 !== 0
      const visibility = library[at + 5]! & 3
      if (isOwn) counts.set(visibility, (counts.get(visibility) ?? 0) + 1)
    }
  }
  return counts
}

const stockBinary = path.join(ROOT, STOCK)

onGlibc(
  'all symbols of the stock binary are hidden but the two that the linker calls, and nothing else is changed',
  async (t) => {
    const withHiddenSymbols = await hiding()
    const before = readFileSync(stockBinary)
    t.deepEqual([...visibilities(before).keys()], [0])
    const after = withHiddenSymbols(before)!
    const seen = visibilities(after)
    t.is(seen.get(0), 2)
    t.is(seen.get(2), visibilities(before).get(0)! - 2)
    let changed = 0
    for (let at = 0; at < before.length; at++) if (before[at] !== after[at]) changed++
    t.is(changed, seen.get(2)!)
  },
)

test('what is no library, or a damaged one, is told and never an exception', async (t) => {
  const withHiddenSymbols = await hiding()
  t.is(withHiddenSymbols(Buffer.alloc(0)), undefined)
  t.is(withHiddenSymbols(Buffer.from('#!/bin/sh\n')), undefined)
  const head = Buffer.alloc(200)
  head.write('\x7fELF\x02\x01', 'latin1')
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 194, maxLength: 194 }), (rest) => {
      head.set(rest, 6)
      const made = withHiddenSymbols(head)
      return made === undefined || made.length === head.length
    }),
  )
})
