/** Every write that names an expiry beside every one that keeps it, through the real client, in virtual time. */
import test, { type ExecutionContext } from 'ava'
import type { Client } from '../../../src/client/client.js'
import { openOn } from '../../../src/client/open.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { readRow } from '../sim/object-reader.js'
import { Prng } from '../sim/prng.js'
import { ClientNetwork } from './client-network.js'

const [SHORT_MS, FIRST_MS, LONG_MS, NEVER] = [25_000, 40_000, 3_600_000, Number.POSITIVE_INFINITY]

type Counts = { n: number }
type How = { readonly r?: 1; readonly w?: 1 }
/** `meanwhile` runs between its read and its write. */
type Keep = (db: Client, key: string, how: How, meanwhile?: () => unknown) => Promise<unknown>
type Name = (db: Client, key: string, options: { readonly w?: 1; readonly ttlMs: number }) => Promise<unknown>

const merge = (values: readonly Counts[]) => ({ n: Math.max(...values.map(({ n }) => n)) })
const plain = (db: Client) => db.bucket<Counts>('plain', { merge })
const documents = (db: Client) => db.documents<Counts>('documents', { merge })
const atomic = (db: Client) => db.atomic<number>('atomic')

function updateOf(keys: typeof plain, rerun: boolean): Keep {
  return (db, key, how, meanwhile) => {
    const count = async (counts?: Counts) => {
      await meanwhile?.()
      return { n: counts!.n + 1 }
    }
    return keys(db).update(key, count, { ...how, rerun })
  }
}

function namingsOf(keys: typeof plain): Record<string, Name> {
  const r = (w?: 1) => w && { r: w }
  return {
    touch: (db, key, options) => keys(db).touch(key, options),
    set: (db, key, options) => keys(db).set(key, { n: 0 }, options),
    put: async (db, key, options) => {
      const { context } = await keys(db).get(key, r(options.w))
      return keys(db).put(key, { n: 0 }, { ...options, context })
    },
    update: (db, key, options) =>
      keys(db).update(key, (it) => it!, { ...options, ...r(options.w), rerun: true }),
    'merging update': (db, key, options) =>
      keys(db).update(key, (it) => it!, { ...options, ...r(options.w), rerun: false }),
  }
}

interface Kind {
  create(db: Client, key: string, ttlMs: number): Promise<unknown>
  read(db: Client, key: string): Promise<{ value?: unknown; expiresAt?: Date | null | undefined }>
  readonly keeping: Record<string, Keep>
  readonly naming: Record<string, Name>
}

const KINDS: Record<string, Kind> = {
  'plain key': {
    create: (db, key, ttlMs) => plain(db).set(key, { n: 0 }, { ttlMs, w: 'all' }),
    read: (db, key) => plain(db).get(key),
    keeping: { update: updateOf(plain, true), 'merging update': updateOf(plain, false) },
    naming: namingsOf(plain),
  },
  document: {
    create: (db, key, ttlMs) => documents(db).set(key, { n: 0 }, { ttlMs, w: 'all' }),
    read: (db, key) => documents(db).get(key),
    keeping: {
      update: updateOf(documents, true),
      'merging update': updateOf(documents, false),
      change: (db, key, { w }) => documents(db).change(key, { increment: { n: 1 } }, { w }),
    },
    naming: {
      ...namingsOf(documents),
      change: (db, key, options) => documents(db).change(key, { increment: { n: 0 } }, options),
    },
  },
  'atomic key': {
    create: (db, key, ttlMs) => atomic(db).create(key, 0, { ttlMs }),
    read: (db, key) => atomic(db).get(key),
    keeping: {
      update: (db, key, _, meanwhile) =>
        atomic(db).update(key, async (n) => {
          await meanwhile?.()
          return n! + 1
        }),
      increment: (db, key) => atomic(db).increment(key, 1),
    },
    naming: {
      update: (db, key, { ttlMs }) => atomic(db).update(key, (n) => n!, { ttlMs }),
      replace: async (db, key, { ttlMs }) => {
        const { version } = await atomic(db).get(key)
        const { written } = await atomic(db).replace(key, 0, { version: version!, ttlMs })
        if (!written) await KINDS['atomic key']!.naming.replace!(db, key, { ttlMs })
      },
    },
  },
}

/** The time to live that a key begins with, and the one that a write names. */
const LIVES = [
  [FIRST_MS, LONG_MS],
  [FIRST_MS, NEVER],
  [FIRST_MS, SHORT_MS],
  [NEVER, SHORT_MS],
] as const

interface Case {
  readonly key: string
  readonly kind: Kind
  readonly keeping: string
  readonly naming: string
  readonly firstMs: number
  readonly ttlMs: number
  readonly variant: number
}

function casesOf(variants: readonly number[]): Case[] {
  return Object.entries(KINDS).flatMap(([name, kind]) =>
    Object.keys(kind.keeping).flatMap((keeping) =>
      Object.keys(kind.naming).flatMap((naming) =>
        LIVES.slice(0, naming === 'touch' ? 1 : undefined).flatMap(([firstMs, ttlMs]) =>
          variants.map((variant) => {
            const key = `${name}: ${keeping} beside ${naming} from ${firstMs} to ${ttlMs} (${variant})`
            return { key, kind, keeping, naming, firstMs, ttlMs, variant }
          }),
        ),
      ),
    ),
  )
}

interface World {
  readonly cluster: ScriptedCluster
  readonly network: ClientNetwork
  /** Each client asks one node. */
  keep(it: Case, node: number, how?: How, meanwhile?: () => unknown): Promise<unknown>
  name(it: Case, node: number, how?: How): Promise<unknown>
}

/** After `race`, each key has the expiry that was named. It ends then and no earlier, and leaves the disks. */
async function play(t: ExecutionContext, cases: readonly Case[], race: (world: World) => Promise<unknown>) {
  const cluster = ScriptedCluster.formed(3, { expiryGraceMs: 400, gcEveryMs: 1_000 })
  const network = new ClientNetwork(cluster, new Prng('kept expiry'))
  const { wallMs } = network.platform()
  const clients = cluster.hosts.map(({ identity }, at) =>
    openOn(network.platform(), true, [identity.address], {
      direct: false,
      ...(at === 2 && t.title.includes('HTTP') && { transport: 'http' }),
    }),
  )
  const namedMs = new Map<Case, number>()
  const world: World = {
    cluster,
    network,
    keep: ({ kind, keeping, key }, node, how = {}, meanwhile = undefined) =>
      kind.keeping[keeping]!(clients[node]!, key, how, meanwhile),
    name: (it, node, { w } = {}) => {
      namedMs.set(it, wallMs() + it.ttlMs)
      return it.kind.naming[it.naming]!(clients[node]!, it.key, { ...(w && { w }), ttlMs: it.ttlMs })
    },
  }
  const wrong = async (
    when: string,
    isRight: (it: Case, read: Awaited<ReturnType<Kind['read']>>) => boolean,
  ) => {
    const reads = await Promise.all(cases.map(({ kind, key }, at) => kind.read(clients[at % 2]!, key)))
    t.deepEqual(
      cases.flatMap((it, at) => (isRight(it, reads[at]!) ? [] : it.key)),
      [],
      when,
    )
  }
  const hasNamed: Parameters<typeof wrong>[1] = (it, { value, expiresAt }) => {
    const endMs = expiresAt?.getTime() ?? NEVER
    return value !== undefined && (endMs === namedMs.get(it) || Math.abs(endMs - namedMs.get(it)!) < 4_000)
  }
  const story = async () => {
    await Promise.all(cases.map(({ kind, key, firstMs }) => kind.create(clients[0]!, key, firstMs)))
    const begunMs = wallMs()
    await race(world)
    await wrong('after the race', hasNamed)
    // The others keep their siblings until they expire.
    await Promise.all(cases.filter((_, at) => at % 3 === 0).map((it) => world.keep(it, 1)))
    await wrong('after another write', hasNamed)
    await network.sleep(begunMs + FIRST_MS + 10_000 - wallMs())
    await wrong('later', (it, read) =>
      it.ttlMs === SHORT_MS ? read.value === undefined : hasNamed(it, read),
    )
  }
  await network.run(story())
  const short = new Set(
    cases.flatMap(({ key, ttlMs }) => (ttlMs === SHORT_MS && !/^atomic/.test(key) ? key : [])),
  )
  const rowsOn = ({ disk }: ScriptedCluster['hosts'][number]) =>
    disk.keys().flatMap((name) => {
      const key = /^d.*?((plain key|document): .*)/s.exec(name)?.[1]
      return key === undefined ? [] : { key, ...readRow(disk.get(name)!) }
    })
  const left = () =>
    cluster.hosts
      .flatMap(rowsOn)
      .filter(({ key, object }) => short.has(key) && object.siblings.some((one) => !one.tombstone))
  cluster.until('removed', () => left().length === 0)
  const [first, ...others] = cluster.hosts.map((host) =>
    rowsOn(host)
      .flatMap(({ key, objectBytes }) => (short.has(key) ? [] : `${key} ${objectBytes.join()}`))
      .sort(),
  )
  for (const other of others) t.deepEqual(other, first)
}

test.serial('an update keeps an expiry that is named between its read and its write, also over HTTP', (t) => {
  const cases = casesOf([1, 2]).filter(({ keeping }) => keeping.endsWith('update'))
  return play(t, cases, ({ keep, name }) =>
    Promise.all(
      cases.map((it) => {
        let named: Promise<unknown> | undefined
        return keep(it, it.variant, {}, () => (named ??= name(it, 0)))
      }),
    ),
  )
})

test.serial('a write keeps an expiry that is named through another node at the same moment', (t) => {
  const cases = casesOf([-2, 0, 2, 4])
  return play(t, cases, ({ network, keep, name }) =>
    Promise.all(
      cases.flatMap((it, at) => [
        network.sleep(at + 2).then(() => keep(it, 0)),
        network.sleep(at + 2 + it.variant).then(() => name(it, 1)),
      ]),
    ),
  )
})

test.serial('a write keeps an expiry that is named on the other side of a network partition', (t) => {
  const ALONE = { r: 1, w: 1 } as const
  // Variant 0 keeps at the node that is cut off, and variant 1 names there. Atomic keys, touches and sets need a majority.
  const cases = casesOf([0, 1]).filter(
    ({ kind, naming, variant }) =>
      kind !== KINDS['atomic key'] &&
      !(variant === 1 && (naming === 'touch' || (naming === 'set' && kind === KINDS['plain key']))),
  )
  return play(t, cases, async ({ cluster, network, keep, name }) => {
    const [alone, ...others] = cluster.hosts
    cluster.cut([alone!], others)
    await network.sleep(5_000)
    await Promise.all(
      cases.map(async (it) => {
        const keepOnce = () => (it.variant === 0 ? keep(it, 0, ALONE) : keep(it, 1))
        await keepOnce()
        await (it.variant === 0 ? name(it, 1) : name(it, 0, ALONE))
        await keepOnce()
      }),
    )
    cluster.cut([alone!], others, false)
    await network.sleep(10_000)
  })
})

test.serial('a value that has expired by the shorter expiry of its sibling stays gone', async (t) => {
  const cluster = ScriptedCluster.formed(3, { expiryGraceMs: 120_000 })
  const network = new ClientNetwork(cluster, new Prng('stays gone'))
  const [one, other] = cluster.hosts.map(({ identity }) =>
    plain(openOn(network.platform(), true, [identity.address], {})),
  )
  const afterwards: Record<string, (key: string, context: string) => Promise<unknown>> = {
    delete: (key, context) => other!.delete(key, { context }),
    put: (key, context) => other!.put(key, { n: 1 }, { context }),
    touch: async (key) => {
      await other!.put(key, { n: 1 }, { context: null, ttlMs: FIRST_MS })
      await other!.touch(key, { ttlMs: 2 * LONG_MS })
    },
  }
  const shown = Object.entries(afterwards).map(async ([key, write]) => {
    await one!.set(key, { n: 0 }, { ttlMs: LONG_MS, w: 'all' })
    const { context } = await other!.get(key)
    await one!.update(key, () => ({ n: 7 }), { w: 'all' })
    const short = await other!.put(key, { n: 0 }, { context, ttlMs: 2_000, w: 'all' })
    await network.sleep(3_000)
    await write(key, short.context)
    return (await one!.get(key, { r: 'all' })).value?.n
  })
  t.deepEqual(await network.run(Promise.all(shown)), [undefined, 1, 1])
})

test.serial('an update runs again on undefined if the value that it read has left the disks', async (t) => {
  const cluster = ScriptedCluster.formed(3, { expiryGraceMs: 1_000, gcAfterMs: 120_000 })
  const network = new ClientNetwork(cluster, new Prng('removed'))
  const keys = plain(openOn(network.platform(), true, [cluster.hosts[0]!.identity.address], {}))
  const given: unknown[] = []
  const slowly = async (counts?: Counts) => {
    if (given.push(counts) === 1) await network.sleep(20_000)
    return { n: 1 }
  }
  const options = { ttlMs: LONG_MS, timeoutMs: 120_000 }
  await network.run(
    keys.set('k', { n: 7 }, { ttlMs: 1_000, w: 'all' }).then(() => keys.update('k', slowly, options)),
  )
  t.deepEqual(given, [{ n: 7 }, undefined])
})
