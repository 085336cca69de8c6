/** Rotunda with its defaults, unless the plan has `resolve`. */
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as ownClient from '../../../src/client/node.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import { atEnd } from '../../support/harness/run.js'
import { eventually } from '../peers/programs.js'
import { type Database, type Fields, PAGE_RECORDS, type Plan, TIMEOUT_MS } from './database.js'

/** A prefix is one group, as it is one partition in Cassandra. */
const RECORDS = 'records@grouped'

export async function startRotunda(
  { nodes, tables, hasSmallCaches, resolve: rule }: Plan & { readonly resolve?: 'newest' },
  options: ClusterOptions = {},
): Promise<Database> {
  // RocksDB's block cache and write buffer have 64 MiB each.
  const moreArguments = [
    ...(options.moreArguments ?? []),
    ...(hasSmallCaches ? ['--cache-bytes', '4MiB'] : []),
  ]
  const cluster = await Cluster.start({ ...options, nodes, moreArguments })
  for (const url of cluster.urls) {
    await eventually(() => request(`${url}/health/settled`))
    for (const bucket of rule === undefined ? [] : [RECORDS, 'orders'])
      await request(`${url}/v1/buckets/${bucket}`, { method: 'PUT', body: JSON.stringify({ resolve: rule }) })
  }
  const { connect }: typeof ownClient =
    options.build === undefined
      ? ownClient
      : await import(pathToFileURL(resolve(options.build, 'dist/src/client/node.js')).href)
  const db = await connect(cluster.urls, { timeoutMs: TIMEOUT_MS })
  atEnd(() => db.close())
  const records = db.bucket<Fields>(RECORDS)
  const documents = db.documents<Fields>('documents')
  const orders = db.bucket<Fields>('orders')
  const buckets = { records, documents, orders }
  if (tables.includes('orders')) await orders.index('status').create()
  return {
    directory: cluster.directory,
    pids: () => cluster.pids,
    write: (table, key, fields) => buckets[table].set(key.join('/'), fields),
    read: async (key) => (await records.get(key.join('/'))).value,
    change: (key, field, text) => documents.change(key.join('/'), { set: { [field]: text } }),
    newest: (owner) =>
      records.page({ prefix: `${owner}/`, reverse: true, limit: PAGE_RECORDS }).then(valuesOf),
    matches: (equals) => orders.index('status').page({ equals, limit: PAGE_RECORDS }).then(valuesOf),
  }
}

function valuesOf({ entries }: ownClient.Page<Fields>): Fields[] {
  return entries.map(([, value]) => value)
}

async function request(url: string, init?: RequestInit): Promise<void> {
  const answer = await fetch(url, init)
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${url} answered ${answer.status}: ${text}`)
}
