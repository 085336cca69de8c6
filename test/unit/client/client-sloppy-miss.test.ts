import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'

test('an update that runs again takes a miss for a delete only if it is not sloppy', async (t) => {
  for (const [sloppy, code] of [
    [true, 'QUORUM_UNMET'],
    [undefined, 'DOCUMENT_CHANGED'],
  ] as const) {
    const versions = [{ value: Buffer.from('{"n":1}'), contentType: 'application/json', meta: {} }]
    const answers = [
      { status: 'value', context: 'c', versions },
      { status: 'error', code: 'STALE_READ', message: 'played', written: 'no' },
      { status: 'missing', sloppy },
    ]
    const db = new Client(nodePlatform, new LocalTargets((_, answer) => answer(answers.shift()!)), {})
    const update = db.documents('b', { rerun: true }).update('k', () => ({ n: 2 }))
    t.like(await t.throwsAsync(update), { code, isRetryable: sloppy === true })
    await db.close()
  }
})
