/** Runs the tests of several files in this process, one after the other. With ava's `--serial`, only one process would run. */
import { registerHooks } from 'node:module'
import test from 'ava'

/** What those files get for `ava`. */
export default new Proxy(test, { apply: (_test, _this, args) => test.serial(...args) })

/** Declares the tests of these files, by their paths in the repository. */
export async function importSerially(files) {
  const hooks = registerHooks({
    resolve: (name, context, next) => next(name === 'ava' ? import.meta.url : name, context),
  })
  for (const file of files) await import(new URL(`../../../${file}`, import.meta.url))
  hooks.deregister()
}
