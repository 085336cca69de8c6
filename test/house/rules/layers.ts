import { allImportsOf } from '../imports.js'
import { type Finding, lineAt, type Source } from '../repository.js'

/** Node's own modules, packages from npm, and the loader of the native binaries. */
const OUTSIDE = ['Node', 'packages', 'native']

/** The folders of src/ from the top, and what each may import besides `common`. It must be further down. */
export const LAYERS: Readonly<Record<string, string>> = {
  cli: 'backup assembly config server diagnostics client node io protocol wire formats kernel ports Node packages',
  testing: 'embedded server client node protocol io ports Node packages',
  adapters: 'client Node packages',
  dashboard: 'diagnostics client',
  backup: 'assembly config server diagnostics node io protocol wire formats kernel ports Node packages',
  embedded: 'assembly config server client node io ports Node packages',
  assembly: 'config server diagnostics node io protocol wire formats kernel ports Node packages',
  config: 'node io protocol wire formats kernel ports Node packages',
  server: 'diagnostics node protocol wire formats kernel ports Node packages',
  diagnostics: '',
  client: 'packages',
  node: 'protocol wire formats kernel ports',
  io: 'wire formats kernel ports Node packages native',
  protocol: 'wire formats kernel',
  // Of the ports, biome.json allows it two types.
  wire: 'formats kernel ports',
  formats: '',
  kernel: 'native',
  ports: '',
  common: 'Node',
}

const TABLE = 'test/house/rules/layers.ts'

function layerOf(imported: string, isFile: boolean): string {
  if (isFile) return /^(?:src\/)?([^/]+)/.exec(imported)![1]!
  if (imported === '#native') return 'native'
  return imported.startsWith('node:') ? 'Node' : 'packages'
}

/** Finds imports that the table does not allow, folders that it lacks, and rows of it that point upward. */
export function layers(sources: readonly Source[], table = LAYERS): Finding[] {
  const order = [...Object.keys(table), ...OUTSIDE]
  const allowedIn = (layer: string) => table[layer]?.match(/\w+/g) ?? []
  const upward = order.flatMap((layer, at) =>
    allowedIn(layer)
      .filter((other) => order.indexOf(other) <= at)
      .map((other) => ({ path: TABLE, line: 1, what: `${other} is not below ${layer}` })),
  )
  const found = sources.flatMap((source) => {
    const { path, text } = source
    const layer = /^src\/([^/]+)\/.*\.ts$/.exec(path)?.[1]
    if (layer === undefined) return []
    if (table[layer] === undefined) return [{ path, line: 1, what: `give ${layer} a row in ${TABLE}` }]
    const allowed = new Set([layer, ...allowedIn(layer), 'common'])
    return allImportsOf(source)
      .filter(({ imported, isFile }) => !allowed.has(layerOf(imported, isFile)))
      .map(({ imported, offset }) => ({
        path,
        line: lineAt(text, offset),
        what: `imports ${imported}, but src/${layer} may import only ${[...allowed].join(', ')}`,
      }))
  })
  return [...upward, ...found]
}
