/** Plays one load in a process of its own, from one message until the next, which it answers with its figures. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { quantiles } from '../../support/harness/report.js'
import { LOADS, type Load } from './loads.js'
import type { Played } from './stage.js'

const [name, token, ...urls] = process.argv.slice(2) as [string, string, ...string[]]
const load = LOADS[name]!
const db = await connect(urls, { token, ...(load.transport && { transport: load.transport }) })
let turn = 0

async function play({ loops, thinkMs, step }: Load, stopped: AbortSignal): Promise<Played> {
  const [beganMs, stepsMs] = [performance.now(), [] as number[]]
  let failed = 0
  const loop = async () => {
    while (!stopped.aborted) {
      const startMs = performance.now()
      await step(db, turn++, { urls, token }).then(
        () => stepsMs.push(performance.now() - startMs),
        () => sleep(1, failed++),
      )
      if (thinkMs !== undefined) await sleep(thinkMs)
    }
  }
  await Promise.all(Array.from({ length: loops }, loop))
  return {
    rate: (1_000 * stepsMs.length) / (performance.now() - beganMs),
    p50: quantiles(stepsMs).p50,
    failed,
  }
}

process.on('disconnect', () => process.exit())
for (let said: unknown = 'ready'; ;) {
  process.send!(said as object)
  const [{ loops = load.loops }] = await once(process, 'message')
  const stop = new AbortController()
  process.once('message', () => stop.abort())
  ;[said] = await Promise.all([
    play({ ...load, loops }, stop.signal),
    load.beside && play(load.beside, stop.signal),
  ])
}
