/** Reads a cluster over HTTP, in a form that is the same for every release. The maker of an archive and the test both do. */
import { createHash } from 'node:crypto'
import type { Ask, Reply } from '../../../support/processes/http.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import type { Has } from './archive.js'

export interface Version {
  readonly value: string
  readonly contentType: string
  readonly contentEncoding: string | null
  readonly meta: object
  readonly expiresAt: string | null
  readonly writtenAt: string
}

/** By key, in base64url if it is not UTF-8: its live siblings. */
export type Bucket = Readonly<Record<string, readonly Version[]>>

export interface AtomicValue {
  readonly value: string
  readonly expiresAt: string | null
  readonly etag: string
}

export interface Contents {
  readonly buckets: Readonly<Record<string, Bucket>>
  readonly atomic: Readonly<Record<string, AtomicValue>>
  /** A second atomic bucket, which transactions have written together with the first. */
  readonly accounts?: Contents['atomic']
  readonly properties: Readonly<Record<string, object>>
  /** By path: the keys that a listing or a query of an index gives. */
  readonly queries: Readonly<Record<string, unknown>>
}

/** Before 0.6.0 the name `orders@grouped` meant nothing, and its keys were placed like any others. */
const BUCKETS = ['values', 'orders@grouped', 'strict']

/** Rejects unless the node answers with a status below 400. */
export async function ask(node: TestNode, method: string, path: string, wish: Ask = {}): Promise<Reply> {
  const reply = await node.request(method, path, { timeoutMs: 60_000, ...wish })
  if (reply.status >= 400) throw new Error(`${method} ${path}: ${reply.status} ${reply.body}`)
  return reply
}

export async function contentsOf(node: TestNode, has: Has): Promise<Contents> {
  const queries = [
    '/v1/kv/orders@grouped?prefix=ann/',
    ...(has('indexes') ? ['/v1/kv/values?index=status&equals=%22paid%22', '/v1/atomic/names?index=id'] : []),
    ...(has('groups') ? ['/v1/kv/orders@grouped?index=total&grouped=true&prefix=ann/'] : []),
    ...(has('indexesOfFields') ? ['/v1/kv/values?index=.status,.round&equals=[%22paid%22]&from=0'] : []),
  ]
  return {
    buckets: await byName(BUCKETS, (name) => bucketOf(node, name)),
    atomic: has('atomicKeys') ? await atomicOf(node, 'names') : {},
    ...(has('transactions') && { accounts: await atomicOf(node, 'accounts') }),
    properties: await byName(['strict', 'cache', 'reset'], (name) => propertiesOf(node, name)),
    queries: await byName(queries, (path) => keysOf(node, path)),
  }
}

/** Lists the bucket, and then reads each key by itself, since the two look for a key in different ways. */
export async function bucketOf(node: TestNode, bucket: string): Promise<Bucket> {
  const read: Record<string, Version[]> = {}
  for (const key of await keysOf(node, `/v1/kv/${bucket}?limit=1000`)) {
    const key64 = typeof key === 'string' ? base64url(key) : key.key64
    const { body } = await ask(node, 'GET', `/v1/kv64/${base64url(bucket)}/${key64}?versions=true`)
    const { versions } = JSON.parse(`${body}`) as { versions: (Version & { deleted?: boolean })[] }
    read[typeof key === 'string' ? key : key64] = versions
      .filter(({ deleted }) => !deleted)
      .map(({ value, contentType, contentEncoding = null, meta, expiresAt = null, writtenAt }) => {
        return {
          value: shown(Buffer.from(value, 'base64')),
          contentType,
          contentEncoding,
          meta,
          expiresAt,
          writtenAt,
        }
      })
      .sort((one, other) => (one.value < other.value ? -1 : 1))
  }
  return read
}

export async function atomicOf(node: TestNode, bucket: string): Promise<Contents['atomic']> {
  return byName((await keysOf(node, `/v1/atomic/${bucket}?limit=1000`)) as string[], async (key) => {
    const { body, headers } = await ask(node, 'GET', `/v1/atomic/${bucket}/${key}`)
    return {
      value: shown(body),
      expiresAt: headers['rotunda-expires']?.toString() ?? null,
      etag: headers.etag!,
    }
  })
}

/** Watches `values` from a cursor, or from the beginning, until the watch has caught up. */
export async function watch({ url }: TestNode, from: string): Promise<{ keys: string[]; cursor: string }> {
  const headers = { accept: 'text/event-stream' }
  const { body } = await fetch(`${url}/v1/kv/values?cursor=${encodeURIComponent(from)}`, { headers })
  let text = ''
  for await (const part of body!.pipeThrough(new TextDecoderStream())) {
    text += part
    const cursor = /^event: ready\nid: (.+)\n/m.exec(text)?.[1]
    if (cursor !== undefined)
      return { keys: Array.from(text.matchAll(/"key":"(.*?)"/g), ([, key]) => key!), cursor }
  }
  throw new Error(`the watch has ended: ${text.slice(-500)}`)
}

/** The id, the members and the ring of a cluster. */
export async function layoutOf(node: TestNode): Promise<unknown> {
  type Member = Record<'name' | 'id' | 'weight' | 'zone' | 'status', unknown>
  const { clusterId, n, members } = await node.json<{ clusterId: string; n: number; members: Member[] }>(
    '/v1/cluster',
  )
  const { partitions } = await node.json('/v1/cluster/ring')
  const listed = members.map(({ name, id, weight, zone, status }) =>
    [name, id, weight, zone, status].join(' '),
  )
  return { clusterId, n, members: listed.sort(), partitions }
}

export async function hintsOf(nodes: readonly TestNode[]): Promise<number> {
  const views = await Promise.all(nodes.map((node) => node.json<{ pendingHints: number }>('/v1/cluster')))
  return views.reduce((sum, { pendingHints }) => sum + pendingHints, 0)
}

/** Waits until these nodes are ready, and each sees exactly these members up. */
export async function untilUp(nodes: readonly TestNode[], count = nodes.length): Promise<void> {
  for (const node of nodes) {
    await node.untilReady()
    await until(`${node.setup.name} sees ${count} members up`, async () => {
      const { members } = await node.json<{ members: { status: string; liveness: string }[] }>('/v1/cluster')
      const up = members.filter(({ status, liveness }) => status === 'member' && /^(self|up)$/.test(liveness))
      return up.length === count
    })
  }
}

/** Releases before `resolve` and `ttlSeconds` acted as their defaults do. */
async function propertiesOf(node: TestNode, bucket: string): Promise<object> {
  const { r, w, sloppy, resolve = 'siblings', ttlSeconds = null } = await node.json(`/v1/buckets/${bucket}`)
  return { r, w, sloppy, resolve, ttlSeconds }
}

async function keysOf(node: TestNode, path: string): Promise<(string | { key64: string })[]> {
  const keys = []
  for (let next = ''; ;) {
    const page = JSON.parse(`${(await ask(node, 'GET', `${path}&timeout=30000${next}`)).body}`)
    keys.push(...page.keys)
    if (page.cursor === null) return keys
    next = `&cursor=${encodeURIComponent(page.cursor)}`
  }
}

async function byName<T>(
  names: readonly string[],
  read: (name: string) => Promise<T>,
): Promise<Record<string, T>> {
  const found: Record<string, T> = {}
  for (const name of names) found[name] = await read(name)
  return found
}

function shown(value: Buffer): string {
  if (value.length <= 200) return value.toString('latin1')
  return `${value.length} bytes, SHA-256 ${createHash('sha256').update(value).digest('hex')}`
}

export function base64url(name: string | Buffer): string {
  return Buffer.from(name).toString('base64url')
}
