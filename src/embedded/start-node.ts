/**
 * Runs a node inside an application. It installs no signal handlers, prints nothing and never exits the process. The
 * application learns of a fatal error through `ended`.
 */
import { rmSync } from 'node:fs'
import { type ComposedNode, composeNode, endAudit, type MakeNode } from '../assembly/compose.js'
import { markAsClone, prepareDataDirectory } from '../assembly/data-directory.js'
import { checkPeerListen, isPortInUse, listen, withPorts } from '../assembly/listen.js'
import { setAside } from '../assembly/storage.js'
import { bound } from '../client/async-context.js'
import type { AtomicBucket } from '../client/atomic/atomic.js'
import type { Bucket, BucketOptions } from '../client/bucket.js'
import { Client } from '../client/client.js'
import type { BucketsOptions } from '../client/many-keys/bulk.js'
import { nodePlatform } from '../client/node-platform.js'
import type { Declared } from '../client/schemas/types.js'
import type { ValueOptions } from '../client/value-coder.js'
import { limits } from '../common/limits.js'
import { performance, sleep } from '../common/real-timers.js'
import { type NodeConfig, secretOf } from '../config/node-config.js'
import { hostPort, hostPortText } from '../config/parsers.js'
import { checkAuditLog } from '../io/audit-log.js'
import { checkCertificate } from '../io/certificate.js'
import { logTo } from '../io/log.js'
import type { Secret } from '../io/secret.js'
import type { StartFailure } from '../node/1-base/options.js'
import type { Log } from '../ports/log.js'
import { LocalTargets } from './local-targets.js'
import { type NodeSettings, planOf } from './settings.js'

const READY_STEP_MS = 5

const PORT_TRIES = 10

/** The node goes on after a bug, so nobody would learn of it otherwise. */
const NO_LOG: Log = {
  debug() {},
  info() {},
  warn() {},
  error(event, fields) {
    if (event === 'bug') process.emitWarning(String(fields?.error), 'RotundaBug')
  },
}

export interface StartOverrides {
  readonly makeNode?: MakeNode
  readonly clientClass?: typeof Client
}

export class StartedNode {
  readonly name: string
  /** The URL for local and remote clients. */
  readonly url: string
  /** The address that other nodes give as `join`. */
  readonly peerAddress: string
  /** Resolves when the node has ended: with undefined after `stop()`, else with why it could not go on. */
  readonly ended: Promise<string | undefined>
  readonly #client: Client
  readonly #stop: () => void

  constructor(config: NodeConfig, composed: ComposedNode, client: Client, remove: () => void) {
    const { name, advertise, peerAdvertise, tls } = config
    this.name = name
    this.url = `${tls === undefined ? 'http' : 'https'}://${hostPortText(advertise)}`
    this.peerAddress = hostPortText(peerAdvertise)
    const { node } = composed
    this.#client = client
    let stop = () => {}
    const end = new Promise<StartFailure | undefined>((resolve) => {
      stop = () => resolve(undefined)
      node.supervisor.onFatal = resolve
    })
    this.#stop = stop
    this.ended = end.then(async (failure) => {
      await close(composed, failure, this.#client)
      remove()
      return failure && endText(config, failure)
    })
  }

  /** The client's API without a network: see `rotunda/client`. */
  bucket<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options: BucketOptions<Value, Input> = {},
  ): Bucket<Value, Declared<Input, Value>> {
    return this.#client.bucket(name, options)
  }

  /** A bucket of JSON objects that are changed in place, without conflicts. */
  documents = ((name: string, options?: object) =>
    this.#client.documents(name, options)) as Client['documents']

  /** A bucket of atomic keys, as the client has it. */
  atomic<Value = unknown, Input = unknown>(
    name: string | Uint8Array,
    options: ValueOptions<Value, Input> = {},
  ): AtomicBucket<Value, Declared<Input, Value>> {
    return this.#client.atomic(name, options)
  }

  /** A transaction over buckets of this node's `atomic`. */
  transaction: Client['transaction'] = (work, options) => this.#client.transaction(work, options)

  /** The names of the buckets that hold keys, in byte order. */
  buckets(options: BucketsOptions = {}): AsyncGenerator<string, void, undefined> {
    return this.#client.buckets(options)
  }

  /** Finishes pending requests, flushes storage, and frees the ports and the directory. May be repeated. */
  async stop(): Promise<void> {
    this.#stop()
    await this.ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}

function endText({ dataDirectory }: NodeConfig, { kind, message }: StartFailure): string {
  return kind === 'clone' ? markAsClone(dataDirectory, message) : message
}

/** If storage is stuck, this waits for neither the pending requests nor the database: they would never finish. */
async function close(
  { node, api, audit }: ComposedNode,
  failure: StartFailure | undefined,
  client?: Client,
): Promise<void> {
  const isStuck = failure?.kind === 'stuck'
  const calls = client?.close()
  if (!isStuck) await calls
  await api.close(isStuck ? limits.closeDrainMs : undefined)
  if (!isStuck) await new Promise<void>((resolve) => node.supervisor.stop(resolve))
  await endAudit(audit, failure)
}

/** Resolves when the node serves requests. Rejects with a one-sentence error if it cannot start. */
export async function startNode(
  settings: NodeSettings,
  { makeNode, clientClass = Client }: StartOverrides = {},
): Promise<StartedNode> {
  const { config: wanted, temporary } = planOf(settings)
  const remove = () => {
    if (temporary !== undefined) rmSync(temporary, { recursive: true, force: true, maxRetries: 3 })
  }
  try {
    const log = settings.log === undefined ? NO_LOG : logTo(settings.log)
    if (wanted.tls !== undefined) await checkCertificate(wanted.tls)
    if (wanted.auditLog !== undefined) await checkAuditLog(wanted.auditLog)
    const warnings = prepareDataDirectory(wanted.dataDirectory)
    const secret = secretOf(wanted)
    for (const warning of [...warnings, ...secret.warnings]) log.warn('unsafe', { warning })
    const isAnyPort = wanted.listen.port === 0 || wanted.peerListen.port === 0
    for (let tries = 1; ; tries++) {
      const config = await withPorts(wanted)
      try {
        const composed = await startServing(config, secret, log, settings.signal, makeNode)
        // The node's work is shared by many calls, so its timers and its log must not inherit the context of one.
        const { perform, watch } = composed.api
        const targets = new LocalTargets(bound(nodePlatform, perform), bound(nodePlatform, watch))
        const client = new clientClass(nodePlatform, targets, {})
        return new StartedNode(config, composed, client, remove)
      } catch (error) {
        // The port is advertised, so it is picked before the node listens. Another process may take it in between.
        if (!isAnyPort || tries === PORT_TRIES || !isPortInUse(error)) throw error
      }
    }
  } catch (error) {
    remove()
    throw error
  }
}

/** Waits a limited time for the node to reach the other members. It counts as started even if some are missing. */
async function untilReady({ node }: ComposedNode): Promise<StartFailure | undefined> {
  // The members that it reaches may tell it that it must not go on.
  let failure: StartFailure | undefined
  node.supervisor.onFatal = (fatal) => {
    failure = fatal
  }
  const untilMs = performance.now() + limits.hearMembersMs
  while (failure === undefined && !node.health().ready && performance.now() < untilMs)
    await sleep(READY_STEP_MS)
  return failure
}

async function startServing(
  config: NodeConfig,
  secret: Secret,
  log: Log,
  signal: AbortSignal | undefined,
  makeNode: MakeNode | undefined,
): Promise<ComposedNode> {
  signal?.throwIfAborted()
  await checkPeerListen(config.peerListen)
  const composed = await composeNode(config, secret, log, undefined, makeNode)
  const { node, api } = composed
  await listen(api, config.listen)
  const early = await new Promise<StartFailure | 'aborted' | undefined>((resolve) => {
    node.supervisor.onFatal = resolve
    const abort = () => resolve('aborted')
    signal?.addEventListener('abort', abort, { once: true })
    node.supervisor.start((failed) => {
      signal?.removeEventListener('abort', abort)
      resolve(failed)
    })
  })
  const failure = early ?? (await untilReady(composed))
  if (failure === undefined) return composed
  await close(composed, failure === 'aborted' ? undefined : failure)
  if (failure === 'aborted') throw signal!.reason
  if (failure.kind !== 'superseded') throw new Error(endText(config, failure))
  // The data directory is an outdated copy. Restart with an empty one, which the other members refill.
  const directory = await setAside(config, Date.now(), failure.unmerged)
  log.warn('set-aside', { reason: failure.message, directory })
  return startServing(
    { ...config, join: failure.join?.map(hostPort) ?? config.join },
    secret,
    log,
    signal,
    makeNode,
  )
}
