import { AsyncLocalStorage } from 'node:async_hooks'
import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import * as fc from 'fast-check'
import { sha256 } from '../../../src/adapters/sha-256.js'
import { Turns } from '../../../src/adapters/turns.js'
import { limits } from '../../../src/common/limits.js'

test("the hash of long keys is Node's SHA-256", async (t) => {
  const agrees = (bytes: Uint8Array) => t.is(sha256(bytes), createHash('sha256').update(bytes).digest('hex'))
  for (let length = 0; length <= 130; length++) agrees(new Uint8Array(length).fill(255))
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 3_000, size: 'max' }), agrees))
})

test('only adjacent calls of one kind share a turn, and a failure does not stop later ones', async (t) => {
  const turns = new Turns(60_000)
  const join = async (_: string, items: number[]) => items.join()
  const fail = () => turns.alone('k', () => Promise.reject(new Error('no'))).catch(() => 'failed')
  const add = (item: number) => turns.shared('k', item, join)
  t.deepEqual(await Promise.all([add(1), add(2), add(3), fail(), add(4)]), ['1', '2,3', '2,3', 'failed', '4'])
})

test('a call whose time has passed in the queue is not sent', async (t) => {
  const turns = new Turns(1)
  void turns.alone('k', () => sleep(20))
  await t.throwsAsync(
    turns.alone('k', async () => t.fail()),
    { code: 'TIMEOUT' },
  )
})

test('the calls that wait are bounded', async (t) => {
  const turns = new Turns(60_000)
  const perform = async () => {}
  for (let count = 0; count <= limits.storeWaitingCalls; count++) void turns.shared('k', 0, perform)
  await t.throwsAsync(turns.shared('k', 0, perform), { code: 'OVERLOADED' })
  await turns.settled()
  await t.notThrowsAsync(Promise.all([turns.shared('k', 0, perform), turns.shared('k', 0, perform)]))
})

test('a shared turn runs in the context of its last call, and each caller goes on in its own', async (t) => {
  const [requests, turns] = [new AsyncLocalStorage<string>(), new Turns(60_000)]
  const perform = async () => requests.getStore()
  const call = async () => [await turns.shared('k', undefined, perform), requests.getStore()].join()
  t.deepEqual(await Promise.all(['a', 'b', 'c'].map((name) => requests.run(name, call))), [
    'a,a',
    'c,b',
    'c,c',
  ])
})
