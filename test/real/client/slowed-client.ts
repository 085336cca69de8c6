/** A client in this process whose requests take some turns of the event loop, and whose time never runs out. */
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Fields } from '../../../src/client/transport/target.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import type { TestServer } from '../../support/model/test-server.js'

export async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise(setImmediate)
}

/** `delay`: the turns before a request reaches the node. `expire` fires the timers that have been held back. */
export function slowedClient(server: TestServer, delay: (fields: Fields, sent: number) => number = () => 1) {
  const sent: Fields[] = []
  const heldBack = new Set<() => void>()
  const line = { underWay: 0 }
  const targets = new LocalTargets((fields, answer) => {
    line.underWay++
    void turns(delay(fields, sent.push(fields))).then(() =>
      server.api.perform(fields, (reply) => {
        line.underWay--
        answer(reply)
      }),
    )
  }, server.api.watch)
  const later: typeof nodePlatform.later = (ms, work, inBackground) => {
    if (ms < 100_000) return nodePlatform.later(ms, work, inBackground)
    heldBack.add(work)
    return { cancel: () => void heldBack.delete(work) }
  }
  const expire = () => {
    for (const work of [...heldBack]) if (heldBack.delete(work)) work()
  }
  return { db: new Client({ ...nodePlatform, later }, targets, { timeoutMs: 1_000_000 }), sent, line, expire }
}
