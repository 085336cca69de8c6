/** The layers of src/node are its folders, and their numbers are their order. */
import { importsOf } from '../imports.js'
import { type Finding, lineAt, type Source } from '../repository.js'

const PAGE = 'docs/internals/architecture.md'

interface Place {
  /** As in '6-features/'. */
  readonly layer: string
  /** The folder or file within the layer. */
  readonly part: string
}

function placeOf(path: string): Place | undefined {
  const [, layer, part] = /^src\/node\/(\d-[^/]+\/)([^/]+\/?)/.exec(path) ?? []
  return layer === undefined ? undefined : { layer, part: part! }
}

/** Finds files outside the layers, imports from a higher layer, and parts of one layer that import each other. Types count. */
export function nodeOrder(sources: readonly Source[]): Finding[] {
  const found: Finding[] = []
  const inner: (Finding & { from: string; to: string })[] = []
  for (const source of sources.filter(({ path }) => path.startsWith('src/node/'))) {
    const { path, text } = source
    const own = placeOf(path)
    if (own === undefined) {
      found.push({ path, line: 1, what: 'is in no layer: move it into a numbered folder of src/node' })
      continue
    }
    for (const imported of importsOf(source)) {
      const other = placeOf(imported)
      if (other === undefined || other.layer < own.layer) continue
      const line = lineAt(text, text.indexOf(`/${imported.split('/').at(-1)!.replace(/ts$/, 'js')}'`))
      const at = (why: string) => ({ path, line, what: `imports ${imported}, which ${why}: ${REMEDY}` })
      if (other.layer > own.layer) found.push(at(`is above ${own.layer}`))
      else if (other.part !== own.part)
        inner.push({
          ...at(`depends on ${own.part}`),
          from: own.layer + own.part,
          to: own.layer + other.part,
        })
    }
  }
  const reaches = (start: string, goal: string): boolean => {
    const reached = new Set([start])
    // A set's iterator also visits what is added meanwhile.
    for (const part of reached) for (const { from, to } of inner) if (from === part) reached.add(to)
    return reached.has(goal)
  }
  return [...found, ...inner.filter(({ from, to }) => reaches(to, from))]
}

const REMEDY = 'move what both need down, or declare an interface here'

/** Finds a picture in the architecture that does not show each layer with its folders, the highest first. */
export function nodePicture(sources: readonly Source[]): Finding[] {
  const places = sources.flatMap(({ path }) => placeOf(path) ?? [])
  const rows = [...new Set(places.map(({ layer }) => layer))]
    .sort()
    .reverse()
    .map((name) => {
      const folders = places.flatMap(({ layer, part }) => (layer === name && part.endsWith('/') ? part : []))
      return `${name.padEnd(14)}${[...new Set(folders)].sort().join('  ')}`.trimEnd()
    })
  const picture = ['```', ...rows, '```'].join('\n')
  const isShown = sources.find(({ path }) => path === PAGE)?.text.includes(picture)
  return isShown ? [] : [{ path: PAGE, line: 1, what: `lacks this picture of src/node:\n${picture}` }]
}
