/** The systems under comparison, each with a client that is set up to outlast the loss of a node. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DEFAULT_TIMEOUT_MS } from '../../../src/client/deadline.js'
import { connect } from '../../../src/client/node.js'
import { etcdClient } from '../../requests/peers/etcd.js'
import { natsClient, STEADFAST } from '../../requests/peers/nats.js'
import { packageOf } from '../../requests/peers/programs.js'

/** A call that has not succeeded by then has failed. */
export const CALL_MS = DEFAULT_TIMEOUT_MS
const AGAIN_MS = 100
/** With its default of two minutes, NATS's client would stay with a frozen server for the whole run. */
const PING_MS = 1_000
/** With its default of 5 s, etcd's client would avoid all members for so long after an election. */
const BREAKER_MS = 500
const BUCKET = 'bench'

/** The library in which etcd's client takes its circuit breakers. */
interface Policies {
  handleWhen(counts: (error: Error) => boolean): object
  circuitBreaker(policy: object, options: { halfOpenAfter: number; breaker: object }): object
  readonly ConsecutiveBreaker: new (failures: number) => object
}

export interface Client {
  set(key: string, value: Buffer): Promise<unknown>
  get(key: string): Promise<Uint8Array | undefined>
}

export interface Contender {
  readonly title: string
  /** Its name in SYSTEMS. */
  readonly system: string
  /** Its data directories are n0 to n2, or n1 to n3. */
  readonly firstNode: number
  /** Its two cases of each fault. */
  readonly variants: readonly [Variant, Variant]
  /** `attemptMs` limits one attempt of a call. Rotunda's client has no such setting. */
  connect(hosts: string[], variant: Variant, attemptMs: number): Promise<Client>
}

export const VARIANTS = ['plain', 'atomic', 'follower', 'leader'] as const
export type Variant = (typeof VARIANTS)[number]

export const CONTENDERS: Readonly<Record<string, Contender>> = {
  rotunda: {
    title: 'Rotunda',
    system: 'rotunda',
    firstNode: 1,
    variants: ['plain', 'atomic'],
    async connect(hosts, variant) {
      const db = await connect(hosts.map((host) => `http://${host}`))
      const bytes = { codec: 'bytes' } as const
      const keys =
        variant === 'atomic' ? db.atomic<Uint8Array>(BUCKET, bytes) : db.bucket<Uint8Array>(BUCKET, bytes)
      return {
        set: (key, value) => keys.set(key, value),
        get: async (key) => (await keys.get(key)).value,
      }
    },
  },
  nats: {
    title: 'NATS',
    system: 'nats-unsynced',
    firstNode: 0,
    variants: ['follower', 'leader'],
    async connect(servers, _variant, attemptMs) {
      const nats = await natsClient()
      const connection = await nats.connect({
        servers,
        ...STEADFAST,
        pingInterval: PING_MS,
        timeout: attemptMs,
      })
      const store = await new nats.Kvm(nats.jetstream(connection, { timeout: attemptMs })).open(BUCKET)
      return {
        set: (key, value) => retried(() => store.put(key, value)),
        get: async (key) => (await retried(() => store.get(key)))?.value,
      }
    },
  },
  etcd: {
    title: 'etcd',
    system: 'etcd',
    firstNode: 0,
    variants: ['follower', 'leader'],
    async connect(hosts, _variant, attemptMs) {
      const { Etcd3, isRecoverableError } = await etcdClient()
      const { circuitBreaker, handleWhen, ConsecutiveBreaker } = (await packageOf(
        'cockatiel',
        '3.2.1',
      )) as Policies
      const host = () =>
        circuitBreaker(handleWhen(isRecoverableError), {
          halfOpenAfter: BREAKER_MS,
          breaker: new ConsecutiveBreaker(3),
        })
      // Without a deadline it waits for a frozen member for ever.
      const defaultCallOptions = () => ({ deadline: Date.now() + attemptMs })
      const client = new Etcd3({ hosts, defaultCallOptions, faultHandling: { host } })
      return {
        set: (key, value) => retried(() => client.put(key).value(value)),
        get: async (key) => (await retried(() => client.get(key).buffer())) ?? undefined,
      }
    },
  },
}

/** Rotunda's client does this by itself. */
async function retried<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const untilMs = performance.now() + CALL_MS; ; await sleep(AGAIN_MS)) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() + AGAIN_MS > untilMs) throw error
    }
  }
}
