/** Writes that the maker of an archive makes, and that the test makes again on the old data. */
import { createHash } from 'node:crypto'
import type { Reply } from '../../../support/processes/http.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { ask } from './contents.js'

const JSON_TYPE = { 'content-type': 'application/json' }

export async function putExactly(node: TestNode, key: string, body: string, headers = {}): Promise<void> {
  const path = `/v1/kv/values/${key}`
  const context = String((await ask(node, 'GET', path)).headers['rotunda-context'])
  await ask(node, 'PUT', path, {
    body,
    headers: { ...headers, 'rotunda-context': context, 'rotunda-if-unchanged': 'true' },
  })
}

/** Adds 1 to the document's `count` by an exact update. Returns the stored count. */
export async function incrementExactly(node: TestNode, key: string, named = {}): Promise<number> {
  const path = `/v1/kv/values/${encodeURIComponent(key)}`
  const { body, headers } = await ask(node, 'GET', path)
  const from = JSON.parse(`${body}`)
  const update = {
    from,
    to: { count: from.count + 1 },
    context: headers['rotunda-context'],
    seen: headers['rotunda-seen'],
    digest: createHash('md5').update(body).digest('hex'),
  }
  const request = { headers: { ...JSON_TYPE, ...named }, body: JSON.stringify({ update }) }
  return JSON.parse(`${(await ask(node, 'PATCH', `${path}?return=body`, request)).body}`).count
}

/** Creates two atomic keys, with a chosen idempotency key and a made-up one. A repeat rejects unless it is recognised. */
export async function createNamed(node: TestNode): Promise<void> {
  for (const [key, operation] of Object.entries({ chosen: 'event-1', 'made-up': 'attempt~' })) {
    const headers = { ...JSON_TYPE, 'if-none-match': '*', 'rotunda-operation': operation }
    await ask(node, 'PUT', `/v1/atomic/names/${key}`, { headers, body: '{}' })
  }
}

/** Names an exact update. Each result under that name has a digest of its own. */
export function chosenUpdate(digest: string): object {
  return { 'rotunda-operation': 'update-1', 'rotunda-operation-digest': digest }
}

/** Replaces the value of `kept`, and keeps its expiry. */
export async function putKeepingExpiry(node: TestNode, body: string): Promise<void> {
  const { headers } = await ask(node, 'GET', '/v1/kv/values/kept')
  await ask(
    node,
    'PUT',
    `/v1/kv/values/kept?expiresAt=${encodeURIComponent(`${headers['rotunda-expires']}`)}`,
    {
      body,
      headers: { 'rotunda-context': String(headers['rotunda-context']), 'rotunda-keep-expiry': 'true' },
    },
  )
}

/** A transaction over two buckets with a chosen operation. It has no checks, so nothing else stops a repeat. */
export function openAccounts(node: TestNode, query = ''): Promise<Reply> {
  const writes = [
    { bucket: 'names', key: 'bo', value: btoa('{"id":6}') },
    { bucket: 'accounts', key: 'bo', value: btoa('10') },
    { bucket: 'accounts', key: 'closed', value: btoa('5') },
  ]
  return node.request('POST', `/v1/transactions?timeout=30000${query}`, {
    timeoutMs: 60_000,
    headers: { ...JSON_TYPE, 'rotunda-operation': 'opening-1' },
    body: JSON.stringify({ writes }),
  })
}
