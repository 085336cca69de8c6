/** What an archive of a release holds, and the nodes that run on its directories. README.md lists the archives. */
import { join } from 'node:path'
import { type NodeSetup, TestNode } from '../../../support/processes/test-node.js'
import { type Release, ROOT } from '../table.js'
import type { Contents } from './contents.js'

/** Named by the commit where three releases share a version. Later rows get their commit only after the release. */
export function archiveOf({ version, ref }: Release): string {
  const name = version === '0.1.0' ? `${version}-${ref}` : version
  return join(ROOT, 'test', 'real', 'releases', 'stored', 'archives', `${name}.tar.gz`)
}

/** The first release that could store each of these, by its wire version. */
const SINCE = {
  engines: 8,
  exports: 8,
  stores: 8,
  tokens: 8,
  expiry: 10,
  watches: 10,
  atomicKeys: 12,
  documents: 12,
  locks: 13,
  series: 13,
  savedProperties: 13,
  atomicExports: 15,
  indexes: 15,
  groups: 16,
  exactUpdates: 20,
  chosenNames: 20,
  transactions: 21,
  indexesOfFields: 21,
  chosenUpdates: 21,
  keptExpiry: 21,
} as const

export type Has = (feature: keyof typeof SINCE) => boolean

export function featuresOf({ wire }: Release): Has {
  return (feature) => wire >= SINCE[feature]
}

/** The file expected.json of an archive: what the release itself read from its data. */
export interface Expected {
  readonly cluster: ExpectedCluster
  /** By engine: a single node, whose directory has the name of its engine. */
  readonly engines: Readonly<Record<string, Contents>>
  /** At the time of the backup, the exports, and the last point of the series. */
  readonly saved: Contents
}

export interface ExpectedCluster {
  readonly contents: Contents
  /** Its id, members and ring. */
  readonly layout: unknown
  /** How many hints n1 and n2 keep for n3. */
  readonly hints: number
  readonly held: Held
}

/** What applications got from the cluster, and bring back after the upgrade. */
export interface Held {
  /** Of a read of the key `siblings` in `values`. */
  readonly context: string
  /** Of the first page of `values`, and the keys of the second page. */
  readonly cursor: string
  readonly nextKeys: readonly unknown[]
  /** Of a watch of `values`, from before the writes that n3 has missed. */
  readonly watchCursor?: string
  readonly tokens?: { readonly reader: string; readonly revoked: string }
  readonly lock?: { readonly lease: string; readonly version: number }
  /** The lock, the sessions and the touched value have a TTL, which cannot exceed ten years. They last at least until then. */
  readonly lastsUntilMs: number
}

export const MEMBERS = ['n1', 'n2', 'n3'] as const

/** Sets up the node whose directory in the folder has its name. `ports` are those for clients and for peers. */
export function nodeIn(
  folder: string,
  name: string,
  ports: readonly number[],
  flags: readonly string[],
  more: Partial<NodeSetup> = {},
): TestNode {
  const secret = ['--secret-file', join(folder, 'secret')]
  const [port, peerPort] = ports as [number, number]
  return new TestNode({
    name,
    port,
    peerPort,
    directory: join(folder, name),
    flags: [...secret, ...flags],
    ...more,
  })
}
