/**
 * The versions that the stores are tested with: both ends of the ranges in docs/integrations/README.md, such as `^7, ^8`. They are
 * no peer ranges, because npm would hold those against applications that use no store.
 */
import { readFileSync } from 'node:fs'

const MANUAL = readFileSync(new URL('../../../../docs/integrations/README.md', import.meta.url), 'utf8')

/** What to install for the `oldest` or `newest` end of a package's range, or of one major version in it. */
export function versionOf(name, end, major) {
  const entry = `| \`rotunda-client/${name.replace('@fastify/', 'fastify-')}\` |`
  const row = MANUAL.split('\n').find((line) => line.includes(entry))
  const versions = Array.from(row.matchAll(/\^(\d+)[\w.-]*/g)).filter(
    ([, first]) => major === undefined || first === `${major}`,
  )
  const [range, first] = versions.at(end === 'oldest' ? 0 : -1)
  // Only a range that names a prerelease lets npm install one.
  if (range.includes('-')) return `${name}@${end === 'oldest' ? range.slice(1) : range}`
  return `${name}@${end === 'oldest' ? `${range.slice(1)}.0.0`.split('.', 3).join('.') : first}`
}
