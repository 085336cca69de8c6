/** Commands repeat a write that a paused node has refused. */
import test from 'ava'
import { ask } from '../../../src/cli/remote/http.js'
import { type Failure, toldOf } from '../../../src/common/errors.js'
import { WAS_PAUSED } from '../../../src/protocol/liveness/pause-mark.js'
import { json, node } from './answering-server.js'

/** The last status, and the bodies that a node gets if it refuses so many times. */
async function putRefused(times: number, failure: Failure): Promise<[status: number, bodies: string[]]> {
  const body = JSON.stringify({ error: { code: failure.code, ...toldOf(failure, true) } })
  const { url, asked } = await node(() =>
    times-- > 0 ? { status: 503, headers: json, body } : { status: 204 },
  )
  const { status } = await ask(new URL(url), { method: 'PUT', path: '/v1/kv/b/k', body: Buffer.from('v') })
  return [status, asked.map(({ body }) => `${body}`)]
}

test('a write that a paused node has refused is sent again, five times in all', async (t) => {
  t.deepEqual(await putRefused(2, WAS_PAUSED), [204, Array(3).fill('v')])
  t.deepEqual(await putRefused(9, WAS_PAUSED), [503, Array(5).fill('v')])
})

test('a write that has failed for another reason is not sent again', async (t) => {
  for (const code of ['NOT_READY', 'QUORUM_UNMET'] as const)
    t.deepEqual(await putRefused(1, { status: 'error', code }), [503, ['v']])
})
