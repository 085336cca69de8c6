/** The load generator of `rotunda bench`, with a scripted client. */
import test from 'ava'
import { resultJson, resultText } from '../../../src/cli/commands/bench/bench.js'
import { Load, type Workload } from '../../../src/cli/commands/bench/load.js'
import type { Client } from '../../../src/client/client.js'
import { RotundaError } from '../../../src/client/errors.js'
import { NEVER_MS } from '../../support/processes/until.js'

type Answer = (op: unknown, index: number) => Promise<unknown> | undefined

function clientThat(answer: Answer): Client {
  let calls = 0
  const call = async ({ op }: { readonly op: unknown }) => await answer(op, calls++)
  return { call, deadline: () => undefined, operation: () => 'o' } as unknown as Client
}

const WISH: Workload = {
  ...{ bucket: 'b', keyOf: String, keys: 10, valueBytes: 8, reads: 0.5, inFlight: 1, rate: undefined },
  seconds: 0.5,
}
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const ELSEWHERE = { busy: 0, isLocal: false }

test('what was due while the cluster stood still has waited since then', async (t) => {
  const load = new Load(
    clientThat((_, index) => (index === 0 ? sleep(250) : undefined)),
    { ...WISH, reads: 1, rate: 200, seconds: 3 },
  )
  await load.run()
  t.true(load.reads.count > 50 && load.reads.count <= 600, `${load.reads.count}`)
  // Fifty were due in that quarter of a second.
  t.true(load.reads.percentile(96) > 50_000, `${load.reads.percentile(96)}`)
})

test('what is due and never sent is counted', async (t) => {
  const workload = { ...WISH, rate: 1_000 }
  const load = new Load(
    clientThat(() => sleep(50)),
    workload,
  )
  await load.run()
  t.true(load.unsent > 400, `${load.unsent}`)
  t.regex(
    resultText(load, workload, ELSEWHERE),
    /more were due and never sent: 1 under way do not reach 1000/,
  )
})

test('failures are counted by their codes, and no latencies', async (t) => {
  const client = clientThat(async (op, index) => {
    await sleep(1)
    if (index === 99) load.stop()
    if (op === 'put') throw new RotundaError({ code: 'OVERLOADED', message: 'busy' })
  })
  const load: Load = new Load(client, { ...WISH, seconds: NEVER_MS / 1000 })
  await load.run()
  t.true(load.reads.count + load.failures <= 100, 'no call begins after the stop')
  t.deepEqual([...load.failed.keys()], ['OVERLOADED'])
  t.is(load.writes.count, 0)
  t.true(load.reads.count > 0)
  t.regex(resultText(load, WISH, ELSEWHERE), /\n\d+ failed: OVERLOADED \d+$/)
  t.like(resultJson(load, WISH, ELSEWHERE), { failed: { OVERLOADED: load.failures }, unsent: 0, remarks: [] })
})
