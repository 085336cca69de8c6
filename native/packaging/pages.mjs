/**
 * The package's documentation: docs/ with its pictures, and a README for users (the repository's explains how to
 * build). Links between pages keep working; links to files outside the package become plain text.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesUnder, ROOT } from '../prepare/run.mjs'

/** A link to a file, with or without an anchor. */
const LINK = /\[([^\]]+)\]\(([\w./-]+)(#[\w-]+)?\)/g

/** Maps paths in the repository to paths in the package. */
function places() {
  const docs = filesUnder('docs')
    .filter((file) => /\.(md|svg|png)$/.test(file))
    .map((file) => file.split(path.sep).join('/'))
  return new Map([
    ['native/packaging/README.md', 'README.md'],
    ...['CHANGELOG.md', 'LICENSE', 'SECURITY.md', ...docs].map((file) => [file, file]),
  ])
}

export function stagePages(folder) {
  const placeOf = places()
  for (const [from, to] of placeOf) {
    mkdirSync(path.dirname(path.join(folder, to)), { recursive: true })
    if (from.endsWith('.md')) {
      const text = readFileSync(path.join(ROOT, from), 'utf8')
      writeFileSync(path.join(folder, to), relinked(text, from, placeOf))
    } else cpSync(path.join(ROOT, from), path.join(folder, to))
  }
}

/** The text of the page `from` with its links as they are in the package. */
export function relinked(text, from, placeOf) {
  const here = path.posix.dirname(placeOf.get(from))
  return text.replace(LINK, (_, words, link, anchor = '') => {
    const target = path.posix.join(path.posix.dirname(from), link).replace(/\/$/, '')
    const isFolder = [...placeOf.keys()].some((file) => file.startsWith(`${target}/`))
    const place = placeOf.get(target) ?? (isFolder ? target : undefined)
    return place === undefined ? words : `[${words}](${path.posix.relative(here, place)}${anchor})`
  })
}
