/**
 * Puts a known bug into the code under test without a trace of it in the code itself: while the modules are loaded, one
 * piece of text is replaced by another. A patch that no longer fits its file is an error, so a canary cannot die unnoticed.
 */
import { type LoadFnOutput, registerHooks } from 'node:module'
import type { Patch } from './canaries/index.js'

/** The entries of the bundle (native/prepare/bundle.mjs), and their modules below dist/src. */
const UNBUNDLED: Readonly<Record<string, string>> = {
  'main.js': '/main.js',
  'start-node.js': '/embedded/start-node.js',
  'nodes.js': '/testing/nodes.js',
}

/** From now on, modules are loaded with these patches. */
export function plant(patches: readonly Patch[]): void {
  registerHooks({
    // Patches fit single modules, so those are loaded in place of the bundle.
    resolve: (specifier, context, next) =>
      next(
        specifier.replace(/\/bundle\/([\w-]+\.js)$/, (all, file) => UNBUNDLED[file] ?? all),
        context,
      ),
    load: (url, context, next) => loadPatched(patches, url, next(url, context)),
  })
}

/** What Node has loaded from this URL, with those of the patches that name its file. */
export function loadPatched(patches: readonly Patch[], url: string, loaded: LoadFnOutput): LoadFnOutput {
  const wanted = patches.filter(({ file }) => url.split('?')[0]?.endsWith(`/dist/${file}`))
  if (wanted.length === 0) return loaded
  return { ...loaded, source: patched(Buffer.from(loaded.source as Uint8Array).toString(), wanted) }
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
