import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'

test('an update that runs again takes a miss for a delete only if it is not sloppy', async (t) => {
  const miss = { status: 'missing' }
  for (const [before, sloppy, code] of [
    [[], true, 'QUORUM_UNMET'],
    [[miss], true, 'QUORUM_UNMET'],
    [[miss], undefined, 'DOCUMENT_CHANGED'],
  ] as const) {
    const versions = [{ value: Buffer.from('{"n":1}'), contentType: 'application/json', meta: {} }]
    const answers = [
      { status: 'value', context: 'c', versions },
      { status: 'error', code: 'STALE_READ', message: 'played', written: 'no' },
      ...before,
      { ...miss, sloppy },
    ]
    const db = new Client(nodePlatform, new LocalTargets((_, answer) => answer(answers.shift()!)), {})
    const update = db.documents('b', { rerun: true }).update('k', () => ({ n: 2 }))
    t.like(await t.throwsAsync(update), { code, isRetryable: sloppy === true })
    await db.close()
  }
})

test('an update that runs again asks a quorum if one owner lacks the document', async (t) => {
  const versions = [{ value: Buffer.from('{"n":1}'), contentType: 'application/json', meta: {} }]
  const found = { status: 'value', context: 'c', versions }
  const answers = [
    found,
    { status: 'error', code: 'STALE_READ', message: 'played', written: 'no' },
    { status: 'missing' },
    found,
    { status: 'written', context: 'd' },
  ]
  const quorums: unknown[] = []
  const targets = new LocalTargets(({ op, r }, answer) => {
    if (op === 'get') quorums.push(r)
    answer(answers.shift()!)
  })
  await using db = new Client(nodePlatform, targets, {})
  const updated = await db.documents('b', { rerun: true }).update('k', () => ({ n: 2 }), { r: 'one' })
  t.deepEqual(updated.value, { n: 2 })
  t.deepEqual(quorums, ['one', 'one', 'quorum'])
})

test('an update that runs again trusts a miss if its own r names a majority', async (t) => {
  for (const r of ['quorum', 'local', 'all'] as const) {
    const versions = [{ value: Buffer.from('{"n":1}'), contentType: 'application/json', meta: {} }]
    const answers = [
      { status: 'value', context: 'c', versions },
      { status: 'error', code: 'STALE_READ', message: 'played', written: 'no' },
      { status: 'missing' },
      { status: 'missing', sloppy: true },
    ]
    await using db = new Client(nodePlatform, new LocalTargets((_, answer) => answer(answers.shift()!)), {})
    const update = db.documents('b', { rerun: true }).update('k', () => ({ n: 2 }), { r })
    await t.throwsAsync(update, { code: 'DOCUMENT_CHANGED' }, r)
  }
})
