/** Reads the commands of the manual, so that what is run is what a user would paste. */
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT } from '../../../../../native/prepare/run.mjs'

/** The `sh` blocks between a heading and the next. Throws unless there are `count`, so that none is left out. */
export function blocksOf(page, heading, count) {
  const sections = readFileSync(path.join(ROOT, 'docs', page), 'utf8').split(/^#+ /m)
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? ''
  const blocks = [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block)
  if (blocks.length === count) return blocks
  throw new Error(`docs/${page} has ${blocks.length} blocks under "${heading}", and ${count} are run`)
}
