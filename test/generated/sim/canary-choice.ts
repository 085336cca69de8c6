/** The canaries that each change plays. The full run plays all. */
import { execFileSync } from 'node:child_process'
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { build, type Plugin } from 'esbuild'
import { ROOT } from '../../house/repository.js'
import { CANARIES_OF_ROWS } from './canaries/guarantees.js'
import { CANARIES, type Canary } from './canaries/index.js'
import { INVARIANTS, type Invariant } from './check/violation.js'

/**
 * One for each row of the guarantees' tables, and one for each invariant. Of the latter it takes the one that the fewest
 * other invariants can catch.
 */
export function oneForEachPromise(): Canary[] {
  const narrowestFirst = CANARIES.filter((canary) => canary.test === undefined).sort(
    (a, b) => a.breaks.length - b.breaks.length,
  )
  const ofInvariants = (Object.keys(INVARIANTS) as Invariant[]).map(
    (invariant) => narrowestFirst.find(({ breaks }) => breaks.includes(invariant))!,
  )
  return [...Object.values(CANARIES_OF_ROWS).map(([first]) => first!), ...ofInvariants]
}

/** Those that are not among `earlier` with the same patches, and the same focus or test. A file that has moved is the same. */
export function newOrEdited(earlier: readonly Canary[]): Canary[] {
  const essence = ({ description: _, patches, ...rest }: Canary) => ({
    ...rest,
    patches: patches.map((patch) => ({ ...patch, file: path.basename(patch.file) })),
  })
  const byName = new Map(earlier.map((canary) => [canary.name, essence(canary)]))
  return CANARIES.filter((canary) => !isDeepStrictEqual(essence(canary), byName.get(canary.name)))
}

/** Loads the canaries from the sources of a commit. Rejects if git does not know it. */
export async function canariesAt(commit: string): Promise<readonly Canary[]> {
  const fromGit: Plugin = {
    name: 'from-git',
    setup(bundle) {
      bundle.onResolve({ filter: /^\./ }, ({ path: name, importer }) => ({
        path: path.posix.join(path.posix.dirname(importer), name).replace(/\.js$/, '.ts'),
        namespace: 'git',
      }))
      bundle.onLoad({ filter: /./, namespace: 'git' }, ({ path: file }) => ({
        contents: execFileSync('git', ['cat-file', 'blob', `${commit}:${file}`], {
          cwd: ROOT,
          stdio: 'pipe',
        }),
        loader: 'ts',
      }))
      // A module with a data URL cannot look up packages.
      bundle.onResolve({ filter: /^[^.]/ }, ({ path: name }) => ({
        path: import.meta.resolve(name),
        external: true,
      }))
    },
  }
  const { outputFiles } = await build({
    entryPoints: ['./test/generated/sim/canaries/index.js'],
    bundle: true,
    format: 'esm',
    write: false,
    plugins: [fromGit],
    logLevel: 'silent',
  })
  return (await import(`data:text/javascript,${encodeURIComponent(outputFiles[0]!.text)}`)).CANARIES
}
