/** One application: writes, reads, deletes and lists keys of its own, through one client after the other, and knows what must be there. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'

type Client = Awaited<ReturnType<typeof connect>>

const KEYS = 200
const THINK_MS = 5
/** The worker reconnects after this many calls. */
const CALLS_OF_A_CLIENT = 2_000
const MOST_FAULTS = 10

export class Worker {
  calls = 0
  readonly faults: string[] = []
  readonly #bucket: string
  readonly #urls: readonly string[]
  readonly #transport: 'websocket' | 'http'
  /** As acknowledged last; undefined: deleted. */
  readonly #there = new Map<string, number | undefined>()

  constructor(number: number, urls: readonly string[]) {
    this.#bucket = `soak-${number}`
    this.#urls = urls
    this.#transport = number % 4 === 3 ? 'http' : 'websocket'
  }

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
    const db = await this.#connect()
    for (const key of this.#there.keys()) await this.#read(db, key)
    const listed: unknown[] = []
    for await (const key of db.bucket(this.#bucket).keys()) listed.push(key)
    const live = [...this.#there].filter(([, value]) => value !== undefined).map(([key]) => key)
    if (listed.sort().join() !== live.sort().join())
      this.#fault(`${this.#bucket}: ${listed.length} keys are listed, and ${live.length} are there`)
    await db.close()
  }

  #connect(): Promise<Client> {
    return connect([...this.#urls], { transport: this.#transport, timeoutMs: 10_000 })
  }

  async #try(db: Client): Promise<void> {
    const key = `k${Math.floor(Math.random() * KEYS)}`
    const dice = Math.random()
    try {
      if (dice < 0.4) await this.#write(db, key)
      else if (dice < 0.45) {
        await db.bucket(this.#bucket).delete(key)
        this.#there.set(key, undefined)
      } else if (dice < 0.46) for await (const _ of db.bucket(this.#bucket).keys());
      else await this.#read(db, key)
      this.calls++
    } catch (error) {
      this.#fault(`${this.#bucket}/${key}: ${(error as Error).message}`)
      // The key's value is unknown until the next write.
      this.#there.delete(key)
    }
  }

  async #write(db: Client, key: string): Promise<void> {
    const value = Math.random()
    await db.bucket<number>(this.#bucket).set(key, value)
    this.#there.set(key, value)
  }

  async #read(db: Client, key: string): Promise<void> {
    const { value } = await db.bucket<number>(this.#bucket).get(key)
    if (this.#there.has(key) && value !== this.#there.get(key))
      this.#fault(`${this.#bucket}/${key} is ${value}, and ${this.#there.get(key)} was acknowledged`)
  }

  #fault(sentence: string): void {
    if (this.faults.length < MOST_FAULTS) this.faults.push(sentence)
  }
}
