/** The code of the recipes, whether it stands on their pages or in the files that these link. */
import { transformSync } from 'esbuild'
import { type Sample, samplesOf, textOf } from './samples.js'

/** True for a sample that only shows the use of a recipe's file. `npm run part -- samples` runs it with that file. */
const showsUse = (code: string): boolean => /^import .* from '\.\/[\w-]+\.mjs'$/m.test(code)

function inJavaScript({ code, file, page }: Sample): string {
  if (!page.startsWith('docs/recipes/') || !file.endsWith('ts')) return code
  return transformSync(code, { loader: 'ts', target: 'node26' }).code
}

/** A file or a sample each. The files come without their imports and exports, so the caller gives `db` and `SKIP`. */
export function recipeCodeOf(page: string): string[] {
  const linked = textOf(page).matchAll(/(?<=\]\(\.\.\/\.\.\/)examples\/recipes\/(?!db\.)[\w-]+\.mjs/g)
  const files = [...new Set(Array.from(linked, ([file]) => file))]
  const samples = samplesOf(page).map(inJavaScript)
  if (files.length === 0) return samples
  const modules = files.map((file) => textOf(file).replace(/^(import .*\n|export )/gm, ''))
  return [...modules, ...samples.filter((code) => !showsUse(code))]
}
