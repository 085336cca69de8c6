/** Helpers for storage tests: write keys, read them back, and find files on a node's disk. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Ask, http, kv, type Reply } from './http.js'
import type { TestNode } from './test-node.js'
import { until } from './until.js'

export const BUCKET = 'stored'
const VALUE = 'v'.repeat(300)

export function keysOf(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${name}-${index}`)
}

export async function putAll(node: TestNode, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const { status, body } = await http('PUT', kv(node.url, BUCKET, key), { body: `${key} ${VALUE}` })
    if (status !== 204) throw new Error(`PUT ${key}: ${status} ${body}`)
  }
}

/** The keys that this node does not return as written. */
export async function wrong(node: TestNode, keys: readonly string[], query = ''): Promise<string[]> {
  const found: string[] = []
  for (const key of keys) {
    const { status, body } = await http('GET', kv(node.url, BUCKET, key, query))
    if (status !== 200 || body.toString() !== `${key} ${VALUE}`) found.push(`${key}: ${status}`)
  }
  return found
}

/** For r=all and w=all. Repeats a refusal, because a node that stalls for a second is suspected. */
export async function httpToAll(method: string, url: string, ask: Ask = {}): Promise<Reply> {
  let reply!: Reply
  await until(`all owners answer ${method} ${url}`, async () => {
    reply = await http(method, url, ask)
    return reply.status !== 503 || !reply.body.includes('QUORUM_UNMET')
  })
  return reply
}

/** The largest file of its database with such a name. */
export function fileOf(node: TestNode, name: RegExp, core = 1): string {
  const rows = join(node.setup.directory, core === 1 ? '' : `core-${core}`, 'rows')
  const paths = readdirSync(rows)
    .filter((each) => name.test(each))
    .map((each) => join(rows, each))
  return paths.sort((one, other) => statSync(other).size - statSync(one).size)[0]!
}

/** Longer than a node waits before it writes down how far its commits go. */
const RECORDED_MS = 600

/** Waits until the node has recorded how far its commits go. It cannot detect log loss before that. */
export async function recorded(node: TestNode): Promise<void> {
  const since = Date.now()
  await until('it has recorded its last commit', async () => {
    const writtenMs = statSync(join(node.setup.directory, 'boots')).mtimeMs
    return Date.now() - Math.max(since, writtenMs) > RECORDED_MS
  })
}

/** How many of these random values are in a file below the directory. A compressor may change the ends of one. */
export function foundInFiles(directory: string, values: readonly Buffer[]): number {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).flatMap((name) => {
    try {
      return /(reserve|LOCK|lock\.mdb)$/.test(name) ? [] : [readFileSync(join(directory, name))]
    } catch {
      // It is a directory, or was deleted meanwhile.
      return []
    }
  })
  return values.filter((value) => files.some((file) => file.includes(value.subarray(16, 40)))).length
}
