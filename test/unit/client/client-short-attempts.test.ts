import test from 'ava'
import { NodeStanding } from '../../../src/client/transport/node-health.js'
import { MAY_BE_SHORT, ShortAttempts } from '../../../src/client/transport/short-attempts.js'
import type { Fields, Target } from '../../../src/client/transport/target.js'

const PUT = { op: 'put', context: 'seen' }

function afterQuickWrite() {
  const [attempts, target] = [new ShortAttempts(), { standing: new NodeStanding() } as unknown as Target]
  attempts.took(PUT, target, 5)
  const begins = (fields: Fields = PUT) => attempts.begin(fields, target)
  return { attempts, target, begins }
}

test('only a small, unordered write of a plain key gets a short attempt', (t) => {
  const short = [PUT, { op: 'put', replace: true }, { op: 'delete' }]
  const large = { ...PUT, value: new Uint8Array(100_000) }
  const others = [large, { op: 'change' }, { ...PUT, ordered: true }, { op: 'get' }, { op: 'atomic.put' }]
  t.deepEqual(
    [...short, ...others].filter((fields) => afterQuickWrite().begins(fields)),
    short,
  )
})

test('a node gets short attempts only after a quick write', (t) => {
  const { attempts, target, begins } = afterQuickWrite()
  t.false(attempts.begin(PUT, {} as Target))
  attempts.took(PUT, target, 100)
  t.true(begins(), 'one slow write may be the onset of a fault')
  attempts.took(PUT, target, 100)
  attempts.took({ op: 'delete' }, target, 1)
  attempts.took(PUT, target, 1, false)
  t.false(begins())
})

test('a quick write says nothing about another bucket or another w', (t) => {
  const { attempts, target, begins } = afterQuickWrite()
  const others = [
    { ...PUT, w: 'all' },
    { ...PUT, bucket: 'far' },
  ]
  t.deepEqual(others.map(begins), [false, false])
  for (const fields of others) attempts.took(fields, target, 5)
  t.deepEqual([...others, PUT].map(begins), [true, true, true])
})

test('a quick delete speaks only for the deletes of its bucket, until one takes too long', (t) => {
  const { attempts, target, begins } = afterQuickWrite()
  const writes = ['delete', 'put'].map((op) => ({ op, bucket: 'far' }))
  attempts.took(writes[0]!, target, 1)
  t.deepEqual(writes.map(begins), [true, false])
  for (const ms of [400, 1]) attempts.took(writes[0]!, target, ms)
  t.deepEqual(writes.map(begins), [false, false])
})

test('the write of an exact update is short, until it has met a rival', (t) => {
  const { begins } = afterQuickWrite()
  const change = { ...PUT, op: 'change', ordered: true }
  const writes = [change, { ...change, [MAY_BE_SHORT]: true }, { ...PUT, [MAY_BE_SHORT]: false }]
  t.deepEqual(writes.map(begins), [false, true, false])
})

test('a node that has turned slow alone gets short attempts, and one that was never quick none', (t) => {
  const { attempts, target, begins } = afterQuickWrite()
  const [near, far] = [{}, {}] as [Target, Target]
  for (const slow of [target, far]) attempts.took(PUT, slow, 100)
  attempts.took(PUT, near, 5)
  t.deepEqual([begins(), attempts.begin(PUT, far)], [true, false])
})

test('a node that a hedge has overtaken is avoided, unless the writes are slow too', (t) => {
  const isAvoided = (writeMs: number) => {
    const { attempts, target } = afterQuickWrite()
    for (const ms of [writeMs, writeMs]) attempts.took(PUT, target, ms)
    attempts.overtaken(target, 0)
    return target.standing!.isDoubted
  }
  t.deepEqual([5, 100].map(isAvoided), [true, false])
})

test('no attempt is short beside two sick nodes, or for a minute after a sloppy answer', (t) => {
  const attempts = new ShortAttempts()
  t.deepEqual([attempts.isPaused(1, 0), attempts.isPaused(2, 0)], [false, true])
  attempts.pause(0)
  t.deepEqual([attempts.isPaused(0, 59_000), attempts.isPaused(0, 60_000)], [true, false])
})

test('ten short attempts may be open or time out, and then one for twenty writes', (t) => {
  const { attempts, target, begins } = afterQuickWrite()
  const open = Array.from({ length: 100 }, () => begins()).filter(Boolean)
  t.is(open.length, 10)
  for (const _ of open) attempts.ended(target, true, 0)
  t.true(target.standing!.isDoubted)
  let timedOut = 0
  for (let write = 0; write < 1_010; write++) {
    attempts.took(PUT, target, 5)
    if (begins() && ++timedOut) attempts.ended(target, true, 0)
  }
  t.is(timedOut, 50)
})
