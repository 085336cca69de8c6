/** What tests of expiry and of the stores share: one real node in this process. */
import test from 'ava'
import { connect } from '../../../src/client/node.js'
import { startNode } from '../../../src/index.js'
import { fetchWrite } from '../../support/processes/http.js'

export const HOUR_MS = 3_600_000
const PATIENT = { timeoutMs: 60_000 }

export const node = await startNode({
  name: 'a',
  engine: 'memory',
  listen: '127.0.0.1:0',
  peerListen: '127.0.0.1:0',
})
export const db = await connect(node.url, PATIENT)
export const overHttp = await connect(node.url, { ...PATIENT, transport: 'http' })

test.after.always(async () => {
  await Promise.all([db.close(), overHttp.close()])
  await node.stop()
})

let buckets = 0

/** The name of a bucket that no other test uses. */
export async function newBucket(properties?: object): Promise<string> {
  const name = `bucket${buckets++}`
  if (properties === undefined) return name
  const headers = { 'Content-Type': 'application/json' }
  const answer = await fetchWrite(`${node.url}/v1/buckets/${name}`, {
    method: 'PUT',
    headers,
    body: JSON.stringify(properties),
  })
  if (!answer.ok) throw new Error(await answer.text())
  return name
}

/** Whole hours until then, so that a slow machine makes no difference. */
export function hoursLeft(end: Date | string | null | undefined): number | undefined {
  return end ? Math.round((new Date(end).getTime() - Date.now()) / HOUR_MS) : undefined
}
