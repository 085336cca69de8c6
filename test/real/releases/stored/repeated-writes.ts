/** Writes that the maker of an archive makes, and that the test makes again on the old data. */
import { createHash } from 'node:crypto'
import type { TestNode } from '../../../support/processes/test-node.js'
import { ask } from './contents.js'

const JSON_TYPE = { 'content-type': 'application/json' }

export async function putExactly(node: TestNode, key: string, body: string): Promise<void> {
  const path = `/v1/kv/values/${key}`
  const context = String((await ask(node, 'GET', path)).headers['rotunda-context'])
  await ask(node, 'PUT', path, {
    body,
    headers: { 'rotunda-context': context, 'rotunda-if-unchanged': 'true' },
  })
}

/** Adds 1 to the document's `count` by an exact update. Returns the stored count. */
export async function incrementExactly(node: TestNode, key: string): Promise<number> {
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
  const request = { headers: JSON_TYPE, body: JSON.stringify({ update }) }
  return JSON.parse(`${(await ask(node, 'PATCH', `${path}?return=body`, request)).body}`).count
}

/** Creates two atomic keys, with a chosen idempotency key and a made-up one. A repeat rejects unless it is recognised. */
export async function createNamed(node: TestNode): Promise<void> {
  for (const [key, operation] of Object.entries({ chosen: 'event-1', 'made-up': 'attempt~' })) {
    const headers = { ...JSON_TYPE, 'if-none-match': '*', 'rotunda-operation': operation }
    await ask(node, 'PUT', `/v1/atomic/names/${key}`, { headers, body: '{}' })
  }
}
