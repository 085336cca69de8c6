/**
 * What `rotunda init` and `join` leave for a node's first start. It is a file in the data directory, which the node
 * deletes when it has done all. So it happens once: a host that loses its disk founds no second cluster, and a revoked
 * token does not come back.
 */
import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { limits } from '../common/limits.js'
import { Fault, UsageError } from '../config/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import { writeDurablyNow } from '../io/durable-file.js'
import { syncDirectory } from '../io/files.js'
import { jsonOrUndefined } from '../io/plain-json.js'
import type { TokenChange, TokenChanged } from '../node/1-base/api/administration.js'
import type { Failure } from '../node/1-base/api/requests.js'
import type { Log } from '../ports/log.js'
import { HOST_SCOPES, type HostScope, hostTokenName } from '../protocol/tokens/host-token-names.js'
import type { ComposedNode } from './compose.js'

export interface FirstStart {
  /** After `init`. With a secret that is older than that command, members of an earlier life may call the node. */
  readonly founds?: 'at-once' | 'unless-called'
  /** The dead member whose place the node takes. */
  readonly place?: NodeConfig['place']
  /** Why the cluster has refused that place. The node does not ask again until `join` is repeated. */
  readonly refusal?: string
  /** The directory is that of a member which has left or was removed, and is to be set aside. */
  readonly isAnew?: boolean
  /** The hashes of the host's tokens. */
  readonly tokens: Readonly<Record<HostScope, string>>
}

const RETRY_MS = 100
/** A token of the same name may still be unknown here. The refusal brings it. */
const REFUSALS = 3

export function firstStartPath(dataDirectory: string): string {
  return join(dataDirectory, 'first-start')
}

/** Only a node with the settings of `init` or `join` heeds the file. Throws Fault if it is damaged. */
export function readFirstStart({ joinOnly, core, dataDirectory }: NodeConfig): FirstStart | undefined {
  if (!joinOnly || core !== undefined) return undefined
  const path = firstStartPath(dataDirectory)
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
  const found = Object(jsonOrUndefined(text))
  if (HOST_SCOPES.every((scope) => /^[0-9a-f]{64}$/.test(found.tokens?.[scope]))) return found
  throw new Fault(`${path} is damaged: delete it and the host's config.json, and set the host up again`)
}

export function writeFirstStart({ dataDirectory }: NodeConfig, first: FirstStart): void {
  writeDurablyNow(firstStartPath(dataDirectory), `${JSON.stringify(first)}\n`)
}

/**
 * The error for a node that was refused a member's place. Its exit code keeps a unit from retrying, since a retry would
 * get the place as soon as that member reboots.
 */
export function placeRefused(config: NodeConfig, refusal: string): UsageError {
  const first = readFirstStart(config)
  if (first?.place === undefined) return new UsageError(refusal)
  writeFirstStart(config, { ...first, refusal })
  return new UsageError(`${refusal} This node asks again only after "rotunda join" is repeated.`)
}

/** Throws UsageError if its place was refused. */
export function withFirstStart(config: NodeConfig, first: FirstStart | undefined): NodeConfig {
  if (first?.refusal !== undefined) throw placeRefused(config, first.refusal)
  if (first?.founds) return { ...config, join: [], joinOnly: false, isFounder: first.founds === 'at-once' }
  return first?.place === undefined ? config : { ...config, place: first.place }
}

/** Makes the host's tokens as soon as the node serves, and ends those of the machine before it. Never rejects. */
export async function finishFirstStart(
  { node, audit }: ComposedNode,
  { name, dataDirectory }: NodeConfig,
  { tokens, place }: FirstStart,
  log: Log,
  stopped: AbortSignal,
): Promise<void> {
  async function change(kind: TokenChange['kind'], record: TokenChange['record']): Promise<void> {
    for (let refusals = 0; ; await sleep(RETRY_MS, undefined, { signal: stopped })) {
      const deadlineMs = node.clock.monotonicMs() + limits.defaultTimeoutMs
      const outcome = await new Promise<TokenChanged | Failure>((done) =>
        node.changeToken({ kind, record, replaces: true, deadlineMs }, done),
      )
      if (outcome.status === 'ok') {
        const what = { [kind]: record.name }
        return audit.record({ act: 'host-token', by: null, from: null, what, outcome: 'done' })
      }
      if (outcome.code === 'BAD_PARAM' && ++refusals === REFUSALS)
        return log.warn('host-token-not-made', { token: record.name, reason: outcome.message })
    }
  }
  try {
    for (const scope of HOST_SCOPES) {
      const terms = { madeMs: Math.floor(node.clock.wallMs()), endsMs: 0, revoked: false }
      const grants = [{ scope, prefix: '' }]
      await change('add', { ...terms, hash: tokens[scope], name: hostTokenName(scope, name), grants })
    }
    const replaced = place === undefined || place.of === name ? [] : [place.of]
    const ended = replaced.flatMap((member) => HOST_SCOPES.map((scope) => hostTokenName(scope, member)))
    for (const record of node.tokenBook.live) if (ended.includes(record.name)) await change('revoke', record)
    await rm(firstStartPath(dataDirectory), { force: true })
    await syncDirectory(dataDirectory)
  } catch (error) {
    if (!stopped.aborted) log.warn('host-token-not-made', { reason: String(error) })
  }
}
