/**
 * Parsers for the settings in settings.ts. Each throws a UsageError whose message follows the name of the setting:
 * "--n" + " wants …".
 */

import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { LABEL_PATTERN, LABEL_RULE, limits } from '../common/limits.js'
import { isConnectionString } from '../common/network/connection-string.js'
import { QUORUM_WORDS, quorumWord } from '../common/quorum-words.js'
import type { MysqlServer } from '../io/engines/mysql-session.js'
import { usableCores } from '../io/resources.js'
import { parseScope } from '../protocol/tokens/tokens.js'
import { UsageError } from './errors.js'
import { durationMs, durationWords, sizeBytes, timeMs } from './quantities.js'

export type Parser<T> = (text: string) => T

function wants(what: string, text: string): never {
  throw new UsageError(pasteMistake(text) ?? `wants ${what}, not ${JSON.stringify(text)}`)
}

export interface HostPort {
  /** Without brackets. */
  readonly host: string
  readonly port: number
}

/** `host:port` as it appears in URLs: IPv6 addresses in brackets. */
export function hostPortText({ host, port }: HostPort): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`
}

const WANTED_ADDRESS = 'HOST:PORT, such as 127.0.0.1:7400 or [::1]:7400'

/** Deliberately loose: the DNS lookup decides whether the host exists. */
const HOST_NAME = /^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9_.])?$/

export function hostPort(text: string): HostPort {
  const match = /^(?:\[([^\]]*)\]|([^:]*)):(\d{1,5})$/.exec(text)
  if (match === null) return wants(WANTED_ADDRESS, text)
  const port = Number(match[3])
  if (port > 65_535) return wants(WANTED_ADDRESS, text)
  const [, inBrackets, plain] = match
  const host = inBrackets ?? plain ?? ''
  refuseZone(host)
  const known = inBrackets === undefined ? isIP(host) === 4 || HOST_NAME.test(host) : isIP(host) === 6
  return known ? { host, port } : wants(WANTED_ADDRESS, text)
}

/** A zone, as in `fe80::1%eth0`, is local to this host and cannot appear in the URLs that clients get. */
function refuseZone(host: string): void {
  const zone = isIP(host) === 6 && /%.*/.exec(host)?.[0]
  if (zone)
    throw new UsageError(
      `has a zone (${zone}), which no URL can hold: use another address of this machine, or its name`,
    )
}

/** An address or host name, without a port. */
export function listenHost(text: string): string {
  const host = /^\[(.*)\]$/.exec(text)?.[1] ?? text
  return hostAlone(host) ?? wants('an address or name without a port, such as 0.0.0.0', text)
}

function hostAlone(text: string): string | undefined {
  refuseZone(text)
  return HOST_NAME.test(text) || isIP(text) !== 0 ? text : undefined
}

/** An address that others connect to, so port 0 is refused. */
export function reachableHostPort(text: string): HostPort {
  const address = hostPort(text)
  return address.port === 0 ? wants('a port from 1 to 65535', text) : address
}

/** The parts between commas, trimmed. Empty ones are left out. */
function partsOf(text: string): string[] {
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '')
}

export function hostPortList(text: string): readonly HostPort[] {
  return partsOf(text).map(reachableHostPort)
}

/** Names by which clients call a node, without ports. */
export function hostNames(text: string): readonly string[] {
  return partsOf(text).map(
    (name) => hostAlone(name) ?? wants('names without ports, such as rotunda,rotunda.prod', text),
  )
}

/** Origins as browsers write them, or `*`. */
export function webOrigins(text: string): readonly string[] {
  return partsOf(text).map(
    (origin) => webOrigin(origin) ?? wants('origins such as https://shop.example, or *', text),
  )
}

function webOrigin(text: string): string | undefined {
  if (text === '*') return text
  const match = /^([a-z][a-z0-9+.-]*):\/\/([^/?#@*\s]+)\/?$/i.exec(text)
  if (match === null || !URL.canParse(text)) return undefined
  const scheme = match[1]!.toLowerCase()
  // Browsers omit the default port. Origins with the custom schemes of apps and extensions stay unchanged.
  return /^https?$/.test(scheme) ? new URL(text).origin : `${scheme}://${match[2]}`
}

export { isLoopback } from '../io/network/loopback.js'

/** True for "all interfaces", which one can listen on but not connect to. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || (isIP(host) === 6 && new URL(`http://[${host}]`).hostname === '[::]')
}

export function integer(min: number, max: number): Parser<number> {
  return (text) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
    return value >= min && value <= max ? value : wants(`a whole number from ${min} to ${max}`, text)
  }
}

/** A number, or `auto` for all cores that this process may use. */
export function coreCount(text: string): number {
  return text === 'auto' ? usableCores() : integer(1, limits.cores)(text)
}

export function powerOfTwo(max: number): Parser<number> {
  return (text) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : 0
    const fits = value >= 1 && value <= max && Number.isInteger(Math.log2(value))
    return fits ? value : wants(`a power of two from 1 to ${max}`, text)
  }
}

/** Greater than 0. */
export function positive(max: number): Parser<number> {
  return (text) => {
    const value = /^\d{1,9}(\.\d{1,6})?$/.test(text) ? Number(text) : 0
    return value > 0 && value <= max ? value : wants(`a number above 0 and up to ${max}`, text)
  }
}

/** A size, in bytes. */
export function bytes(min: number, max: number): Parser<number> {
  return (text) => {
    const value = sizeBytes(text) ?? Number.NaN
    return value >= min && value <= max
      ? value
      : wants(`a size from ${bytesText(min)} to ${bytesText(max)}, with a unit such as KiB, MiB or GB`, text)
  }
}

export function bytesText(value: number): string {
  for (const [unit, size] of [
    ['PiB', 1024 ** 5],
    ['TiB', 1024 ** 4],
    ['GiB', 1024 ** 3],
    ['MiB', 1024 ** 2],
    ['KiB', 1024],
  ] as const) {
    if (value >= size && value % size === 0) return `${value / size}${unit}`
  }
  return String(value)
}

/** A duration as a whole number of `unit`, which is also what a number alone means. The bounds are in that unit. */
export function duration(unit: 'seconds' | 'milliseconds', min: number, max: number): Parser<number> {
  const unitMs = unit === 'seconds' ? 1_000 : 1
  return (text) => {
    // `--timeout 1.5` is meant as seconds, and must not become 2 ms.
    const value = /^\d+\.\d+$/.test(text) ? Number.NaN : (durationMs(text, unitMs) ?? Number.NaN) / unitMs
    return Number.isInteger(value) && value >= min && value <= max
      ? value
      : wants(
          `whole ${unit} from ${min} up to ${durationWords(max * unitMs)}, or with a unit such as 30s`,
          text,
        )
  }
}

/** A duration in seconds, or none. A number alone is seconds. */
export function timeToLive(text: string): number | 'none' {
  if (text === 'none') return text
  const seconds = (durationMs(text, 1_000) ?? 0) / 1_000
  return seconds > 0 && seconds <= limits.ttlSeconds
    ? seconds
    : wants('a time from 1ms to ten years, such as 90s, 30m, 12h, 7d, 4w, 6mo or 1y, or none', text)
}

/** The lease of a lock, in milliseconds. */
export function leaseMs(text: string): number {
  const ms = Math.round(Number(timeToLive(text)) * 1_000)
  return ms >= 100 ? ms : wants('a time of 100ms or more, such as 90s or 30m', text)
}

export function paceSeconds(text: string): number {
  const seconds = Math.round((durationMs(text) ?? 0) / 1_000)
  return seconds >= 1 && seconds <= limits.paceSeconds
    ? seconds
    : wants('a time with its unit from 1s to 30d, such as 2h', text)
}

export function lockLabel(text: string): string {
  const fits = Buffer.byteLength(text) <= limits.lockLabelBytes && !/\p{Cc}/u.test(text)
  return fits ? text : wants(`at most ${limits.lockLabelBytes} bytes without control characters`, text)
}

/** Like `timeToLive`, but with a unit: `--keep 7` must not mean seven seconds. */
export function timeSpan(text: string): number | 'none' {
  return /\d$/.test(text) ? wants('a time with its unit, such as 12h or 7d', text) : timeToLive(text)
}

export function bucketName(text: string): string {
  const fits = text !== '' && Buffer.byteLength(text) <= limits.bucketBytes
  return fits ? text : wants(`a name of 1 to ${limits.bucketBytes} bytes`, text)
}

/** Ignores case, since LOG_LEVEL=INFO is common elsewhere. The choices must be lower case. */
export function oneOf<const T extends string>(...choices: readonly T[]): Parser<T> {
  return (text) =>
    choices.find((choice) => choice === text.toLowerCase()) ?? wants(`one of ${choices.join(', ')}`, text)
}

const LABEL = new RegExp(LABEL_PATTERN)

/** A name, such as a node's. */
export function label(text: string): string {
  return LABEL.test(text) ? text : wants(LABEL_RULE, text)
}

/** As in `rotunda zone`, it may have spaces and any letters. */
export function zoneName(text: string): string {
  return /^\P{Cc}+$/u.test(text) && Buffer.byteLength(text) <= limits.zoneBytes
    ? cleanText(text)
    : wants(`a name of 1 to ${limits.zoneBytes} bytes`, text)
}

/** Anything that can be sent in an HTTP header. */
export function headerText(text: string): string {
  return /^[\t\x20-\x7e]+$/.test(text) ? text : wants('visible ASCII characters', text)
}

/** A member's name or id. Only the syntax is checked. */
export function memberName(text: string): string {
  return headerText(cleanText(text))
}

export function fieldNames(text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  if (names.includes(''))
    throw new UsageError(
      `wants names with commas between them, not ${JSON.stringify(text)}; a first column without a name is "column 1"`,
    )
  return names
}

/** `NAME:VALUE,…`. A name may hold colons. */
function perField<Value>(
  example: string,
  parse: Parser<Value>,
): Parser<readonly (readonly [name: string, value: Value])[]> {
  return (text) =>
    fieldNames(text).map((pair) => {
      const [, name, value] = /^(.+)[:=](.+)$/.exec(pair) ?? wants(`pairs such as ${example}`, pair)
      return [name!.trim(), parse(value!.trim())]
    })
}

/** An import advises the first that fits. */
export const FIELD_TYPES = [
  ...(['number', 'boolean', 'time', 'json', 'text', 'unix-seconds', 'unix-ms'] as const),
  ...(['number[]', 'boolean[]', 'time[]', 'json[]', 'text[]'] as const),
] as const
export type FieldType = (typeof FIELD_TYPES)[number]
export const fieldTypes = perField('price:number', oneOf(...FIELD_TYPES))
export const fieldWidths = perField('id:10', integer(1, 40))

function refuseSeveralMeanings(text: string, alternatives: string): never {
  throw new UsageError(`${JSON.stringify(text)} has several meanings: give ${alternatives}`)
}

/** Intl takes each for one of its meanings, such as Bangladesh for BST, and for EST a zone without summer time. */
const MISREAD_ZONES: Readonly<Record<string, string>> = {
  ACT: 'America/Rio_Branco, Australia/Sydney or Australia/Darwin',
  ART: 'America/Buenos_Aires or Africa/Cairo',
  AST: 'America/Halifax, America/Puerto_Rico or Asia/Riyadh',
  BST: 'Europe/London or Asia/Dhaka',
  CST: 'America/Chicago, Asia/Shanghai, America/Havana or -06:00',
  ECT: 'America/Guayaquil or Europe/Paris',
  EST: 'America/New_York or -05:00',
  IST: 'Asia/Kolkata, Europe/Dublin or Asia/Jerusalem',
  MST: 'America/Denver or -07:00',
  NST: 'America/St_Johns or Pacific/Auckland',
  PST: 'America/Los_Angeles, Asia/Manila or -08:00',
  SST: 'Pacific/Pago_Pago, Asia/Singapore or Pacific/Guadalcanal',
}

/** A name of the tz database, or an offset as `+01:00`. */
export function timeZone(text: string): string {
  const [, prefix, sign, hours, minutes = '00'] =
    /^((?:Etc\/)?GMT|UTC)?([-+])(1[0-4]|0?\d)(?::?([0-5]\d))?$/i.exec(text) ?? []
  if (hours !== undefined) {
    const offset = `${hours.padStart(2, '0')}:${minutes}`
    if (prefix === undefined || offset === '00:00') return `${sign}${offset}`
    // In POSIX, PostgreSQL and the tz database, GMT+1 is west of Greenwich.
    refuseSeveralMeanings(text, `+${offset} for east of Greenwich, or -${offset} for west`)
  }
  const places = MISREAD_ZONES[text.toUpperCase()]
  if (places !== undefined) refuseSeveralMeanings(text, places)
  try {
    new Intl.DateTimeFormat('en-US', { timeZone: text })
    return text
  } catch {
    return wants('a time zone such as UTC or Europe/Berlin, or an offset such as +02:00', text)
  }
}

/** TextDecoder would choose one encoding for most of these. */
const ENCODING_FAMILIES: Readonly<Record<string, string>> = {
  ansi: 'windows-1252 for Western Europe, windows-1250 for Central Europe, or windows-1251 for Cyrillic',
  arabic: 'windows-1256 or iso-8859-6',
  chinese: 'gb18030 or big5',
  cyrillic: 'windows-1251, koi8-r or iso-8859-5',
  greek: 'windows-1253 or iso-8859-7',
  hebrew: 'windows-1255 or iso-8859-8',
  japanese: 'shift_jis or euc-jp',
  koi: 'koi8-r or koi8-u',
  koi8: 'koi8-r or koi8-u',
  mac: 'macintosh or x-mac-cyrillic',
}

/** `utf-16` stands for the names that leave it to the byte-order mark. */
export function textEncoding(text: string): string {
  const name = text.trim().toLowerCase()
  if (Object.hasOwn(ENCODING_FAMILIES, name)) refuseSeveralMeanings(text, ENCODING_FAMILIES[name]!)
  if (/^(utf-?16|(cs)?unicode|(iso-10646-)?ucs-?2)$/.test(name)) return 'utf-16'
  // TextDecoder would read other bytes as Windows-1252.
  if (/^((us-)?ascii|ansi_x3\.4-1968)$/.test(name)) return 'utf-8'
  try {
    return new TextDecoder(text).encoding
  } catch {
    throw new UsageError(`wants an encoding such as windows-1250 or shift_jis, not ${JSON.stringify(text)}`)
  }
}

export function toggle(text: string): boolean {
  if (['true', 'yes', 'on', '1'].includes(text.toLowerCase())) return true
  if (['false', 'no', 'off', '0'].includes(text.toLowerCase())) return false
  return wants('true or false', text)
}

/** R or W of one request. The node checks it against N. */
export function quorum(name: 'r' | 'w'): (text: string) => string {
  return (text) =>
    /^[1-9]\d?$/.test(text) || quorumWord(name, text) !== undefined
      ? text
      : wants(`a number of nodes, or ${QUORUM_WORDS[name].join(', ')}`, text)
}

/** Also accepts `host:port`. Refuses typos that would otherwise be looked up as hosts: a bare port, `http:/host`. */
export function nodeUrl(text: string): URL {
  refuseZone(/\[([^\]]*)\]/.exec(text)?.[1]?.replace('%25', '%') ?? '')
  const full = /^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `http://${text}`
  const url =
    URL.canParse(full) && !/^(\d+|https?(:\/|\/\/)(?!\/).*)$/i.test(text) ? new URL(full) : undefined
  const isHost = url !== undefined && (url.hostname.startsWith('[') || HOST_NAME.test(url.hostname))
  const usable = isHost && /^https?:$/.test(url.protocol) && url.search === '' && url.hash === ''
  return usable ? url : wants("a node's URL, such as http://127.0.0.1:7400", text)
}

/** Separated by commas. Beside a password, which may hold commas too, each URL needs its scheme. */
export function nodeUrls(text: string): readonly URL[] {
  if (isConnectionString(text)) throw new UsageError('takes no connection string')
  return text.split(text.includes('@') ? /,(?=\s*https?:\/\/)/i : ',').map((each) => nodeUrl(each.trim()))
}

/** `name=value`, sent as the header Rotunda-Meta-name. */
export function metaPair(text: string): readonly (readonly [string, string])[] {
  const match = /^([!#$%&'*+.^_`|~0-9A-Za-z-]{1,100})=([\x20-\x7e]*)$/.exec(text)
  return match === null ? wants('NAME=VALUE of ASCII characters', text) : [[match[1]!, match[2]!]]
}

/** The scopes of an API token. */
export function scopes(text: string): readonly string[] {
  const each = text.split(',')
  const bad = each.find((scope) => parseScope(scope) === undefined)
  if (bad !== undefined)
    wants(
      `read, write, admin or status, or with a prefix read:PREFIX or a name read=BUCKET of up to ${limits.bucketBytes} bytes`,
      bad,
    )
  // In `read,write:shop-` the prefix looks as if it limited both scopes.
  const limited = each.map((scope, at) => {
    const limit = /[:=].*/s.exec(each.slice(at).find((one) => /[:=]/.test(one)) ?? '')?.[0] ?? ''
    return /^(read|write|admin)$/.test(scope) ? scope + limit : scope
  })
  const wide = each.filter((scope, at) => scope !== limited[at])
  if (wide.length === 0) return each
  const others = each.filter((scope) => !wide.includes(scope))
  throw new UsageError(
    `${text} is ambiguous. To limit every scope, give --scope ${limited.join()}; for ${wide.join(' and ')} in all buckets, give --scope ${wide.join()} --scope ${others.join()}`,
  )
}

/** A time, normalised to ISO 8601. A day alone means midnight UTC. */
export function time(text: string): string {
  const ms = timeMs(text)
  return ms === undefined
    ? wants(
        'a day such as 2030-01-31, or a time with its zone such as 2030-01-31T12:00Z or 2030-01-31T13:00+01:00',
        text,
      )
    : new Date(ms).toISOString()
}

const QUOTED = /^(?:"([^"]+)"|'([^']+)'|[“„”]([^“”]+)[“”]|[‘‚’]([^‘’]+)[‘’])$/

/**
 * Detects leftovers from env files and editors: quotes, Windows line ends, control characters. Returns a message to
 * follow the setting's name.
 */
function pasteMistake(text: string): string | undefined {
  if (/[\r\n]$/.test(text))
    return `ends with a line end, ${JSON.stringify(text)}: save the file that it comes from with Unix line ends (LF)`
  if (/\p{Cc}/u.test(text))
    return `holds a control character, ${JSON.stringify(text)}; in a JSON file a backslash is written twice`
  const inner = QUOTED.exec(text)
    ?.slice(1)
    .find((each) => each !== undefined)
  return inner === undefined ? undefined : `has quotes around it: write only ${inner}`
}

/** Returns the text unchanged. Throws UsageError if it has a paste mistake. */
export function cleanText(text: string): string {
  const mistake = pasteMistake(text)
  if (mistake !== undefined) throw new UsageError(mistake)
  return text
}

/**
 * Refuses paths with leftovers from a shell, compose file or editor, which would silently create a second directory.
 * If that directory exists already it may hold data, and the message says so.
 */
export function path(text: string): string {
  if (text === '') throw new UsageError('wants a path, not ""')
  const mistake = pasteMistake(text)
  if (mistake === undefined) {
    const why = unexpanded(text)
    if (why === undefined || existsSync(text)) return text
    throw new UsageError(`is ${JSON.stringify(text)}, ${why}`)
  }
  const there = existsSync(text)
    ? `; ${JSON.stringify(text)} is there: if it holds your data, rename it first`
    : ''
  throw new UsageError(`${mistake}${there}`)
}

/** Detects names that are suspicious but may be intended. */
function unexpanded(text: string): string | undefined {
  if (text !== text.trim()) return 'with a space around it: remove the space'
  if (/^~([/\\]|$)/.test(text)) return 'in which no shell has replaced the ~: write the whole path'
  if (/\$\{\w+|^\$\w+/.test(text)) return 'in which nothing has replaced the variable: write the whole path'
  return undefined
}

const MYSQL_PORT = 3306

/** Validates `mysql://USER:PASSWORD@HOST:PORT/DATABASE`. The error never quotes the text, which may hold a password. */
export function mysqlUrl(text: string): string {
  if (parseMysqlUrl(text) === undefined)
    throw new UsageError(
      'wants a URL such as mysql://USER@HOST:3306/DATABASE, or mysql://USER@localhost/DATABASE?socket=PATH',
    )
  return text
}

/** Undefined if the URL is invalid. */
export function parseMysqlUrl(text: string): MysqlServer | undefined {
  if (!/^mysql:\/\//i.test(text) || !URL.canParse(text)) return undefined
  const { hostname, port, pathname, searchParams, username, password, hash } = new URL(text)
  const [socketPath, ...others] = searchParams.values()
  const isKnown = [...searchParams.keys()].every((name) => name === 'socket') && others.length === 0
  const host = hostname.replace(/^\[(.*)\]$/, '$1')
  // A bare number would parse as an address, but hardly the intended one.
  const isHost = isIP(host) !== 0 || (HOST_NAME.test(host) && !/^(\d+\.?)+$|^0x/i.test(host))
  try {
    const [user, secret, database] = [username, password, pathname.slice(1)].map(decodeURIComponent)
    if (!isHost || !isKnown || hash !== '' || !user || !database || database.includes('/')) return undefined
    const address = socketPath ? { socketPath } : { host, port: Number(port || MYSQL_PORT) }
    return { address, user, password: secret!, database }
  } catch {
    return undefined
  }
}
