/** The code that is mutated, and the tests that are played against it. */
import { readdirSync, readFileSync } from 'node:fs'

/** Folders below src/, with their subfolders. */
export const AREAS: Readonly<Record<string, readonly string[]>> = {
  replication: [
    'protocol/coordinator',
    'node/requests',
    'protocol/transfer',
    'node/rebalance',
    'node/streaming',
    'protocol/anti-entropy',
    'node/anti-entropy',
    'node/repair',
    'protocol/hints',
    'node/hints',
    'protocol/tombstone-gc',
    'node/tombstone-gc',
    'protocol/replica',
    'node/replica',
    'protocol/atomic',
    'node/atomic',
  ],
  documents: ['protocol/documents', 'node/documents'],
  storage: ['node/storage'],
  membership: ['protocol/membership', 'node/membership'],
  listings: ['node/listing'],
  indexes: ['protocol/indexes', 'node/indexes'],
  client: ['client'],
}

/** Folders below test/ whose tests run the product in their own process. No mutant is on in any other. */
const TEST_FOLDERS = [
  'unit/protocol',
  'unit/node',
  'unit/client',
  'generated/property',
  ...['access', 'basics', 'client', 'engines', 'http', 'network', 'server', 'stores'].map(
    (topic) => `real/${topic}`,
  ),
  'real/manual',
]
const SIMULATED_CLUSTER = /scripted-cluster\.js|\/sim\//
const REAL_NODE = /expiry-world\.js|\/cluster\.js|src\/(testing\/)?index\.js/

function filesIn(folders: readonly string[], ending: string): string[] {
  return folders
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => `${folder}/${name}`))
    .filter((file) => file.endsWith(ending))
}

const foldersOf = (areas: readonly string[]) => areas.flatMap((area) => AREAS[area]!)

export function sourcesOf(areas: readonly string[]): string[] {
  const folders = foldersOf(areas).map((folder) => `src/${folder}`)
  return filesIn(folders, '.ts')
}

/** Unit tests, and the other compiled test files that import code of these areas or run whole nodes. Cheap and near ones first. */
export function testsOf(areas: readonly string[]): string[] {
  const near = new RegExp(
    foldersOf(areas)
      .map((folder) => `/${folder}[/-]`)
      .join('|'),
  )
  const rankOf = (file: string) => {
    const text = `${file}${readFileSync(file, 'utf8')}`
    if (REAL_NODE.test(text)) return 3
    if (SIMULATED_CLUSTER.test(text)) return near.test(text) ? 2 : 4
    if (near.test(text)) return 1
    return file.includes('/unit/') ? 2 : undefined
  }
  const folders = TEST_FOLDERS.map((folder) => `dist/test/${folder}`)
  return filesIn(folders, '.test.js')
    .flatMap((file) => {
      const rank = rankOf(file)
      return rank === undefined ? [] : [{ file, rank }]
    })
    .sort((one, other) => one.rank - other.rank)
    .map(({ file }) => file)
}
