/** Encrypted links, plain links and men in the middle, over real sockets. */

import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { DiallerHandshake, Keyring } from '../../../../src/io/network/handshake.js'
import { acceptEncrypted, bindingOf, dialEncrypted, ownIdentity } from '../../../../src/io/network/tls.js'
import type { WsNetwork, WsNetworkOptions } from '../../../../src/io/network/ws-network.js'
import { LINK_BYTES, NONCE_BYTES } from '../../../../src/wire/handshake.js'
import { helloOf, TestNode } from '../../../real/network/network-node.js'
import { eventually, SECRET, WsWorld } from '../../../real/network/ws-world.js'

const MARK = Buffer.from('what only these two may read')
const TLS = 0x16

/** A proxy between a dialler and the node at this port. It gets each connection with its first bytes unread. */
type Between = (near: Socket, port: number) => void

class Scene {
  readonly #worlds: WsWorld[] = []
  readonly #servers: Server[] = []
  readonly #sockets: Socket[] = []

  async node(name: string, options: Partial<WsNetworkOptions> = {}): Promise<TestNode> {
    const world = new WsWorld(options)
    this.#worlds.push(world)
    const node = new TestNode(world, helloOf(name))
    await node.start()
    return node
  }

  /** Starts a proxy and returns its address. */
  async between(node: TestNode, between: Between): Promise<string> {
    const port = Number((node.network as WsNetwork).address.split(':')[1])
    const server = createServer((near) => {
      this.#sockets.push(near.on('error', () => {}))
      between(near, port)
    })
    this.#servers.push(server)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return `127.0.0.1:${(server.address() as { port: number }).port}`
  }

  async close(): Promise<void> {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
    for (const world of this.#worlds) await world.close()
  }
}

function scene(t: ExecutionContext): Scene {
  const made = new Scene()
  t.teardown(() => made.close())
  return made
}

function join(near: Socket, far: Socket, heard: (bytes: Buffer) => void = () => {}): void {
  for (const [from, to] of [
    [near, far],
    [far, near],
  ] as const) {
    from.on('error', () => to.destroy())
    from.on('data', heard)
    from.on('close', () => to.destroy())
    from.pipe(to)
  }
}

/** Passes everything on, and keeps it. */
function wiretap(heard: Buffer[]): Between {
  return (near, port) => join(near, connect(port, '127.0.0.1'), (bytes) => heard.push(bytes))
}

/** Hangs up on TLS, and relays everything else. */
const withoutTls: Between = (near, port) => {
  near.once('data', (first: Buffer) => {
    if (first[0] === TLS) {
      near.destroy()
      return
    }
    const far = connect(port, '127.0.0.1')
    far.write(first)
    join(near, far)
  })
}

const stats = (node: TestNode) => (node.network as WsNetwork).stats()

async function sendMark(from: TestNode, to: TestNode): Promise<void> {
  from.send(to, 'data', [MARK])
  await eventually(() => to.frames(from, 'data').length === 1, 'the frame')
}

test.serial('who listens between two nodes hears neither what they say nor who they are', async (t) => {
  const { a, b, heard } = await linked(t)
  await sendMark(a, b)
  t.true(heard.length > 0)
  t.deepEqual(a.network.inTheClear?.(), [])
  const all = Buffer.concat(heard)
  for (const secret of [MARK, 'node-a', 'node-b', '/peer']) t.false(all.includes(secret), `${secret}`)
})

test.serial(
  'nodes that are told to speak in the clear do, and one that encrypts takes their call',
  async (t) => {
    const told = await linked(t, { links: 'clear' }, { links: 'clear' })
    await sendMark(told.a, told.b)
    t.true(Buffer.concat(told.heard).includes(MARK))
    t.deepEqual(told.a.network.inTheClear?.(), [], 'they are to')

    const around = scene(t)
    const plain = await around.node('b', { links: 'clear' })
    const encrypting = await around.node('a')
    plain.setPeers([{ id: encrypting.id, address: await around.between(encrypting, withoutTls) }])
    await eventually(() => encrypting.isUp(plain) && plain.isUp(encrypting), 'linked in the clear')
    await sendMark(encrypting, plain)
    t.deepEqual(encrypting.network.inTheClear?.(), [plain.id])
  },
)

async function linked(
  t: ExecutionContext,
  ofA: Partial<WsNetworkOptions> = {},
  ofB: Partial<WsNetworkOptions> = {},
) {
  const around = scene(t)
  const heard: Buffer[] = []
  const [a, b] = [await around.node('a', ofA), await around.node('b', ofB)]
  a.setPeers([{ id: b.id, address: await around.between(b, wiretap(heard)) }])
  await eventually(() => a.isUp(b) && b.isUp(a), 'linked')
  return { a, b, heard }
}

test.serial('nobody between two nodes that encrypt can make them speak in the clear', async (t) => {
  const around = scene(t)
  const [a, b] = [await around.node('a'), await around.node('b')]
  const address = await around.between(b, withoutTls)
  a.call(() => a.network.dial(address))
  await eventually(() => a.count('failed') > 1, 'it gives up twice')
  t.is(a.events.find((event) => event.type === 'failed')?.reason, 'unreachable')
  t.is(a.count('up') + b.count('up'), 0)
})

test.serial('a node that encrypts refuses a call in the clear from another one that does', async (t) => {
  const b = await scene(t).node('b')
  const socket = new WebSocket(`ws://${(b.network as WsNetwork).address}/peer`)
  const ask = async (bytes: Uint8Array): Promise<Buffer> => {
    socket.send(bytes)
    return (await once(socket, 'message'))[0]
  }
  await once(socket, 'open')
  const handshake = new DiallerHandshake(new Keyring([SECRET]), 'control', new Uint8Array(NONCE_BYTES))
  handshake.challenged(await ask(handshake.begin()))
  const proof = handshake.prove({ link: '00'.repeat(LINK_BYTES), hello: { ...helloOf('a'), encrypts: true } })
  t.is(handshake.answered(await ask(proof)).verdict, 'in-the-clear')
  t.deepEqual([stats(b).refused['in-the-clear'], b.count('up')], [1, 0])
})

for (const further of ['encrypted', 'in the clear'] as const)
  test.serial(
    `a proof that is taken out of its connection and passed on ${further} proves nothing`,
    async (t) => {
      const around = scene(t)
      const [a, b] = [await around.node('a'), await around.node('b')]
      const identity = ownIdentity()
      let opened = 0
      const address = await around.between(b, (near, port) => {
        const inner = acceptEncrypted(near, identity)
        inner.on('error', () => {})
        inner.once('secure', () => {
          opened++
          join(inner, further === 'encrypted' ? dialEncrypted('127.0.0.1', port) : connect(port, '127.0.0.1'))
        })
      })
      a.call(() => a.network.dial(address))
      await eventually(() => a.count('failed') > 0, 'the dial has failed')
      t.true(opened > 0)
      t.true(stats(b).refused['bad-proof']! > 0)
      t.is(a.count('up') + b.count('up'), 0)
    },
  )

test.serial(
  'an encrypted connection that was recorded is worth nothing when it is played again',
  async (t) => {
    const around = scene(t)
    const [a, b] = [await around.node('a'), await around.node('b')]
    const said: Buffer[] = []
    const address = await around.between(b, (near, port) => {
      near.on('data', (bytes: Buffer) => said.push(bytes))
      join(near, connect(port, '127.0.0.1'))
    })
    a.setPeers([{ id: b.id, address }])
    await eventually(() => a.isUp(b) && b.isUp(a), 'linked')
    await a.stop()
    await eventually(() => b.count('down') === 1, 'a has left')
    const again = connect(Number((b.network as WsNetwork).address.split(':')[1]), '127.0.0.1')
    const ended = new Promise((resolve) => again.on('error', () => {}).once('close', resolve))
    again.resume().write(Buffer.concat(said))
    await ended
    t.is(stats(b).refused['not-a-peer'], 1)
    t.is(b.count('up'), 1)
  },
)

test.serial('who hangs up in the midst of the TLS handshake is not called a stranger', async (t) => {
  const around = scene(t)
  const [a, b] = [await around.node('a'), await around.node('b')]
  let hungUp = false
  const address = await around.between(b, (near, port) => {
    const far = connect(port, '127.0.0.1').on('error', () => {})
    far.once('data', () => {
      far.resetAndDestroy()
      near.destroy()
      hungUp = true
    })
    near.pipe(far)
  })
  a.call(() => a.network.dial(address))
  await eventually(() => hungUp && stats(b).unproven === 0, 'the connection has gone')
  t.is(stats(b).refused['not-a-peer'] ?? 0, 0)
  const garbage = connect(Number((b.network as WsNetwork).address.split(':')[1]), '127.0.0.1')
  garbage.on('error', () => {}).write(Buffer.from([TLS, 3, 1, 0, 4, 9, 9, 9, 9]))
  await eventually(() => stats(b).refused['not-a-peer'] === 1, 'garbage is told')
  garbage.destroy()
})

test.serial('who says no more in the midst of the TLS handshake is gone before the deadline', async (t) => {
  const around = scene(t)
  const [a, b] = [await around.node('a'), await around.node('b')]
  let hasEnded = false
  const address = await around.between(b, (near, port) => {
    const far = connect(port, '127.0.0.1').on('error', () => {})
    near.once('data', (greeting) => far.end(greeting))
    far.resume().once('end', () => {
      hasEnded = true
    })
  })
  a.call(() => a.network.dial(address))
  await eventually(() => hasEnded && stats(b).unproven === 0, 'the connection has gone')
  t.is(stats(b).refused.deadline ?? 0, 0)
})

test.serial(
  'both ends of a connection have one binding, and each connection its own; only TLS 1.3',
  async (t) => {
    const around = scene(t)
    const node = await around.node('a')
    const identity = ownIdentity()
    const accepted: TLSSocket[] = []
    const address = await around.between(node, (near) => {
      const socket = acceptEncrypted(near, identity)
      socket.on('error', () => {})
      socket.once('secure', () => accepted.push(socket))
    })
    const port = Number(address.split(':')[1])
    const dialled = [dialEncrypted('127.0.0.1', port), dialEncrypted('127.0.0.1', port)]
    t.teardown(() => dialled.forEach((socket) => void socket.destroy()))
    await eventually(
      () => accepted.length === 2 && dialled.every((one) => one.getProtocol() !== null),
      'both',
    )
    const texts = (sockets: readonly TLSSocket[]) =>
      sockets.map((one) => bindingOf(one)!.toString('hex')).sort()
    t.deepEqual(texts(dialled), texts(accepted))
    t.is(new Set(texts(dialled)).size, 2)
    for (const socket of dialled) {
      t.is(socket.getProtocol(), 'TLSv1.3')
      const shown = socket.getPeerX509Certificate()!
      t.true(shown.verify(shown.publicKey))
      t.is(shown.subject, 'CN=rotunda')
    }
    t.is(
      bindingOf(
        connect(port, '127.0.0.1')
          .on('error', () => {})
          .destroy(),
      ),
      undefined,
    )
  },
)

for (const changed of ['said', 'heard'] as const)
  test.serial(
    `a byte that is changed in what the dialler has ${changed} ends the link at once`,
    async (t) => {
      const around = scene(t)
      const [a, b] = [await around.node('a'), await around.node('b')]
      let isMeddling = false
      const address = await around.between(b, (near, port) => {
        const far = connect(port, '127.0.0.1')
        join(near, far, () => {})
        ;(changed === 'said' ? near : far).prependListener('data', (bytes: Buffer) => {
          if (isMeddling) bytes[bytes.length - 1]! ^= 1
        })
      })
      a.setPeers([{ id: b.id, address }])
      await eventually(() => a.isUp(b) && b.isUp(a), 'linked')
      isMeddling = true
      const [from, to] = changed === 'said' ? [a, b] : [b, a]
      from.send(to, 'data', [MARK])
      await eventually(() => a.count('down') === 1 && b.count('down') === 1, 'both know')
      t.is(to.frames(from, 'data').length, 0)
      for (const node of [a, b]) t.falsy(stats(node).closed.silent, JSON.stringify(stats(node).closed))
    },
  )
