/** Clients change documents on real nodes while one is killed. */
import test from 'ava'
import { connect, type RotundaError } from '../../../../src/client/node.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { until } from '../../../support/processes/until.js'

test('every change counts once, and only one that its document may have forgotten fails', async (t) => {
  const { nodes } = await ProcessCluster.start(t, { flags: ['--engine', 'memory'] })
  const urls = nodes.map(({ url }) => url)
  const keys = Array.from({ length: 12 }, (_, number) => `k${number}`)
  const failures: RotundaError[] = []
  let acknowledged = 0
  let retried = 0
  let isGoing = true
  const load = async (transport: 'websocket' | 'http'): Promise<void> => {
    const onEvent = ({ type }: { type: string }) => (retried += Number(type === 'retried'))
    await using db = await connect(urls, { transport, timeoutMs: 60_000, onEvent })
    const count = async (key: string): Promise<void> => {
      while (isGoing)
        await db
          .documents('b')
          .change(key, { increment: { n: 1 } })
          .then(
            () => acknowledged++,
            (error) => failures.push(error),
          )
    }
    // Three callers of each key, so that changes share writes.
    await Promise.all([...keys, ...keys, ...keys].map(count))
  }
  const loads = Promise.all([load('websocket'), load('http')])
  const goesOn = (before = acknowledged) => until('changes go on', () => acknowledged > before + 500)
  await goesOn()
  await nodes[1]!.kill()
  await goesOn()
  isGoing = false
  await loads

  await using db = await connect(urls, { timeoutMs: 60_000 })
  const reads = await db.documents<{ n: number }>('b').getMany(keys)
  const total = reads.reduce((sum, { value }) => sum + value!.n, 0)
  t.true(retried > 0)
  for (const error of failures) t.like(error, { code: 'REPEAT_TOO_LATE', isIndeterminate: true })
  t.true(total >= acknowledged && total <= acknowledged + failures.length, `${total} for ${acknowledged}`)
})
