/** `rotunda watch BUCKET [PREFIX]`: the keys that are there, then their changes, until it is stopped. */
import { isUtf8 } from 'node:buffer'
import type { ClientEvent } from '../../client/events.js'
import { type Fields, type RawVersion, type Reply, versionsOf } from '../../client/transport/target.js'
import type { WatchMark } from '../../client/watch/watch.js'
import { limits } from '../../common/limits.js'
import { UsageError } from '../../config/errors.js'
import type { Invocation, Settings } from '../../config/settings.js'
import { plainJson } from '../../io/plain-json.js'
import { untilPipeCloses } from '../closed-pipe.js'
import { connectClient, faultOf } from '../remote/client.js'
import { checked64 } from '../remote/keys.js'
import { queryOf } from '../remote/query.js'
import { onStopSignals } from '../stop-signal.js'
import { isInteractive, oneLine, printError, printOrExit } from '../terminal.js'

/** A terminal shows this many characters of a value. */
const SHOWN_CHARS = 200
/** Reconnects are reported at most this often. */
const REPORT_EVERY_MS = 10_000

export async function watch({ settings, operands }: Invocation): Promise<number> {
  const fields = fieldsOf(operands, settings)
  const timeoutMs = settings.timeout ?? limits.defaultTimeoutMs
  const client = await connectClient(settings.urls, { timeoutMs, onEvent: reconnectReporter() })
  // Not through a bucket: the command shows all keys and all versions, whatever their bytes are.
  const events = client.watch(fields, {}, (reply, cursor) =>
    settings.json ? jsonLine(changeJson(reply, cursor, settings)) : changeLines(reply, settings.key64),
  )
  const markLine = (mark: WatchMark): string => (settings.json ? jsonLine(mark) : mark.type)
  let isPrinting = false
  const printAll = async (): Promise<void> => {
    for await (const event of events) {
      isPrinting = true
      await printOrExit(`${typeof event === 'string' ? event : markLine(event)}\n`)
      isPrinting = false
    }
  }
  try {
    // A signal must not wait for a reader that has stopped reading.
    const stopped = new Promise((stop) => onStopSignals(stop, () => process.exit(0)))
    // A reader that has what it waited for needs no cursor.
    await Promise.race([
      printAll(),
      stopped,
      untilPipeCloses([process.stdout.fd]).then(() => process.exit(0)),
    ])
  } catch (error) {
    throw faultOf(error)
  } finally {
    await client.close()
  }
  // The cursor may cover a line that was never written.
  if (process.stderr.isTTY && !isPrinting && events.cursor !== undefined)
    printError(`to resume from here: --cursor=${events.cursor}`)
  return 0
}

function fieldsOf([bucket, given]: readonly string[], settings: Settings): Fields {
  const { exact, key64, noInitial, cursor, atomic, reverse, grouped, limit } = settings
  if (exact && !given) throw new UsageError('--exact needs a key: rotunda watch BUCKET KEY --exact')
  const bytesOf = (text: string | undefined, name: string) =>
    key64 && text ? Buffer.from(checked64(text, name), 'base64url') : text
  const window = {
    ...queryOf(settings),
    ...{ start: bytesOf(settings.start, '--start'), end: bytesOf(settings.end, '--end'), limit },
    ...(reverse && { reverse }),
    ...(grouped && { grouped }),
  }
  const keys = { [exact ? 'key' : 'prefix']: bytesOf(given, 'PREFIX') }
  return { bucket, ...keys, ...window, initial: !noInitial, cursor, ...(atomic && { atomic }) }
}

function reconnectReporter(): (event: ClientEvent) => void {
  let nextMs = 0
  return (event) => {
    if (event.type === 'stale') printError(`${event.address}: ${event.reason}; changes may be missing`)
    if (event.type !== 'retried' || event.op !== 'watch' || performance.now() < nextMs) return
    nextMs = performance.now() + REPORT_EVERY_MS
    for (const { address, reason } of event.attempts) printError(`${address}: ${reason}; reconnecting`)
  }
}

function jsonLine(content: unknown): string {
  return plainJson(JSON.stringify(content))
}

function textOf(bytes: Uint8Array): string | undefined {
  return isUtf8(bytes) ? Buffer.from(bytes).toString() : undefined
}

/** The key as text, or in base64url if it is none or `key64` is wanted. */
function keyOf({ key }: Reply, key64: boolean): { readonly key: string } | { readonly key64: string } {
  if (typeof key === 'string' && !key64) return { key }
  return { key64: Buffer.from(key as string | Uint8Array).toString('base64url') }
}

/** Like the data of a server-sent event, with the cursor. */
function changeJson(
  reply: Reply,
  cursor: string | undefined,
  { key64, atomic: isAtomic }: Settings,
): unknown {
  const { found, context, etag, position } = reply
  const change = { type: 'change', ...keyOf(reply, key64), found, position }
  if (!isAtomic) return { ...change, context, etag, versions: versionsOf(reply).map(versionJson), cursor }
  const { version, value, contentType, contentEncoding, meta, expiresAt } = reply as Reply & RawVersion
  return {
    ...change,
    ...(value && versionJson({ version, value, contentType, contentEncoding, meta, expiresAt })),
    cursor,
  }
}

function versionJson<Version extends Pick<RawVersion, 'value'>>({ value, ...rest }: Version): object {
  return { value: Buffer.from(value).toString('base64'), text: textOf(value), ...rest }
}

/** One line for each version. */
function changeLines(reply: Reply, key64: boolean): string {
  const name = keyOf(reply, key64)
  const key = 'key' in name ? quotedIf(/\s|^-/, name.key) : `${key64 ? '' : '--key64 '}${name.key64}`
  if (reply.version !== undefined)
    return `value    ${key}  ${shownVersion(reply as Reply & RawVersion)}  (version ${reply.version})`
  const versions = versionsOf(reply)
  if (versions.length === 0) return `gone     ${key}`
  const kind = versions.length === 1 ? 'value  ' : 'sibling'
  return versions.map((version) => `${kind}  ${key}  ${shownVersion(version)}`).join('\n')
}

function shownVersion({ value, contentType, expiresAt }: RawVersion): string {
  const text = textOf(value)
  const size = `${value.length.toLocaleString('en-US')} bytes`
  const expiry = expiresAt ? `  (expires ${expiresAt})` : ''
  if (text === undefined) return `(${size} of ${oneLine(contentType)})${expiry}`
  const isCut = isInteractive() && text.length > SHOWN_CHARS
  const shown = quotedIf(/^$|^\s|\s$/, isCut ? text.slice(0, SHOWN_CHARS).toWellFormed() : text)
  return `${shown}${isCut ? `… (${size})` : ''}${expiry}`
}

/** Quotes and escapes a text that is `ambiguous`, or that has characters on which a terminal would act. */
function quotedIf(ambiguous: RegExp, text: string): string {
  return ambiguous.test(text) || oneLine(text) !== text ? jsonLine(text) : text
}
