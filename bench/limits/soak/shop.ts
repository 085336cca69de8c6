/**
 * A worker that keeps the orders of one tenant: documents in a grouped bucket, with a grouped and a plain index. All
 * shops draw order numbers from one document with `rerun`.
 */
import { type Client, RotundaError } from '../../../src/client/node.js'
import { Worker } from './worker.js'

interface Order {
  readonly status: string
  readonly number: number
}

const BUCKET = 'soak-orders@grouped'
const ORDERS = 100
const STATUSES = ['open', 'paid', 'shipped']
/** Two updates that were merged end within a few of each other. */
const REMEMBERED_NUMBERS = 1_000

/** The last order numbers of all shops that the first owner has decided. */
const orderedNumbers = new Set<number>()

function ordersIn(db: Client) {
  return db.documents<Order>(BUCKET, { rerun: true })
}

export async function createIndexes(db: Client): Promise<void> {
  await ordersIn(db).index('status', { grouped: true }).create()
  await ordersIn(db).index('number').create()
}

export class Shop extends Worker<Order> {
  /** When the updates of the order number ran that ended in doubt. Only a kill may cause that. */
  readonly doubts: { readonly fromMs: number; readonly toMs: number; readonly message: string }[] = []
  readonly #group = `tenant-${this.number}/`

  protected override drawKey(): string {
    return `${this.#group}${Math.floor(Math.random() * ORDERS)}`
  }

  protected override async write(db: Client, key: string): Promise<Order> {
    const order = { status: drawStatus(), number: await this.#drawNumber(db) }
    await ordersIn(db).update(key, () => order)
    return order
  }

  protected override async remove(db: Client, key: string): Promise<void> {
    await ordersIn(db).delete(key)
  }

  protected override async read(db: Client, key: string): Promise<Order | undefined> {
    return (await ordersIn(db).get(key)).value
  }

  protected override async list(db: Client): Promise<void> {
    const [orders, prefix, status] = [ordersIn(db), this.#group, drawStatus()]
    await this.expectKeys(prefix, orders.keys({ prefix }), () => true)
    const byStatus = orders.index('status', { grouped: true }).keys({ prefix, equals: status })
    await this.expectKeys(`${prefix} ${status}`, byStatus, (order) => order.status === status)
    const number = this.there.get(this.drawKey())?.number ?? 0
    const byNumber = orders.index('number').keys({ prefix, equals: number })
    await this.expectKeys(`${prefix} number ${number}`, byNumber, (order) => order.number === number)
  }

  /**
   * If an attempt gets no answer and another shop's update comes in between, the client cannot run it again: the
   * attempt may still arrive. A gap in the numbers does no harm, so the shop draws once more.
   */
  async #drawNumber(db: Client): Promise<number> {
    const fromMs = Date.now()
    try {
      return await this.#nextNumber(db)
    } catch (error) {
      if (!(error instanceof RotundaError && error.isIndeterminate)) throw error
      const attempts = error.attempts.map(({ address, reason, ms }) => `${address} after ${ms} ms: ${reason}`)
      this.doubts.push({ fromMs, toMs: Date.now(), message: [error.message, ...attempts].join('\n  ') })
      return this.#nextNumber(db)
    }
  }

  async #nextNumber(db: Client): Promise<number> {
    const counters = db.documents<{ last: number }>('soak-numbers', { rerun: true })
    const { value, unordered, sloppy } = await counters.update('orders', (before) => ({
      last: (before?.last ?? 0) + 1,
    }))
    if (unordered || sloppy) return value.last
    if (orderedNumbers.has(value.last)) this.fault(`two updates with rerun both got the number ${value.last}`)
    orderedNumbers.add(value.last)
    const [oldest] = orderedNumbers
    if (orderedNumbers.size > REMEMBERED_NUMBERS) orderedNumbers.delete(oldest!)
    return value.last
  }
}

function drawStatus(): string {
  return STATUSES[Math.floor(Math.random() * STATUSES.length)]!
}
