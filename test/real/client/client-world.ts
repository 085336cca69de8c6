/** Fixtures for client tests: a server over the in-memory database, and clients of it. */
import type { ExecutionContext } from 'ava'
import { Client, type ClientOptions } from '../../../src/client/client.js'
import { connect, type RotundaError } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { openOn } from '../../../src/client/open.js'
import type { Platform } from '../../../src/client/platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { TestServer } from '../../support/model/test-server.js'

export function urlOf({ port }: { readonly port: number }): string {
  return `http://127.0.0.1:${port}`
}

/** A generous timeout for a busy host. Tests of timeouts set their own. */
const PATIENT: ClientOptions = { timeoutMs: 60_000 }

export async function connected(
  t: ExecutionContext,
  urls: string | readonly string[],
  options?: ClientOptions,
): Promise<Client> {
  const db = await connect(urls, { ...PATIENT, ...options })
  t.teardown(() => db.close())
  return db
}

/** `in-process`: the transport of an embedded node. */
type Transport = NonNullable<ClientOptions['transport']> | 'in-process'

export async function opened(
  t: ExecutionContext,
  { transport, ...options }: Omit<ClientOptions, 'transport'> & { readonly transport?: Transport } = {},
) {
  const server = await TestServer.during(t)
  if (transport !== 'in-process')
    return {
      server,
      db: await connected(t, urlOf(server), transport === undefined ? options : { ...options, transport }),
    }
  const db = new Client(nodePlatform, new LocalTargets(server.api.perform), { ...PATIENT, ...options })
  t.teardown(() => db.close())
  return { server, db }
}

/** Opens a client with parts of its platform replaced. */
export function openedOn(
  t: ExecutionContext,
  changed: Partial<Platform>,
  urls: string | readonly string[],
  options: ClientOptions = {},
): Client {
  const db = openOn({ ...nodePlatform, ...changed }, true, urls, { ...PATIENT, ...options })
  t.teardown(() => db.close())
  return db
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

export async function rejection(call: Promise<unknown>): Promise<RotundaError> {
  return await call.then(
    () => {
      throw new Error('it did not reject')
    },
    (error) => error,
  )
}

/** Lets the event loop turn until `done`. */
export async function until(done: () => boolean): Promise<void> {
  const untilMs = performance.now() + 60_000
  while (!done()) {
    if (performance.now() > untilMs) throw new Error(`not within a minute: ${done}`)
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
}

/** A client's clock that moves only when the test says so. */
export function manualClock() {
  let nowMs = 0
  const timers = new Set<{ dueMs: number; work: () => void }>()
  const later: Platform['later'] = (ms, work) => {
    const timer = { dueMs: nowMs + ms, work }
    timers.add(timer)
    return { cancel: () => timers.delete(timer) }
  }
  /** In one leap, as after a computation or a freeze. */
  const pass = (ms: number): void => {
    nowMs += ms
    for (const timer of [...timers]) if (timer.dueMs <= nowMs && timers.delete(timer)) timer.work()
  }
  /** In small steps until `done`. Resolves with the time that it took. */
  const passUntil = async (done: () => boolean): Promise<number> => {
    const startMs = nowMs
    const untilMs = performance.now() + 60_000
    while (!done()) {
      if (performance.now() > untilMs) throw new Error(`not within a minute: ${done}`)
      pass(25)
      await new Promise(setImmediate)
    }
    return nowMs - startMs
  }
  /** In small steps until `call` has ended. */
  const passDuring = async <Result>(call: Promise<Result>): Promise<Result> => {
    let hasEnded = false
    const [result] = await Promise.all([call.finally(() => (hasEnded = true)), passUntil(() => hasEnded)])
    return result
  }
  return { later, monotonicMs: () => nowMs, pass, passUntil, passDuring }
}
