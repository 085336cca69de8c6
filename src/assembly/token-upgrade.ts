/**
 * Keeps an upgrade from locking clients out. Releases before 0.11.0 required tokens only if they were told to. So a node
 * that would now require them by default does not start on their directory until the operator has chosen.
 *
 * The directory is only read, so the earlier release starts on it as if nothing had happened.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { Fault, UsageError } from '../config/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import { unlessMalformed } from '../formats/records.js'
import { toPromise } from '../io/engines/gate.js'
import { RECORDS } from '../node/1-base/records.js'
import { decodeWatermark, openPayload, systemKey } from '../node/1-base/storage/format.js'
import { newest } from '../node/1-base/storage/opening.js'
import type { SideFile } from '../ports/disk.js'
import { type Engine, EngineError } from '../ports/engine.js'
import { decodeTokens } from '../protocol/tokens/tokens.js'

type Slots = readonly [Uint8Array | undefined, Uint8Array | undefined]

/** True if the directory last ran an earlier release. Throws UsageError if the default would then close the node. */
export async function checkUpgrade(
  config: NodeConfig,
  { engine, sideFile }: { readonly engine: Engine; readonly sideFile: SideFile },
): Promise<boolean> {
  // The start itself reports a side file that cannot be read.
  const [first, second] = await toPromise<Slots>((done) => sideFile.read(done)).catch(() => [])
  const last = newest([first && decodeWatermark(first), second && decodeWatermark(second)])
  if (last?.isOpenByDefault !== true) return false
  // The primary process has checked for its workers.
  if (config.isRequireAuthGiven || config.core !== undefined) return true
  const why = config.requireAuth
    ? 'it listens for clients beyond loopback'
    : await storedTokens(config, engine)
  if (why === undefined) return true
  throw new UsageError(
    `the data directory ${config.dataDirectory} was last used by an earlier release, which served clients without a token by default. ` +
      `This release would refuse them, because ${why}. Nothing was changed. ` +
      'Start the node with --require-auth ("requireAuth": true) to require tokens, or with --require-auth=false ("requireAuth": false) to serve clients without one',
  )
}

const UNREADABLE = 'its cluster may have had a token, which the damaged database cannot tell'

/** Undefined if the database has never held a token. */
async function storedTokens(config: NodeConfig, engine: Engine): Promise<string | undefined> {
  // Opening would create it, and hide the loss.
  if (config.engine !== 'mysql' && !existsSync(join(config.dataDirectory, 'rows'))) return undefined
  const key = systemKey(RECORDS.tokens)
  try {
    const { examine, open, openReadOnly } = engine
    const wouldDropWrites =
      openReadOnly === undefined &&
      examine !== undefined &&
      (await toPromise<boolean>((done) => examine.call(engine, done)))
    if (wouldDropWrites) return UNREADABLE
    await toPromise<void>((done) => (openReadOnly ?? open).call(engine, done))
    const [record] = await toPromise<readonly (Uint8Array | undefined)[]>((done) =>
      engine.getMany([key], done),
    )
    if (record === undefined) return undefined
    const payload = openPayload(key, record)
    const tokens = payload === 'damaged' ? undefined : unlessMalformed(() => decodeTokens(payload.value))
    if (tokens === undefined) return UNREADABLE
    return tokens.length > 0 ? 'its cluster has had a token' : undefined
  } catch (error) {
    if (!(error instanceof EngineError)) throw error
    if (error.kind === 'corrupt') return UNREADABLE
    throw new Fault(`the database of ${config.dataDirectory} cannot be read: ${error.message}`)
  } finally {
    await new Promise((resolve) => engine.close(resolve))
  }
}
