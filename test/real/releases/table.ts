/** The releases, from the table in docs/releases/README.md, and their files in the repository's history. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { SPEAKS } from '../../../src/wire/versions.js'
import { IS_FULL } from '../../support/full-run.js'

export const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))

export interface Release {
  readonly version: string
  /** A commit where the table names one, or else the tag of the version. */
  readonly ref: string
  /** The highest versions that it supports. */
  readonly wire: number
  readonly storage: number
}

const ROW = /^\| (\d+\.\d+\.\d+)(?:, commit `([0-9a-f]+)`)? \| (\d+) \| (\d+) \|/gm

/** Oldest first. The last one is this checkout. */
export const RELEASES: readonly Release[] = Array.from(
  readFileSync(join(ROOT, 'docs', 'releases', 'README.md'), 'utf8').matchAll(ROW),
  ([, version, commit, wire, storage]) => ({
    version: version!,
    ref: commit ?? `v${version}`,
    wire: Number(wire),
    storage: Number(storage),
  }),
)

export const PREVIOUS = RELEASES.at(-2)!

/** The earlier releases that this build links with. */
const LINKED = RELEASES.slice(0, -1).filter(({ wire }) => wire >= SPEAKS.wire.min)

/** Those that upgrade tests mix with this build: the previous one, or in the full run all that it links with. */
export const MIXED = IS_FULL ? LINKED : [PREVIOUS]

/** A file as it was released. Undefined if the history lacks the release, as in a shallow clone, or git is missing. */
export function releasedFile({ ref }: Release, file: string): string | undefined {
  const { status, stdout } = spawnSync('git', ['show', `${ref}:${file}`], { cwd: ROOT, encoding: 'utf8' })
  return status === 0 ? stdout : undefined
}

/** The day of a release's last commit, as in 2026-12-01. */
export function dayOf({ ref }: Release): string {
  return spawnSync('git', ['log', '-1', '--format=%cs', ref], { cwd: ROOT, encoding: 'utf8' }).stdout.trim()
}

export function isInHistory(release: Release): boolean {
  return releasedFile(release, 'package.json') !== undefined
}

export function notRun({ ref }: Release): string {
  return `not run: this checkout lacks release ${ref}; fetch the history with "git fetch --unshallow --tags"`
}
