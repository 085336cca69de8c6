/** One test cluster for all tests of a file. They run one after the other, and each finds it whole. */
import test from 'ava'
import { type Client, connect, type Database } from '../../../src/client/node.js'
import { type NodeName, startTestCluster } from '../../../src/testing/index.js'

export const HOUR_MS = 3_600_000
/** A generous timeout for a busy host. */
const PATIENT = { timeoutMs: 60_000 }

export const cluster = await startTestCluster()
const through = (name: NodeName): Promise<Client> =>
  connect(cluster.node(name).url, { ...PATIENT, direct: false })

/** `db` uses all nodes. `n1` and `n3` use one each, also while it is cut off. */
export const [db, n1, n3] = await Promise.all([connect(cluster.urls, PATIENT), through('n1'), through('n3')])

let isFaulty = false

test.afterEach.always(async () => {
  if (isFaulty) await heal()
})

test.after.always(async () => {
  await Promise.all([db, n1, n3].map((client) => client.close()))
  await cluster.stop()
})

export function cut(name: NodeName): void {
  isFaulty = true
  cluster.cut(name)
}

export function pause(name: NodeName): void {
  isFaulty = true
  cluster.pause(name)
}

export async function heal(): Promise<void> {
  isFaulty = false
  await cluster.heal()
}

/** What `open` gives on n1 and on n3: the two sides of `cut('n3')`. */
export function sides<Bucket>(open: (db: Database) => Bucket): [Bucket, Bucket] {
  return [open(n1), open(n3)]
}

export function times<Result>(length: number, call: (index: number) => Promise<Result>): Promise<Result[]> {
  return Promise.all(Array.from({ length }, (_, index) => call(index)))
}

/** Whole hours until then, so that a slow machine makes no difference. */
export function hoursLeft({ expiresAt }: { readonly expiresAt?: Date | undefined }): number | undefined {
  return expiresAt && Math.round((expiresAt.getTime() - Date.now()) / HOUR_MS)
}
