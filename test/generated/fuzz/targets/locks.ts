/** The value of a lock's key, which any client can write. */
import assert from 'node:assert/strict'
import { limits } from '../../../../src/common/limits.js'
import { afterStep, type LockStep, lockIn, lockText } from '../../../../src/common/values/lock-value.js'
import type { Target } from '../target.js'

const STEPS: readonly LockStep[] = [
  { step: 'acquire', lease: 'b', attempt: '1', label: 'host', ttlMs: 5, queues: true },
  { step: 'renew', lease: 'a', ttlMs: 0 },
  { step: 'release', lease: 'a' },
]

export const LOCKS: readonly Target[] = [
  {
    name: 'locks',
    seeds: () =>
      ['{"holder":"a 17 30000 - host 1","waiting":["b","c"]}', '{"holder":"a","waiting":[]}'].map((text) =>
        Buffer.from(text),
      ),
    /** No step throws, and what it writes fits into a key and has the same holder and queue when it is read. */
    run(bytes) {
      for (const step of STEPS) {
        const lock = afterStep(lockIn(bytes), step, 20)?.lock
        if (lock === undefined) continue
        const written = Buffer.from(lockText(lock))
        assert.ok(written.length <= limits.atomicValueBytes)
        const read = lockIn(written)!
        assert.deepEqual([read.holder.lease, read.waiting], [lock.holder.lease, lock.waiting])
      }
    },
  },
]
