/**
 * Loads the simulator with a canary's bug, beside the sound one in the same process. Only the patched modules and those
 * that import them are loaded again, under a URL that names the canary. All others are shared, and stay optimised: a
 * new process would spend more time on warming up than on the few seeds that catch a canary.
 */
import { readFileSync } from 'node:fs'
import { type LoadHookSync, type ResolveHookSync, registerHooks } from 'node:module'
import { canaryNamed } from './canaries/index.js'
import { loadPatched } from './canary-hooks.js'

/** Compiled, this file is in dist/test/generated/sim. */
const DIST = new URL('../../../', import.meta.url).href
const MARK = '?canary='
const RELATIVE_IMPORT = /(?:\bfrom|^import) '(\.[^']+\.js)'/gm

type Simulator = typeof import('./run-seed.js')

const importsByUrl = new Map<string, readonly string[]>()
const copiesByCanary = new Map<string, ReadonlySet<string>>()
let isHooked = false

export function simulatorWith(canary: string): Promise<Simulator> {
  if (!isHooked) registerHooks({ resolve, load })
  isHooked = true
  return import(`./run-seed.js${MARK}${canary}`)
}

/** Node's hook: a copy imports copies, where there are any. */
const resolve: ResolveHookSync = (specifier, context, next) => {
  const canary = context.parentURL?.split(MARK)[1]
  if (canary === undefined || !specifier.startsWith('.')) return next(specifier, context)
  const { href } = new URL(specifier, context.parentURL)
  return next(copiesFor(canary).has(href) ? href + MARK + canary : specifier, context)
}

/** Node's hook: copies get the patches of their canary. */
const load: LoadHookSync = (url, context, next) => {
  const canary = url.split(MARK)[1]
  return loadPatched(canary === undefined ? [] : canaryNamed(canary).patches, url, next(url, context))
}

/** The URLs of the patched modules, and of all that import them directly or through others. */
function copiesFor(canary: string): ReadonlySet<string> {
  const known = copiesByCanary.get(canary)
  if (known !== undefined) return known
  if (importsByUrl.size === 0) readImports(`${DIST}test/generated/sim/run-seed.js`)
  const copies = new Set(canaryNamed(canary).patches.map(({ file }) => DIST + file))
  // A set's iterator also visits what is added meanwhile.
  for (const copy of copies)
    for (const [url, imports] of importsByUrl) if (imports.includes(copy)) copies.add(url)
  copiesByCanary.set(canary, copies)
  return copies
}

function readImports(url: string): void {
  if (importsByUrl.has(url) || !url.startsWith(DIST)) return
  const source = readFileSync(new URL(url), 'utf8')
  const imports = [...source.matchAll(RELATIVE_IMPORT)].map(([, path]) => new URL(path!, url).href)
  importsByUrl.set(url, imports)
  for (const imported of imports) readImports(imported)
}
