/** A node whose request ids have wrapped, so that it meets those of its first requests again. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Watch } from '../../../../src/node/1-base/api/requests.js'
import { imposeLimits } from '../../../generated/sim/drawn-limits.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

function ageing(size: number) {
  const cluster = new ScriptedCluster(size)
  const [host, ...others] = cluster.hosts
  let last = 1_000_000
  cluster.start(others)
  cluster.options = { idCandidate: () => ++last }
  cluster.start([host!])
  cluster.settle()
  const wrap = () => {
    last = 0
  }
  return { cluster, host: host!, wrap }
}

test('a watch goes on when the ids of its subscriptions come round again', (t) => {
  const { cluster, host, wrap } = ageing(3)
  const watches = ['old', 'new'].map((key) => {
    const request = {
      bucket: BUCKET,
      prefix: Buffer.from(key),
      exact: false,
      initial: false,
      cursor: undefined,
    }
    wrap()
    const watch = cluster.ask<Watch>(host, (node, _, done) => done(node.watch(request, () => {}))) as Watch
    cluster.wait(1_000)
    return watch
  })
  const changed: string[] = []
  const read = () => {
    for (const watch of watches)
      for (let event = watch.next(); event !== undefined; event = watch.next())
        if (event.type === 'change') changed.push(Buffer.from(event.key).toString())
  }
  for (const key of ['other', 'old', 'new']) {
    cluster.write(host, 'put', key)
    for (let step = 0; step < 10; step++) {
      host.process!.enter('read', read)
      cluster.wait(100)
    }
  }
  t.deepEqual(changed, ['old', 'new'])
})

test('a forwarded write is not taken for a duplicate of one from the last lap of ids', (t) => {
  const restore = imposeLimits({ forwardMemoryMs: 10_000 })
  try {
    const { cluster, host, wrap } = ageing(5)
    for (let lap = 0; lap < 2; lap++) {
      wrap()
      const beganMs = cluster.timeline.nowMs
      for (const key of 'abcdefghijkl') cluster.write(host, 'put', key)
      t.true(cluster.timeline.nowMs - beganMs < 1_000)
      cluster.wait(limits.forwardMemoryMs)
    }
    t.true(host.node!.measurements().get('requests_forwarded_total')! > 0)
  } finally {
    restore()
  }
})
