/**
 * Puts a known bug into the code under test without a trace of it in the code itself: while the modules are loaded, one
 * piece of text is replaced by another. A patch that no longer fits its file is an error, so a canary cannot die unnoticed.
 */
import * as modules from 'node:module'
import type { Patch } from './canaries/index.js'

/** Node's next hook. It returns a promise where hooks have a thread of their own. */
export type Next = (url: string, context: unknown) => unknown
interface Loaded {
  readonly source: string | Uint8Array
}

/** The entries of the bundle (native/prepare/bundle.mjs), and their modules below dist/src. */
const UNBUNDLED: Readonly<Record<string, string>> = {
  'main.js': '/main.js',
  'start-node.js': '/embedded/start-node.js',
  'nodes.js': '/testing/nodes.js',
}

let planted: readonly Patch[] = []

/** From now on, modules are loaded with these patches. */
export function plant(patches: readonly Patch[]): void {
  const { registerHooks } = modules as { registerHooks?: (hooks: object) => void }
  if (registerHooks === undefined) {
    modules.register(import.meta.url, { data: patches })
    return
  }
  initialize(patches)
  registerHooks({ resolve, load })
}

/** Called by Node in the hooks' thread, where hooks have one. */
export function initialize(patches: readonly Patch[]): void {
  planted = patches
}

/** Patches fit single modules, so those are loaded in place of the bundle. */
export function resolve(specifier: string, context: unknown, next: Next): unknown {
  return next(
    specifier.replace(/\/bundle\/([\w-]+\.js)$/, (all, file) => UNBUNDLED[file] ?? all),
    context,
  )
}

export function load(url: string, context: unknown, next: Next): unknown {
  return loadPatched(planted, url, next(url, context))
}

/** What Node has loaded from this URL, with those of the patches that name its file. */
export function loadPatched(patches: readonly Patch[], url: string, loaded: unknown): unknown {
  const wanted = patches.filter(({ file }) => url.split('?')[0]?.endsWith(`/dist/${file}`))
  if (wanted.length === 0) return loaded
  const change = (module: Loaded) => ({
    ...module,
    source: patched(Buffer.from(module.source).toString(), wanted),
  })
  return loaded instanceof Promise ? loaded.then(change) : change(loaded as Loaded)
}

/** Throws unless the text of each patch occurs exactly once. */
export function patched(source: string, patches: readonly Patch[]): string {
  return patches.reduce((text, { file, find, replace }) => {
    const parts = text.split(find)
    if (parts.length !== 2)
      throw new Error(`the canary's text is ${parts.length - 1} times in ${file}: ${find}`)
    return parts.join(replace)
  }, source)
}
