/** Plays cases on the client of an earlier release too. A case that was exact there must be exact now, and cost no more. */
import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { extract } from '../../real/releases/build.js'
import { type Release, ROOT } from '../../real/releases/table.js'
import type { Any } from './dice.js'
import { print } from './model.js'
import type { Case } from './table.js'

/** The client is plain TypeScript, so this takes a second where a build of the release takes a minute. */
export async function clientOf({ ref }: Release): Promise<Any> {
  const file = join(ROOT, 'target', 'releases', `client-${ref}.mjs`)
  if (!existsSync(file)) {
    const [sources, outfile] = [mkdtempSync(join(tmpdir(), 'rotunda-client-')), `${file}.${process.pid}`]
    await extract(ref, sources)
    const entryPoints = [join(sources, 'src', 'client', 'node.ts')]
    await build({ entryPoints, outfile, bundle: true, format: 'esm', platform: 'node', packages: 'external' })
    renameSync(outfile, file)
    rmSync(sources, { recursive: true })
  }
  return import(pathToFileURL(file).href)
}

/** The cases that the release did better. */
export function regressions(released: Map<string, Case>, present: Map<string, Case>): string[] {
  return [...released].flatMap(([id, old]) => {
    const now = present.get(id)
    // A seed that has stopped early is a difference already.
    const fault = now && old.isExact && faultOf(old, now)
    return fault ? [[`${id} ${fault}`, ...now.story.map((line) => print(line))].join('\n    ')] : []
  })
}

function faultOf(old: Case, now: Case): string | false {
  if (now.requests > (now.isChange ? 2 : old.requests))
    return `takes ${now.requests} requests, and took ${old.requests}`
  return !now.isExact && !(now.error && now.mayBeRefused) && 'was exact'
}
