/** The table of releases, and their files in the repository's history. */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { SPEAKS } from '../../../src/wire/versions.js'
import { IS_FULL } from '../../support/full-run.js'

export const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))

export interface Release {
  readonly version: string
  /** A commit, or the tag of the version. */
  readonly ref: string
  /** The highest versions that it supports. */
  readonly wire: number
  readonly storage: number
}

/** Oldest first. The last one is this checkout. */
export const RELEASES: readonly Release[] = [
  { version: '0.1.0', ref: 'f9c09d5', wire: 2, storage: 1 },
  { version: '0.1.0', ref: 'd9aaf54', wire: 8, storage: 1 },
  { version: '0.1.0', ref: '89e5917', wire: 10, storage: 1 },
  { version: '0.2.0', ref: '5c00256', wire: 12, storage: 1 },
  { version: '0.3.0', ref: '0c60b38', wire: 13, storage: 1 },
  { version: '0.4.0', ref: '080c05c', wire: 14, storage: 1 },
  { version: '0.5.0', ref: '2964942', wire: 15, storage: 1 },
  { version: '0.6.0', ref: '42cd674', wire: 16, storage: 1 },
  { version: '0.7.0', ref: 'fc497ef', wire: 17, storage: 1 },
  { version: '0.8.0', ref: '7226a0a', wire: 17, storage: 1 },
  { version: '0.9.0', ref: '210df67', wire: 18, storage: 1 },
  { version: '0.10.0', ref: '95df158', wire: 19, storage: 1 },
  { version: '0.11.0', ref: '4865537', wire: 20, storage: 1 },
  { version: '0.12.0', ref: 'v0.12.0', wire: 21, storage: 1 },
]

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
