/** One application: writes, reads, deletes and lists keys of its own, through one client after the other, and knows what must be there. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { type Client, connect } from '../../../src/client/node.js'

const KEYS = 200
const THINK_MS = 5
/** The worker reconnects after this many calls. */
const CALLS_OF_A_CLIENT = 2_000
const MOST_FAULTS = 10

export abstract class Worker<Value> {
  calls = 0
  readonly faults: string[] = []
  protected readonly number: number
  /** As acknowledged last; undefined: deleted. */
  protected readonly there = new Map<string, Value | undefined>()
  /** Keys whose last write has failed. */
  readonly #inDoubt = new Set<string>()
  readonly #urls: readonly string[]

  constructor(number: number, urls: readonly string[]) {
    this.number = number
    this.#urls = urls
  }

  protected abstract drawKey(): string
  /** Resolves with the value that it has written. */
  protected abstract write(db: Client, key: string): Promise<Value>
  protected abstract remove(db: Client, key: string): Promise<void>
  protected abstract read(db: Client, key: string): Promise<Value | undefined>
  /** Lists its keys, and passes them to `expectKeys`. */
  protected abstract list(db: Client): Promise<void>

  async work(over: AbortSignal): Promise<void> {
    while (!over.aborted) {
      const db = await this.#connect()
      for (let call = 0; call < CALLS_OF_A_CLIENT && !over.aborted; call++) {
        await this.#try(db)
        await sleep(THINK_MS)
      }
      await db.close()
    }
  }

  /** Checks that exactly the acknowledged values are stored. */
  async check(): Promise<void> {
    let db: Client | undefined
    try {
      db = await this.#connect()
      for (const key of this.there.keys()) await this.#expectValue(db, key)
      await this.list(db)
    } catch (error) {
      // The report of the whole run must still be printed.
      this.fault(`the last check: ${(error as Error).message}`)
    }
    await db?.close()
  }

  protected async expectKeys(
    what: string,
    keys: AsyncIterable<string>,
    matches: (value: Value) => boolean,
  ): Promise<void> {
    const listed: string[] = []
    for await (const key of keys) if (!this.#inDoubt.has(key)) listed.push(key)
    const live = [...this.there].flatMap(([key, value]) => (value !== undefined && matches(value) ? key : []))
    if (listed.sort().join() !== live.sort().join())
      this.fault(`${what}: ${listed.length} keys are listed, and ${live.length} are there`)
  }

  protected fault(sentence: string): void {
    const time = new Date().toISOString()
    if (this.faults.length < MOST_FAULTS) this.faults.push(`${time} worker ${this.number}: ${sentence}`)
  }

  #connect(): Promise<Client> {
    const transport = this.number % 8 === 2 || this.number % 8 === 3 ? 'http' : 'websocket'
    return connect([...this.#urls], { transport, timeoutMs: 10_000 })
  }

  async #try(db: Client): Promise<void> {
    const key = this.drawKey()
    const dice = Math.random()
    try {
      if (dice < 0.4) await this.#change(key, () => this.write(db, key))
      else if (dice < 0.45) await this.#change(key, async () => void (await this.remove(db, key)))
      else if (dice < 0.46) await this.list(db)
      else await this.#expectValue(db, key)
      this.calls++
    } catch (error) {
      this.fault(`${key}: ${(error as Error).message}`)
    }
  }

  async #change(key: string, send: () => Promise<Value | undefined>): Promise<void> {
    this.there.delete(key)
    this.#inDoubt.add(key)
    this.there.set(key, await send())
    this.#inDoubt.delete(key)
  }

  async #expectValue(db: Client, key: string): Promise<void> {
    const [value, known] = [await this.read(db, key), this.there.get(key)]
    if (!this.#inDoubt.has(key) && !isDeepStrictEqual(value, known))
      this.fault(`${key} is ${JSON.stringify(value)}, and ${JSON.stringify(known)} was acknowledged`)
  }
}

/** Keeps numbers in a plain bucket of its own. */
export class PlainWorker extends Worker<number> {
  readonly #bucket = `soak-${this.number}`

  protected override drawKey(): string {
    return `k${Math.floor(Math.random() * KEYS)}`
  }

  protected override async write(db: Client, key: string): Promise<number> {
    const value = Math.random()
    await db.bucket<number>(this.#bucket).set(key, value)
    return value
  }

  protected override async remove(db: Client, key: string): Promise<void> {
    await db.bucket(this.#bucket).delete(key)
  }

  protected override async read(db: Client, key: string): Promise<number | undefined> {
    return (await db.bucket<number>(this.#bucket).get(key)).value
  }

  protected override list(db: Client): Promise<void> {
    return this.expectKeys(this.#bucket, db.bucket(this.#bucket).keys(), () => true)
  }
}
