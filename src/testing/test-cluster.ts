/**
 * The API of a test cluster. Under Jest this file runs inside the sandbox and the nodes outside, so it imports only
 * their types.
 */
import type { AtomicBucket } from '../client/atomic/atomic.js'
import type { Bucket, BucketOptions } from '../client/bucket.js'
import type { Client } from '../client/client.js'
import { open } from '../client/node.js'
import type { Declared } from '../client/schemas/types.js'
import type { ValueOptions } from '../client/value-coder.js'
import type { Nodes } from './nodes.js'
import type { NodeName } from './settings.js'

export interface TestSite extends Omit<TestNode, 'name' | 'url'> {
  readonly zone: string
  readonly nodes: readonly NodeName[]
  readonly urls: readonly string[]
  /** Cuts the site off from all others until `heal()`. Its nodes still reach each other, and clients reach them. */
  cut(): void
  /** Stops its nodes. */
  stop(): Promise<void>
}

export interface TestNode extends Pick<Client, 'transaction' | 'buckets' | 'narrowToken'> {
  readonly name: NodeName
  readonly url: string
  /** A bucket whose calls all go to this node, also while it is paused or cut off. */
  bucket<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options?: BucketOptions<Value, Input>,
  ): Bucket<Value, Declared<Input, Value>>
  /** Documents whose calls all go to this node. */
  documents: Client['documents']
  /** The same for atomic keys. */
  atomic<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options?: ValueOptions<Value, Input>,
  ): AtomicBucket<Value, Declared<Input, Value>>
}

export class TestCluster {
  /** The URLs of n1, n2 and so on, for the application's own `connect`. */
  readonly urls: readonly string[]
  readonly #nodes: Nodes
  /** By the URLs that they use. */
  readonly #clients = new Map<string, Client>()
  #stopped: Promise<void> | undefined

  constructor(nodes: Nodes) {
    this.#nodes = nodes
    this.urls = [...nodes.urls]
  }

  /** A bucket whose calls go to any node that answers. The cluster can be passed in place of a client. */
  bucket<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options?: BucketOptions<Value, Input>,
  ): Bucket<Value, Declared<Input, Value>> {
    return this.#client(this.urls).bucket(name, options)
  }

  /** Documents whose calls go to any node that answers. */
  documents = ((name: string, options?: object) =>
    this.#client(this.urls).documents(name, options)) as Client['documents']

  /** A bucket of atomic keys whose calls go to any node that answers. They need a majority of their owners. */
  atomic<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options?: ValueOptions<Value, Input>,
  ): AtomicBucket<Value, Declared<Input, Value>> {
    return this.#client(this.urls).atomic(name, options)
  }

  /** A transaction over buckets of this object's `atomic`. Those of a `node` or `site` need its own `transaction`. */
  transaction: Client['transaction'] = (work, options) => this.#client(this.urls).transaction(work, options)

  /** The names of the buckets that hold keys, in byte order. */
  buckets: Client['buckets'] = (options) => this.#client(this.urls).buckets(options)

  /** Makes a narrow token; the test needs no API token for that. The nodes hold a client that has it to its keys. */
  narrowToken: Client['narrowToken'] = (options) => this.#client(this.urls).narrowToken(options)

  node(name: NodeName): TestNode {
    const { url } = this.#nodes.named(name)
    return { name, url, ...this.#through([url]) }
  }

  /** One of the `sites`. The calls of its buckets go to its nodes only. */
  site(zone: string): TestSite {
    const nodes = this.#nodes.inZone(zone)
    const urls = nodes.map((name) => this.#nodes.named(name).url)
    const [cut, stop] = [() => this.#nodes.cutTogether(nodes), () => this.#nodes.stop(nodes)]
    return { zone, nodes, urls, cut, stop, ...this.#through(urls) }
  }

  #through(urls: readonly string[]): Omit<TestNode, 'name' | 'url'> {
    return {
      bucket: (bucket, options) => this.#client(urls).bucket(bucket, options),
      documents: ((bucket: string, options?: object) =>
        this.#client(urls).documents(bucket, options)) as Client['documents'],
      atomic: (bucket, options) => this.#client(urls).atomic(bucket, options),
      transaction: (work, options) => this.#client(urls).transaction(work, options),
      buckets: (options) => this.#client(urls).buckets(options),
      narrowToken: (options) => this.#client(urls).narrowToken(options),
    }
  }

  /** Freezes nodes, as SIGSTOP would: connections stay open, and requests wait until `heal()`. */
  pause(...names: [NodeName, ...NodeName[]]): void {
    this.#nodes.pause(names)
  }

  /** Cuts each of these nodes off from all other nodes. Clients still reach it. */
  cut(...names: [NodeName, ...NodeName[]]): void {
    this.#nodes.cut(names)
  }

  /**
   * The next writes are carried out, but then their node's connections to clients break, so no answer arrives. With
   * Infinity that goes on until `heal()`.
   */
  loseAnswers(count = 1): void {
    this.#nodes.loseAnswers(count)
  }

  /** How many answers have been lost so far. */
  get lostAnswers(): number {
    return this.#nodes.lostAnswers
  }

  /** Stops these nodes if they run, and starts them with their data and URLs. Resolves when they are back. Cuts stay. */
  async restart(...names: [NodeName, ...NodeName[]]): Promise<void> {
    this.#refuseIfStopped()
    return this.#nodes.restart(names)
  }

  /** Makes an API token with these scopes, such as `read` or `write:carts`. */
  async createToken(...scopes: [string, ...string[]]): Promise<string> {
    this.#refuseIfStopped()
    return this.#nodes.createToken(scopes)
  }

  /** Ends a token of `createToken`, and the narrow tokens that were made with it. */
  async revokeToken(token: string): Promise<void> {
    this.#refuseIfStopped()
    return this.#nodes.revokeToken(token)
  }

  /** Ends all pauses, cuts and lost answers. Resolves when the running nodes see each other and their replicas agree. */
  heal(): Promise<void> {
    return this.#nodes.heal()
  }

  /** Replaces a key's value by these concurrent versions, as if several clients had read it and each had written its own. A bucket given by name holds JSON. */
  async conflict<Value>(
    bucket: string | Bucket<Value>,
    key: string,
    values: readonly Value[],
  ): Promise<void> {
    if (!Array.isArray(values) || values.length < 2)
      throw new TypeError('a conflict needs a list of two or more values')
    const target = typeof bucket === 'string' ? this.bucket<Value>(bucket) : bucket
    const { context } = await target.versions(key)
    for (const value of values) await target.put(key, value, { context })
  }

  /** Stops these nodes until `restart`. Without names it stops the cluster and its clients, and leaves nothing behind. May be repeated. */
  async stop(...names: NodeName[]): Promise<void> {
    if (names.length > 0) return this.#nodes.stop(names)
    this.#stopped ??= this.#stopAll()
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #stopAll(): Promise<void> {
    // Otherwise calls to a paused node would wait for their deadline.
    this.#nodes.endFaults()
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
    await this.#nodes.stopAll()
  }

  #refuseIfStopped(): void {
    if (this.#stopped !== undefined) throw new Error('the test cluster was stopped')
  }

  #client(urls: readonly string[]): Client {
    this.#refuseIfStopped()
    const options = { direct: urls === this.urls, token: this.#nodes.adminToken }
    const client = this.#clients.get(urls.join()) ?? open(urls, options)
    this.#clients.set(urls.join(), client)
    return client
  }
}
