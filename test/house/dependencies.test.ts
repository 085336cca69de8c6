import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { ROOT, repositorySources } from './repository.js'

/** The names in the first column of the page's tables. */
function explained(): string[] {
  const rows = readFileSync(path.join(ROOT, 'docs', 'internals', 'dependencies.md'), 'utf8')
    .split('\n')
    .filter((line) => /^\| `[^|]+\|[^|]+\|[^|]+\|[^|]+\|$/.test(line))
  return rows.flatMap((row) => [...row.split('|')[1]!.matchAll(/`([^`]+)`/g)].map(([, name]) => name!))
}

function npmPackages(): string[] {
  const manifest = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const { dependencies, peerDependencies, devDependencies } = manifest
  return Object.keys({ ...dependencies, ...peerDependencies, ...devDependencies })
}

/** The entries of all `dependencies]` sections, except our own path dependencies. */
function crates(): string[] {
  return repositorySources()
    .filter(({ path: file }) => file.endsWith('Cargo.toml'))
    .flatMap(({ text }) => text.split(/^(?=\[)/m).filter((section) => /^\[.*dependencies\]/.test(section)))
    .flatMap((section) => [...section.matchAll(/^([\w-]+)\s*=(?!.*\bpath\s*=)/gm)].map(([, name]) => name!))
}

function goModules(): string[] {
  const manifest = readFileSync(
    path.join(ROOT, 'test', 'real', 'linearizability', 'porcupine', 'go.mod'),
    'utf8',
  )
  return [...manifest.matchAll(/^require (\S+) v/gm)].map(([, name]) => name!)
}

test('docs/internals/dependencies.md has a line for each direct dependency, and for nothing else', (t) => {
  const direct = [...new Set([...npmPackages(), ...crates(), ...goModules()])].sort()
  t.true(direct.includes('fastify') && direct.includes('blake3') && !direct.includes('rotunda-kernel'))
  t.deepEqual(explained().sort(), direct)
})

test('the manual names the tested versions of each store', (t) => {
  const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const manual = readFileSync(path.join(ROOT, 'docs', 'integrations', 'README.md'), 'utf8')
  const stores = Object.keys(exports).filter((subpath) =>
    exports[subpath].types?.default.includes('/adapters/'),
  )
  t.true(stores.length > 0)
  for (const store of stores.map((subpath) => subpath.slice(2)))
    t.regex(manual, new RegExp(`\\| (\\^[\\w.-]+,? )+\\| \`rotunda-client/${store}\` \\|`), store)
})
