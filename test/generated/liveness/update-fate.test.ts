/** The client's `update` of all three kinds of key, with lost answers, idempotency keys and rivals, in virtual time. */
import test from 'ava'
import type { Bucket } from '../../../src/client/bucket.js'
import type { Client } from '../../../src/client/client.js'
import type { RotundaError } from '../../../src/client/errors.js'
import { openOn } from '../../../src/client/open.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { Prng } from '../sim/prng.js'
import { ClientNetwork } from './client-network.js'
import { HeldLine } from './held-line.js'

type List = { ids: string[] }
const KINDS = ['bucket', 'documents', 'atomic'] as const
const DIRECTIONS = ['request', 'answer'] as const

const lists = (db: Client, kind: (typeof KINDS)[number]) => db[kind as 'bucket'](kind) as Bucket<List>
const append = (id: string) => (list?: List) => ({ ids: [...(list?.ids ?? []), id] })
const errorOf = (call: Promise<unknown>) => call.catch((error) => error) as Promise<RotundaError>

function start() {
  const cluster = ScriptedCluster.formed(3, { documentOperations: 8 })
  const network = new ClientNetwork(cluster, new Prng('fate'))
  const addresses = cluster.hosts.map(({ identity }) => identity.address)
  const open = (line?: HeldLine, options = {}) =>
    openOn(line?.on(network.platform()) ?? network.platform(), true, addresses, options)
  /** Plays each kind of key with each direction held, side by side. `keys` is of the held client. */
  const eachHeld = (play: (it: Held) => Promise<void>) =>
    network.run(
      Promise.all(
        KINDS.flatMap((kind) =>
          DIRECTIONS.map(async (direction) => {
            const [line, key] = [new HeldLine(direction), `${kind}, ${direction} held`]
            const [keys, others] = [lists(open(line), kind), lists(open(), kind)]
            await others.update(key, append('first'))
            await network.sleep(300)
            const sent = async () => {
              while (line.writes === 0) await network.sleep(10)
              await network.sleep(50)
            }
            const ids = async () => {
              line.release()
              await network.sleep(500)
              return (await others.get(key)).value!.ids
            }
            await play({ direction, key, keys, others, sent, ids })
          }),
        ),
      ),
    )
  return { cluster, network, open, eachHeld }
}

interface Held {
  readonly direction: (typeof DIRECTIONS)[number]
  readonly key: string
  readonly keys: Bucket<List>
  readonly others: Bucket<List>
  sent(): Promise<void>
  /** What the key holds after the held line has delivered all. */
  ids(): Promise<string[]>
}

/** Too short for a second attempt. */
const BRIEF = { timeoutMs: 90 }

test.serial('an update whose attempt got no answer resolves beside a rival, and counts once', async (t) => {
  await start().eachHeld(async ({ direction, key, keys, others, sent, ids }) => {
    const mine = keys.update(key, append('mine'))
    await sent()
    await others.update(key, append('rival'))
    const expected = direction === 'answer' ? ['first', 'mine', 'rival'] : ['first', 'rival', 'mine']
    t.deepEqual((await mine).value.ids, expected.slice(0, expected.indexOf('mine') + 1), key)
    t.deepEqual(await ids(), expected, key)
  })
})

test.serial(
  "updates that have shared a write count once if each is repeated with its error's operation",
  async (t) => {
    await start().eachHeld(async ({ direction, key, keys, others, ids }) => {
      await keys.get(key)
      // Both wait for this read, and so share their turn.
      void keys.get(key)
      const errors = await Promise.all(['a', 'b'].map((id) => errorOf(keys.update(key, append(id), BRIEF))))
      t.deepEqual(
        errors.map(({ isIndeterminate }) => isIndeterminate),
        [true, true],
        key,
      )
      await others.update(key, append('rival'))
      const refused = await errorOf(others.update(key, append('a'), errors[0]))
      t.like(refused, { code: 'REPEAT_TOO_LATE', isIndeterminate: true })
      for (const isAgain of [false, true])
        for (const [at, id] of ['a', 'b'].entries()) {
          const result = await keys.update(key, append(id), { operation: errors[at]!.operation })
          t.is(result.skipped && result.repeated, isAgain || direction === 'answer' || undefined, key)
        }
      t.deepEqual((await ids()).sort(), ['a', 'b', 'first', 'rival'], key)
    })
  },
)

test.serial('the repeat of a call is refused if the key has forgotten its write', async (t) => {
  await start().eachHeld(async ({ direction, key, keys, others, ids }) => {
    await keys.get(key)
    const { operation } = await errorOf(keys.update(key, append('mine'), BRIEF))
    for (let at = 0; at < 40; at++) await others.update(key, append('rival'))
    t.like(
      await errorOf(keys.update(key, append('mine'), { operation })),
      { isIndeterminate: true, operation },
      key,
    )
    t.is((await ids()).filter((id) => id === 'mine').length, Number(direction === 'answer'), key)
  })
})

test.serial('an update with an operation counts once through any client, on both transports', async (t) => {
  const { network, open } = start()
  const play = async (kind: (typeof KINDS)[number], transport: string, rerun: boolean) => {
    const [one, other] = [0, 1].map(() => lists(open(undefined, { transport, rerun }), kind))
    for (const operation of ['event', 'event~']) {
      const key = `${kind} ${transport} ${rerun} ${operation}`
      await one!.update(key, append('first'))
      t.like(
        await one!.update(key, append('event'), { operation }),
        { value: { ids: ['first', 'event'] }, skipped: undefined },
        key,
      )
      await other!.update(key, append('later'))
      const repeat = await other!.update(key, append('event'), { operation })
      t.like(repeat, { skipped: true, repeated: true, value: { ids: ['first', 'event', 'later'] } }, key)
    }
  }
  const plays = KINDS.flatMap((kind) =>
    ['websocket', 'http'].flatMap((transport) => [true, false].map((rerun) => play(kind, transport, rerun))),
  )
  await network.run(Promise.all(plays))
})

test.serial('of overlapping calls with one operation, one counts', async (t) => {
  const { network, open } = start()
  const play = async (kind: (typeof KINDS)[number]) => {
    const clients = [0, 1, 2, 3].map(() => lists(open(), kind))
    const results = await Promise.all(
      clients.map((keys, at) => keys.update('k', append(`${at}`), { operation: 'event' })),
    )
    const counted = results.filter(({ skipped }) => !skipped)
    t.deepEqual(
      counted.map(({ value }) => value),
      [(await clients[0]!.get('k')).value],
      kind,
    )
    t.is(counted[0]!.value!.ids.length, 1)
  }
  await network.run(Promise.all(KINDS.map(play)))
})

test.serial('clients that keep updating one key take turns, with nodes 100 ms apart', async (t) => {
  const { cluster, network, open } = start()
  for (const from of cluster.hosts)
    for (const to of cluster.hosts)
      cluster.fabric.link(from.identity.peerAddress, to.identity.peerAddress).farMs = 50
  const play = async (kind: 'bucket' | 'documents') => {
    const clients = Array.from({ length: 6 }, () => lists(open(undefined, { timeoutMs: 20_000 }), kind))
    await clients[0]!.update('k', append('first'))
    const run = async (keys: Bucket<List>, at: number) => {
      for (let turn = 0; turn < 3; turn++) await keys.update('k', append(`${at}`))
    }
    await Promise.all(clients.map(run))
    const { ids } = (await clients[0]!.get('k')).value!
    t.is(new Set(ids.slice(1, 9)).size, 6, `${kind}: ${ids}`)
  }
  await network.run(Promise.all([play('bucket'), play('documents')]))
})

test.serial('overlapping repeats with the operation of one error count once', async (t) => {
  await start().eachHeld(async ({ key, keys, others, ids }) => {
    await keys.get(key)
    const { operation } = await errorOf(keys.update(key, append('mine'), BRIEF))
    await others.update(key, append('rival'))
    await Promise.all([0, 1].map(() => keys.update(key, append('mine'), { operation })))
    t.deepEqual((await ids()).sort(), ['first', 'mine', 'rival'], key)
  })
})

test.serial('each of many updates that have shared a large write has an operation of its own', async (t) => {
  const { network, open } = start()
  const keys = lists(open(new HeldLine('request')), 'bucket')
  const play = async () => {
    await lists(open(), 'bucket').set('k', { ids: ['x'.repeat(100_000)] })
    await keys.get('k')
    void keys.get('k')
    return Promise.all(
      Array.from({ length: 60 }, () => errorOf(keys.update('k', append('a'), { timeoutMs: 99 }))),
    )
  }
  const operations = (await network.run(play())).map(({ operation }) => operation)
  t.is(new Set(operations.filter((one) => one?.endsWith('~combined'))).size, 60)
})
