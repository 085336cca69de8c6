/** A connection that watches, through each system's own client. */
import { connect } from '../../../src/client/node.js'
import { natsClient } from '../../requests/peers/nats.js'

const BUCKET = 'bench'
const TIMEOUT_MS = 60_000

export interface WatchClient {
  /** The present value of a key, or of all keys, and then each new one. Ends when the client is closed. */
  watch(key: string | undefined): Promise<AsyncIterable<State>>
  close(): Promise<unknown>
}

/** Other events of a watch have no key. */
interface State {
  readonly type?: string
  readonly key?: string | Uint8Array
  readonly value?: Uint8Array | undefined
}

/** The client stays with the node at this port. */
export function watchClient(system: string, port: number): Promise<WatchClient> {
  return system.startsWith('nats') ? ofNats(port) : ofRotunda(port)
}

async function ofRotunda(port: number): Promise<WatchClient> {
  const db = await connect(`http://127.0.0.1:${port}`, { direct: false, timeoutMs: TIMEOUT_MS })
  const bucket = db.bucket<Uint8Array>(BUCKET, { codec: 'bytes' })
  return {
    watch: async (key) => bucket.watch(key === undefined ? { prefix: '' } : { key }),
    close: () => db.close(),
  }
}

async function ofNats(port: number): Promise<WatchClient> {
  const { connect, Kvm } = await natsClient()
  const connection = await connect({ servers: `127.0.0.1:${port}`, ignoreClusterUpdates: true })
  const store = await new Kvm(connection).open(BUCKET)
  // This client keeps a watch's consumer in a file, and `watch` has no option for it. A server that syncs every write
  // would sync those files too, which makes many watchers far slower than they need be.
  const { consumers } = store.js
  const create = consumers.getPushConsumer.bind(consumers)
  consumers.getPushConsumer = (stream, config) => create(stream, { ...config, mem_storage: true })
  return {
    watch: (key) => store.watch(key === undefined ? {} : { key }),
    close: () => connection.close(),
  }
}
