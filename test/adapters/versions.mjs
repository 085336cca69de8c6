/** The versions that the stores are tested with: both ends of the peer ranges in package.json, such as `^7.0.0 || ^8.0.0`. */
import { readFileSync } from 'node:fs'

const { peerDependencies } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))

/** What to install for the `oldest` or `newest` end of a package's range, or of one major version in it. */
export function versionOf(name, end, major) {
  const ranges = peerDependencies[name]
    .split(' || ')
    .filter((range) => major === undefined || range.startsWith(`^${major}.`))
  if (end === 'oldest') return `${name}@${ranges[0].slice(1)}`
  const last = ranges.at(-1)
  const fixed = last.slice(1).split('.', last.startsWith('~') ? 2 : 1)
  return `${name}@${fixed.join('.')}`
}
