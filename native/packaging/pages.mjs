/**
 * A package's documentation: docs/ with its pictures, the code of the recipes, and a README for users (the repository's
 * explains how to build). Links between these keep working; links to other files lead to the repository, or become
 * plain text if package.json names none.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { filesUnder, ROOT } from '../prepare/run.mjs'

/** A link to a file, with or without an anchor. */
const LINK = /\[([^\]]+)\]\(([\w./-]+)(#[\w-]+)?\)/g

/** Copies `readme` and the pages for which `isWanted(path)` holds. */
export function stagePages(folder, readme, isWanted = () => true) {
  const docs = [...filesUnder('docs'), ...filesUnder('examples/recipes')]
    .filter((file) => /\.(md|svg|png|mjs)$/.test(file))
    .map((file) => file.split(path.sep).join('/'))
  const pages = ['CHANGELOG.md', 'LICENSE', 'SECURITY.md', ...docs].filter(isWanted)
  const placeOf = new Map([[readme, 'README.md'], ...pages.map((file) => [file, file])])
  const { repository, version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const online = repository && `${repository.url.replace(/^git\+|\.git$/g, '')}/blob/v${version}`
  for (const [from, to] of placeOf) {
    mkdirSync(path.dirname(path.join(folder, to)), { recursive: true })
    if (from.endsWith('.md')) {
      const text = readFileSync(path.join(ROOT, from), 'utf8')
      writeFileSync(path.join(folder, to), relinked(text, from, placeOf, online))
    } else cpSync(path.join(ROOT, from), path.join(folder, to))
  }
}

/** The text of the page `from` with its links as they are in the package. */
function relinked(text, from, placeOf, online) {
  const here = path.posix.dirname(placeOf.get(from))
  return text.replace(LINK, (_, words, link, anchor = '') => {
    const target = path.posix.join(path.posix.dirname(from), link).replace(/\/$/, '')
    const isFolder = [...placeOf.keys()].some((file) => file.startsWith(`${target}/`))
    const place = placeOf.get(target) ?? (isFolder ? target : undefined)
    if (place !== undefined) return `[${words}](${path.posix.relative(here, place)}${anchor})`
    return online === undefined ? words : `[${words}](${online}/${target}${anchor})`
  })
}
