/** The application of the scale-out benchmarks: a cluster with orders in a grouped bucket, and as many users for each member. */
import type { Client } from '../../../src/client/client.js'
import { connect } from '../../../src/client/node.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'

const USERS_PER_MEMBER = 24
const ORDERS_PER_USER = 21
const PAGE = 20

export const CALLS = ['get', 'put', 'change', 'atomic', 'page', 'query', 'count', 'mirror'] as const
export type CallName = (typeof CALLS)[number]

export function orderOf(number: number) {
  return { status: number % 3 === 0 ? 'open' : 'paid', text: 'x'.repeat(200) }
}

export class Shop {
  readonly cluster: Cluster
  readonly db: Client
  readonly #calls: Readonly<Record<CallName, (user: string, turn: number) => Promise<unknown>>>
  #turn = 0

  private constructor(cluster: Cluster, db: Client, bucket: string) {
    this.cluster = cluster
    this.db = db
    const [orders, events] = [db.bucket(bucket), db.bucket('events')]
    const [carts, counters, byStatus] = [db.documents('carts'), db.atomic('counters'), orders.index('status')]
    this.#calls = {
      get: async (user, turn) => expect((await orders.get(`${user}${turn % ORDERS_PER_USER}`)).found, true),
      put: (user, turn) => events.put(`${user}${turn}`, orderOf(turn), { context: null }),
      change: (user) => carts.change(user, { increment: { items: 1 } }),
      atomic: (user) => counters.increment(user),
      page: async (prefix) =>
        expect((await orders.page({ prefix, reverse: true, limit: PAGE })).entries.length, PAGE),
      query: async (prefix) =>
        expect(
          (await byStatus.page({ prefix, equals: 'open', limit: PAGE })).entries.length,
          ORDERS_PER_USER / 3,
        ),
      count: async (prefix) => expect(await orders.count({ prefix }), ORDERS_PER_USER),
      mirror: async (prefix) => (await orders.mirror({ prefix })).close(),
    }
  }

  static async open(options: ClusterOptions, bucket: string): Promise<Shop> {
    const cluster = await Cluster.start({ moreArguments: ['--cores', '1'], ...options })
    const db = await connect(cluster.urls, { timeoutMs: 30_000 })
    const orders = db.bucket(bucket)
    await orders.index('status').create()
    await orders.setMany(
      Array.from({ length: USERS_PER_MEMBER * cluster.size * ORDERS_PER_USER }, (_, at) => {
        return [`u${Math.floor(at / ORDERS_PER_USER)}/${at % ORDERS_PER_USER}`, orderOf(at)] as const
      }),
    )
    return new Shop(cluster, db, bucket)
  }

  /** Makes a call for the next user. Rejects if the answer is wrong. */
  call(name: CallName): Promise<unknown> {
    const turn = this.#turn++
    return this.#calls[name](`u${turn % (USERS_PER_MEMBER * this.cluster.size)}/`, turn)
  }

  /** Makes so many calls for each member, as fast as `width` callers for each can. */
  async repeat(perMember: number, width: number, call: (number: number) => Promise<unknown>): Promise<void> {
    const { size } = this.cluster
    let made = 0
    const caller = async () => {
      while (made < perMember * size) await call(made++)
    }
    await Promise.all(Array.from({ length: width * size }, caller))
  }

  async close(): Promise<void> {
    await this.db.close()
    await this.cluster.stop()
  }
}

function expect(got: unknown, wanted: unknown): void {
  if (got !== wanted) throw new Error(`a call gave ${got} in place of ${wanted}`)
}
