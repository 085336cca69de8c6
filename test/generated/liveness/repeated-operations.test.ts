/** What a caller is told of a repeat, and of a failure that comes after its write. The real client and server, in virtual time. */

import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { StoreCalls } from '../../../src/adapters/store-calls.js'
import type { Client } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { limits } from '../../../src/common/limits.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { Prng } from '../sim/prng.js'
import { ClientNetwork } from './client-network.js'

interface World {
  readonly cluster: ScriptedCluster
  readonly network: ClientNetwork
  /** One for each of five members, of which two own no given key and forward its writes. */
  readonly clients: readonly Client[]
}

function inWorld(
  title: string,
  play: (t: ExecutionContext, db: Client, world: World) => Promise<void>,
): void {
  test.serial(title, async (t) => {
    const cluster = ScriptedCluster.formed(5, { gcAfterMs: 15_000, documentOperations: 8 })
    const network = new ClientNetwork(cluster, new Prng(title))
    const clients = cluster.hosts.map(({ identity }, at) =>
      openOn(network.platform(), true, identity.address, {
        direct: false,
        ...(at % 2 === 1 && { transport: 'http' }),
      }),
    )
    await network.run(play(t, clients[0]!, { cluster, network, clients }))
  })
}

const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'resolved',
    ({ code, isIndeterminate }) => `${code ?? 'own error'}${isIndeterminate ? ', indeterminate' : ''}`,
  )

inWorld(
  'a chosen operation counts once after many other writes, and is refused with other content',
  async (t, db, { clients }) => {
    const named = { operation: 'evt_1' }
    type Write = (db: Client, key: string, n: number) => Promise<unknown>
    const writes: Record<string, Write> = {
      set: (db, key, n) => db.bucket('b').set(key, { n }, named),
      put: (db, key, n) => db.bucket('b').put(key, { n }, { context: null, ...named }),
      'set of a document': (db, key, n) => db.documents('b').set(key, { n }, named),
      change: (db, key, n) => db.documents('b').change(key, { increment: { n } }, named),
      delete: (db, key, n) =>
        n === 1 ? db.bucket('b').delete(key, named) : db.bucket('b').set(key, { n }, named),
    }
    const play = async ([key, write]: [string, Write]) => {
      const check = async (expected: unknown) => {
        for (const client of clients) {
          t.is(await outcomeOf(write(client, key, 1)), 'resolved', key)
          t.is(await outcomeOf(write(client, key, 2)), 'OPERATION_REUSED', key)
        }
        t.deepEqual((await db.documents('b').get(key)).value, expected, key)
      }
      await write(db, key, 1)
      await check(key === 'delete' ? undefined : { n: 1 })
      for (let n = 10; n <= 50; n++) await (n % 20 === 0 ? db.bucket('b') : db.documents('b')).set(key, { n })
      await check({ n: 50 })
    }
    await Promise.all(Object.entries(writes).map(play))
  },
)

inWorld(
  'two changes with one operation that arrive together are not both acknowledged',
  async (t, _, { clients }) => {
    const change = (at: number, operation?: string) =>
      outcomeOf(clients[at]!.documents('b').change('k', { set: { [`by${at}`]: true } }, { operation }))
    await Promise.all(clients.map((client) => client.bucket('b').get('k')))
    const [, ...outcomes] = await Promise.all([change(0), change(2, 'evt_1'), change(4, 'evt_1')])
    t.deepEqual(outcomes.sort(), ['OPERATION_REUSED', 'resolved'])
  },
)

inWorld(
  'a chosen operation with a large value is known to an owner that has only its successor',
  async (t, _, { cluster, clients }) => {
    const [first, second] = ['a', 'b'].map((letter) => letter.repeat(2 * limits.inlineObjectBytes))
    const named = { operation: 'evt_1' }
    for (const [at, client] of clients.entries()) {
      const [own, other] = [client, clients.at(at - 1)!].map((db) => db.bucket(`b${at}`))
      cluster.filter(({ type }, _, to) => type === 'replicaWrite' && to === cluster.hosts[at])
      await other!.set('k', first, named)
      await own!.put('k', second, { context: (await other!.get('k')).context })
      await own!.set('k', first, named)
      t.true((await other!.get('k')).value === second, `at ${at}`)
    }
  },
)

inWorld('a document remembers its last 256 chosen operations', async (t, db) => {
  const credit = (event: number) =>
    db.documents('b').change('k', { increment: { n: 1 } }, { operation: `evt_${event}` })
  const events = Array.from({ length: limits.documentOperations + 60 }, (_, at) => at)
  await Promise.all(events.map(credit))
  await Promise.all(events.slice(60, 70).map(credit))
  t.deepEqual((await db.documents('b').get('k')).value, { n: events.length })
})

inWorld('what a schema adds to a write is not its content', async (t, _, { clients }) => {
  let ids = 0
  const schema = z.object({ n: z.number(), id: z.number().default(() => ids++) })
  for (const kind of ['bucket', 'documents'] as const) {
    const set = (at: number, n: number) =>
      outcomeOf(clients[at]![kind as 'bucket'](kind, { schema }).set('k', { n }, { operation: 'evt_1' }))
    t.deepEqual(
      [await set(0, 1), await set(1, 1), await set(2, 1), await set(3, 2)],
      ['resolved', 'resolved', 'resolved', 'OPERATION_REUSED'],
    )
  }
})

inWorld('a clear deletes values from a clock that is ahead', async (t, db, { cluster }) => {
  const host = cluster.hosts[0]!
  for (const key of ['a', 'b', 'c'])
    cluster.write(host, 'put', key, 'all', { wallMs: host.timeMs() + (key === 'b' ? 0 : 60_000) })
  t.deepEqual([await db.bucket('b').clear(), await db.bucket('b').count()], [3, 0])
})

inWorld('an error that comes after a write has isIndeterminate', async (t, db, { network }) => {
  const fail = (): never => {
    throw new Error('mine')
  }
  const vote = (key: string, options: object) =>
    db.documents('cards', options).change(key, { increment: { votes: 1 } }, { return: true })
  await db.documents('cards').setMany([
    ['old', { votes: 0 }],
    ['twins', { votes: 0 }],
  ])
  await db.bucket('cards').put('twins', { votes: 5 }, { context: null })
  const schema = z.object({ title: z.string(), votes: z.number() })
  // A schema refuses before the write.
  const refusal = await vote('old', { schema }).catch((error) => error)
  t.like(refusal, { name: 'CodecError', isIndeterminate: false })
  const error = await vote('twins', {}).catch((error) => error)
  t.like(error, { isIndeterminate: true, isRetryable: false })
  t.regex(error.message, /^the change was applied, and then: /)
  t.is(await outcomeOf(vote('twins', {})), 'SIBLINGS, indeterminate')

  async function* entries() {
    yield ['k', 1] as const
    fail()
  }
  const aborted = (write: (signal: AbortSignal) => Promise<unknown>) => {
    const aborter = new AbortController()
    network.later(0.1, () => aborter.abort(new Error('mine')))
    return write(aborter.signal)
  }
  for (const call of [
    () => vote('twins', { merge: fail }),
    () => db.bucket('b').setMany(entries()),
    () => db.bucket('b').clear({ onProgress: fail }),
    () =>
      db
        .atomic('b')
        .set('k', 1)
        .then(() => db.atomic('b').clear({ onProgress: fail })),
    () => aborted((signal) => db.bucket('b').set('k', 1, { signal })),
    () => aborted((signal) => db.documents('b').change('d', { increment: { n: 1 } }, { signal })),
    () => aborted((signal) => db.atomic('b').increment('n', 1, { signal })),
  ])
    t.is(await outcomeOf(call()), 'own error, indeterminate', `${call}`)
  t.is(
    await outcomeOf(db.bucket('b').set('k', 1, { signal: AbortSignal.abort(new Error('mine')) })),
    'own error',
  )
})

inWorld('a clear deletes a document that keeps changing, each time', async (t, db, { clients, network }) => {
  const counters = db.documents<{ old?: true; n?: number }>('b')
  let isBusy = true
  const writers = clients.slice(1).map(async (other) => {
    while (isBusy) await other.documents('b').change('k', { increment: { n: 1 } })
  })
  for (let round = 0; round < 2; round++) {
    await counters.change('k', { set: { old: true } })
    await network.sleep(20)
    await counters.clear()
    t.is((await counters.get('k')).value?.old, undefined)
  }
  isBusy = false
  await Promise.all(writers)
})

inWorld("a store's delete is made anew if its retry comes too late", async (t, db) => {
  const bucket = db.bucket('b')
  await bucket.set('k', 1)
  let refusals = 1
  const refusing = {
    closing: (bucket as unknown as { closing: unknown }).closing,
    delete: (key: string) =>
      refusals-- > 0 ? Promise.reject({ code: 'REPEAT_TOO_LATE' }) : bucket.delete(key),
  }
  await new StoreCalls({ bucket: () => refusing } as unknown as Client).db.bucket('b').delete('k')
  t.false((await bucket.get('k')).found)
})

inWorld('the repeat of a write resolves though its codec gives other bytes each time', async (t, db) => {
  let salt = 0
  const codec = {
    contentType: 'text/plain',
    encode: (text: string) => Buffer.from(`${salt++}${text}`),
    decode: (bytes: Uint8Array) => `${Buffer.from(bytes)}`.slice(1),
  }
  const set = (text: string) => outcomeOf(db.bucket('b', { codec }).set('k', text, { operation: 'evt_1' }))
  t.deepEqual([await set('a'), await set('a'), await set('b')], ['resolved', 'resolved', 'OPERATION_REUSED'])
})

inWorld(
  'a change through a schema is refused while no owner answers',
  async (t, _, { cluster, network, clients }) => {
    const schema = z.object({ roles: z.array(z.string()).default([]), n: z.number().default(0) })
    await clients[0]!.documents('b').set('k', { roles: ['admin'] }, { w: 'all' })
    const owners = cluster.hosts.filter(({ disk }) => disk.keys().some((key) => key.startsWith('d')))
    cluster.kill(owners)
    await network.sleep(15_000)
    const users = clients[cluster.hosts.findIndex((host) => !owners.includes(host))]!.documents('b', {
      schema,
    })
    const remove = { roles: ['admin'] }
    t.is(await outcomeOf(users.change('k', { remove })), 'QUORUM_UNMET')
    t.is(await outcomeOf(users.change('k', { remove, increment: { n: 1 } })), 'QUORUM_UNMET')
    t.is(await outcomeOf(users.change('k', { increment: { n: 1 } })), 'QUORUM_UNMET')
  },
)
