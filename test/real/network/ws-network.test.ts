import test from 'ava'
import { connect, helloOf, TestNode } from './network-node.js'
import { networkSuite } from './network-suite.js'
import { QUICK, WsWorld } from './ws-world.js'

// A full socket takes more only when a megabyte has left it. On a busy host, the relay needs many quick ticks for that.
// A link that is frozen for a few calls of `settle` must not count as silent.
const timing = { ...QUICK, stalledTicks: 100, silentTicks: 15 }

networkSuite(test, 'ws', async () => new WsWorld({ timing }))
networkSuite(test, 'ws in the clear', async () => new WsWorld({ timing, links: 'clear' }))

test.serial(
  'a peer that reads a backlog slowly, and has nothing to say, is not taken for silent',
  async (t) => {
    const world = new WsWorld({ links: 'clear' })
    t.teardown(() => world.close())
    const [a, b] = [new TestNode(world, helloOf('a')), new TestNode(world, helloOf('b'))]
    await Promise.all([a.start(), b.start()])
    await connect(world, a, b)
    world.freeze(a.id, b.id)
    // The frame takes 15 ticks, and 6 silent ones end a connection.
    const link = setInterval(() => world.trickle(a.id, b.id, 2_000), QUICK.tickMs)
    t.teardown(() => clearInterval(link))
    t.is(a.send(b, 'data', [Buffer.alloc(30_000)]), 'sent')
    await world.until(() => b.frames(a, 'data').length + a.count('down') > 0, 'the frame')
    t.is(a.count('down'), 0)
  },
)
