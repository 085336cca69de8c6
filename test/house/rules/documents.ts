import path from 'node:path'
import { type Finding, lineAt, type Source, withoutComments } from '../repository.js'

/** `[text](target)` and `[text]: target`. */
const LINK = /\]\(\s*<?([^)\s>]+)>?[^)]*\)|^\[[^\]]+\]:\s*(\S+)/gm
/** A path in backticks, such as `src/common/limits.ts` or the folder `src/common`, which must exist. */
const NAMED_FILE =
  /`((?:src|native|crates|test|bench|docs|examples)\/[\w./-]+\.\w+|(?:src|test|bench)\/[\w/-]*\w)\/?`/g
/** A page by its path from the root, with or without an anchor. */
const NAMED_PAGE = /(?<![\w/-])(docs\/[\w/.-]+\.md)(?:#([\w-]*\w))?/g
/** A source file in a comment, named by the end of its path: limits.ts or common/limits.ts. */
const FILE_IN_COMMENT = /(?<![\w./*-])(?:\.\.?\/)*((?:[\w-]+\/)*[\w-]+(?:\.test)?\.(?:ts|rs|md))\b/g

/** Links between our own documents and to our own files lead somewhere; so do paths named in backticks. */
export function documents(sources: readonly Source[]): Finding[] {
  const byPath = new Map(sources.map((source) => [source.path, source]))
  const folders = new Set(sources.flatMap(({ path: file }) => ancestors(file)))
  const exists = (target: string) => byPath.has(target) || folders.has(target)
  return sources
    .filter(({ path: file }) => file.endsWith('.md'))
    .flatMap((page) => [...brokenLinks(page, byPath, exists), ...brokenNames(page, exists)])
}

/** The pages that messages, comments, alert rules and examples name exist, and have the heading. */
export function namedPages(sources: readonly Source[]): Finding[] {
  const texts = new Map(sources.map(({ path: file, text }) => [file, text]))
  return sources.flatMap(({ path: file, text }) =>
    [...text.matchAll(NAMED_PAGE)].flatMap(({ 0: place, 1: page, 2: anchor, index }) => {
      const there = texts.get(page!)
      if (there !== undefined && (anchor === undefined || anchorsOf(there).has(anchor))) return []
      const what = `no such ${there === undefined ? 'page' : 'heading'}: ${place}`
      return [{ path: file, line: lineAt(text, index), what }]
    }),
  )
}

/** Each page for users is linked by the manual's index, or by the index of its own folder. */
export function indexedPages(sources: readonly Source[]): Finding[] {
  const linkedBy = (index: string) =>
    [...(sources.find(({ path: file }) => file === index)?.text ?? '').matchAll(LINK)].map(([, link = '']) =>
      path.posix.join(index, '..', link.split('#')[0]!),
    )
  return sources
    .filter(({ path: file }) => /^docs\/(?!internals\/|README).+\.md$/.test(file))
    .filter(({ path: file }) =>
      ['docs', path.posix.dirname(file)].every((folder) => !linkedBy(`${folder}/README.md`).includes(file)),
    )
    .map(({ path: file }) => ({ path: file, line: 1, what: 'no index links this page' }))
}

/** The files that comments name exist. */
export function comments(sources: readonly Source[]): Finding[] {
  const endings = new Set(
    sources.flatMap(({ path: file }) => file.split('/').map((_, at, parts) => parts.slice(at).join('/'))),
  )
  return sources
    .filter(({ path: file }) => /\.(ts|rs)$/.test(file))
    .flatMap(({ path: file, text }) => {
      const code = withoutComments(text)
      return [...text.matchAll(FILE_IN_COMMENT)]
        .filter((match) => code[match.index] === ' ' && !endings.has(match[1]!))
        .map((match) => ({ path: file, line: lineAt(text, match.index), what: `no such file: ${match[1]}` }))
    })
}

function ancestors(file: string): string[] {
  const parts = file.split('/')
  return parts.map((_, count) => parts.slice(0, count).join('/'))
}

function brokenLinks(
  page: Source,
  byPath: ReadonlyMap<string, Source>,
  exists: (target: string) => boolean,
): Finding[] {
  return [...withoutCodeBlocks(page.text).matchAll(LINK)].flatMap((match) => {
    const link = match[1] ?? match[2]!
    if (/^[a-z][a-z+.-]*:/i.test(link)) return []
    const [file, anchor] = link.split('#') as [string, string | undefined]
    const target =
      file === ''
        ? page.path
        : path.posix.normalize(path.posix.join(path.posix.dirname(page.path), file)).replace(/\/$/, '')
    const line = lineAt(page.text, match.index)
    if (!exists(target)) return [{ path: page.path, line, what: `leads nowhere: ${link}` }]
    const there = byPath.get(target)
    if (anchor === undefined || there === undefined || !target.endsWith('.md')) return []
    return anchorsOf(there.text).has(anchor)
      ? []
      : [{ path: page.path, line, what: `no such heading: ${link}` }]
  })
}

function brokenNames(page: Source, exists: (target: string) => boolean): Finding[] {
  if (page.path === 'CHANGELOG.md') return [] // what it tells of may be gone
  return [...withoutCodeBlocks(page.text).matchAll(NAMED_FILE)]
    .filter((match) => !exists(match[1]!))
    .map((match) => ({
      path: page.path,
      line: lineAt(page.text, match.index),
      what: `no such file: ${match[1]}`,
    }))
}

/** Fenced blocks become blank lines, so that an example of Markdown is no link. */
function withoutCodeBlocks(text: string): string {
  return text.replace(/^(```|~~~)[\s\S]*?^\1/gm, (block) => block.replace(/[^\n]/g, ' '))
}

/** The anchors that a page's headings get on the usual hosts. */
export function anchorsOf(text: string): Set<string> {
  const anchors = new Set<string>()
  for (const [, heading] of withoutCodeBlocks(text).matchAll(/^#+\s+(.+?)\s*#*$/gm)) {
    const slug = heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replace(/\s/g, '-')
    let anchor = slug
    for (let again = 1; anchors.has(anchor); again += 1) anchor = `${slug}-${again}`
    anchors.add(anchor)
  }
  return anchors
}
