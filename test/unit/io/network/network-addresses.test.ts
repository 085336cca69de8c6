/** Which addresses the members of a cluster can dial. Addresses of other hosts are only compared here, never dialled. */
import { networkInterfaces } from 'node:os'
import test, { type ExecutionContext } from 'ava'
import { whyUnreachable } from '../../../../src/io/network/loopback.js'
import { WsNetwork } from '../../../../src/io/network/ws-network.js'
import type { AddressFault, Hello } from '../../../../src/ports/network.js'
import { wsOptions } from '../../../real/network/ws-world.js'

const OTHER_HOST = '203.0.113.2'
const THIS_HOST = Object.values(networkInterfaces()).flatMap((each) =>
  (each ?? []).filter(({ family }) => family === 'IPv4').map(({ address }) => address),
)

const NAMES: Record<string, string[]> = {
  db0: ['127.0.1.1'],
  db1: [OTHER_HOST],
  localhost: ['127.0.0.1'],
  unknown: [],
}

function why(
  peerListen: string,
  join: readonly string[],
  { advertise = peerListen, listen = '127.0.0.1' } = {},
) {
  return whyUnreachable(
    {
      listen: { host: listen },
      advertise: { host: listen },
      peerListen: { host: peerListen },
      peerAdvertise: { host: advertise },
      join: join.map((host) => ({ host })),
    },
    async (host) => NAMES[host] ?? [host],
  )
}

test('a node on loopback is unreachable if --join names another host', async (t) => {
  for (const own of ['127.0.0.1', '::1', 'localhost'])
    t.regex((await why(own, [own, 'db1']))!, /another host, db1, .* listens only on .*--peer-listen/)
})

test('a host name that means loopback is named with its address', async (t) => {
  t.regex((await why('db0', ['db0', 'db1']))!, /--peer-listen has the name db0, which means 127\.0\.1\.1/)
  const forClients = await why('0.0.0.0', ['db1'], { advertise: 'db0', listen: 'db0' })
  t.regex(forClients!, /: --listen has the name db0, which means 127\.0\.1\.1/)
})

test('nodes of one machine, behind a proxy or on all interfaces count as reachable', async (t) => {
  t.is(await why('127.0.0.1', []), undefined)
  t.is(await why('127.0.0.1', ['localhost', 'db0', ...THIS_HOST]), undefined)
  t.is(await why('127.0.0.1', ['unknown']), undefined)
  t.is(await why('127.0.0.1', ['db1'], { advertise: '203.0.113.1' }), undefined)
  t.is(await why('0.0.0.0', ['db0', 'db1'], { advertise: 'db0' }), undefined)
})

async function listening(t: ExecutionContext, letter: string) {
  const network = new WsNetwork(wsOptions())
  const id = letter.repeat(32)
  const hello: Hello = {
    ...{ nodeId: id, clusterId: '', name: letter, peerAddress: '', boot: 1, incarnation: '', build: '' },
    ...{ wireMin: 19, wireMax: 19, storageMin: 1, storageMax: 1 },
  }
  const sink = { peerUp: () => t.fail('a link was made'), peerDown() {}, frame() {}, dialFailed() {} }
  await new Promise((resolve) => network.start(() => hello, sink, resolve))
  const stop = () => new Promise<void>((resolve) => network.stop(resolve))
  t.teardown(stop)
  const { address } = network
  const check = (peer: { id: string; address: string }, members = [address]) =>
    new Promise<AddressFault | undefined>((resolve) => network.checkAddress(peer, members, resolve))
  return { id, address, check, stop }
}

test('checkAddress passes only an address that leads to the node', async (t) => {
  const [member, joiner] = [await listening(t, 'a'), await listening(t, 'b')]
  t.is(await member.check(joiner), undefined)
  t.deepEqual(await member.check({ id: joiner.id, address: member.address }), {
    isFinal: false,
    text: 'another node listens there',
  })
  await joiner.stop()
  t.regex((await member.check(joiner))!.text, /^nothing listens there/)
  t.false((await member.check({ id: joiner.id, address: 'no address' }))!.isFinal)
})

test('checkAddress refuses loopback for good if a member is on another host', async (t) => {
  const [member, joiner] = [await listening(t, 'a'), await listening(t, 'b')]
  t.is(await member.check(joiner, [`${THIS_HOST.at(-1)}:7500`, '[::1]:7500']), undefined)
  t.deepEqual(await member.check(joiner, [member.address, `${OTHER_HOST}:7500`]), {
    isFinal: true,
    text: `that is loopback, and ${OTHER_HOST} is another host`,
  })
})
