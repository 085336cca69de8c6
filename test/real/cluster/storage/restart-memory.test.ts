import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import test from 'ava'
import { startNode } from '../../../../src/embedded/start-node.js'
import type { StorageGuard } from '../../../../src/node/1-base/storage/index.js'
import { RunningNode } from '../../../../src/node/7-assembly/running.js'
import { until } from '../../../support/processes/until.js'
import { scratchFolder } from '../../../support/scratch.js'

test('a restart after a repair keeps nothing of the closed run in memory', async (t) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  // Nearly every part of a run refers to its guard.
  const guards: WeakRef<StorageGuard>[] = []
  const { begin } = RunningNode.prototype
  RunningNode.prototype.begin = function () {
    guards.push(new WeakRef(this.parts.guard))
    begin.call(this)
  }
  const data = scratchFolder(t)
  const node = await startNode({
    name: 'n1',
    data,
    engine: 'rocksdb',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.teardown(() => node.stop())
  for (let runs = 1; runs <= 4; runs++) {
    guards.at(-1)!.deref()!.repair()
    await until('it runs again', () => guards.length > runs)
  }
  await until('the closed runs are freed', () => {
    collect()
    return guards.slice(0, -1).every((guard) => guard.deref() === undefined)
  })
  t.is(guards.at(-1)!.deref()!.state, 'open')
})
