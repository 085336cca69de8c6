/** Argument checks. They run before a call takes any resource. */
import { isBytes } from '../../common/values/realms.js'
import { RotundaError } from '../errors.js'
import type { Fields } from '../transport/target.js'
import { FOREIGN_TO_WRITES, type ForeignOption } from './foreign-options.js'

export function badArgument(message: string): TypeError {
  return Object.assign(new TypeError(message), { code: 'BAD_PARAM' })
}

/** The options of clients, buckets and calls. Programs share one object between them, so each is allowed everywhere. */
export const OPTIONS = new Set(
  'timeoutMs signal r w context ttlMs prefix merge rerun codec schema token tls direct zone transport maxPending onEvent'.split(
    ' ',
  ),
)

/** Only a watch has these. Other calls take a name such as `keys` for one of the program's own. */
export const WATCH_OPTIONS = new Set([...OPTIONS, 'key', 'initial', 'cursor'])

/** The conditions of writes and their idempotency key, each with the calls that take it. */
const CONDITIONS = {
  version: 'replace and delete of an atomic key',
  context: 'put and delete of a plain key or a document',
  operation: 'set, put, delete and change of a plain key or a document',
}

const WRITE_OPTIONS = new Set([...OPTIONS, ...Object.keys(CONDITIONS)])

/** What a call for many keys may be thought to take. One that does not must say so: its result would be another. */
const OF_RANGES = 'start end reverse limit cursor offset filter values'.split(' ')

/** These are not searched for among the foreign options, to keep ordinary calls cheap. */
const OF_MOST_CALLS = new Set(['timeoutMs', 'signal', 'r', 'w', 'ttlMs', 'context', 'operation'])

export const LOCK_OPTIONS = new Set([...WRITE_OPTIONS, 'label'])

/** What other libraries call our options. */
const SYNONYMS: Readonly<Record<string, RegExp>> = {
  ttlMs: /^([ep]x(at)?|maxage|timetolive|(default|std)ttl|expir(e|y|es?(in|at|after)|ation(ttl|time)?))$/,
  timeoutMs: /^(connect|connection|request|command)timeout$/,
  signal: /^abortsignal$/,
  version: /^(if(match|version)|expectedversion|etag|revision)$/,
  operation: /^(operation(id|name)|idempoten(cy|t)(key|token)?)$/,
  context: /^(vclock|vectorclock|causalcontext)$/,
  prefix: /^(start|begin)swith$/,
  tls: /^(ssl|ca)$/,
  token: /^(api|auth)token$/,
  start: /^(gte?|from|after|since|begin|min|start(at|after|key))$/,
  end: /^(lte?|to|before|until|stop|end(at|before|key))$/,
  reverse: /^(order(by)?|sort(by)?|direction|(a|de)sc(ending)?|backward)$/,
  limit: /^(count|take|first|last|top|max(key|result|item)?|(page)?size|perpage)$/,
  cursor: /^(next|(continuation|page|next)token)$/,
  offset: /^(skip|page)$/,
  filter: /^(where|match|pattern|suffix|range)$/,
}

/** A name without case, separators and unit. */
function stemOf(name: string): string {
  return name
    .toLowerCase()
    .replace(/[_-]/g, '')
    .replace(/(...)(ms|millis|(milli)?seconds|secs?|s)$/, '$1')
}

/** True if one letter is missing, added or changed, or two are swapped. */
function isTypo(one: string, other: string): boolean {
  let at = 0
  while (at < one.length && one[at] === other[at]) at++
  const [a, b] = [one.slice(at), other.slice(at)]
  return (
    a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1) || a === `${b[1]}${b[0]}${b.slice(2)}`
  )
}

/**
 * Refuses an option that resembles one of ours: ignoring `{ ttl: 5 }` would keep the value for ever. Other names pass.
 * `call` names a call for many keys, which also refuses the options of ranges that it lacks.
 */
export function checkOptions(options: unknown, known = OPTIONS, call?: string): void {
  if (typeof options !== 'object' || options === null)
    throw badArgument(`options must be an object, not ${options === null ? null : `a ${typeof options}`}`)
  for (const name in options) {
    // The result of a read may be passed on for its context.
    if (name === 'expiresAt' && 'found' in options) continue
    if ((name === 'etag' || name === 'versions') && 'context' in options) continue
    if (known.has(name) || options[name as never] === undefined) continue
    const stem = stemOf(name)
    for (const option of call ? [...known, ...OF_RANGES] : known) {
      const ours = stemOf(option)
      if (stem === ours || SYNONYMS[option]?.test(stem) || (stem.length > 4 && isTypo(stem, ours)))
        throw badArgument(
          known.has(option)
            ? `there is no option ${name}; did you mean ${option}?`
            : `${call} has no option ${name}`,
        )
    }
  }
}

/** Throws a TypeError that says what to use instead. */
export function refuseForeign(call: string, options: object, foreign: readonly ForeignOption[]): void {
  for (const name in options) {
    const value = options[name as never]
    if (value === undefined || OF_MOST_CALLS.has(name)) continue
    const plain = name.toLowerCase().replace(/[_-]/g, '')
    for (const [pattern, matters, advice] of foreign)
      if (pattern.test(plain) && matters(value, call))
        throw badArgument(`${call} has no option ${name}: ${advice}`)
  }
}

/**
 * Checks the options of a write. A condition that it does not honour is refused: to ignore it would destroy newer data,
 * or count a change twice.
 */
export function checkWrite(
  call: string,
  options: unknown,
  honoured: readonly (keyof typeof CONDITIONS)[] = [],
  known = WRITE_OPTIONS,
): void {
  checkOptions(options, known)
  refuseForeign(call, options as object, FOREIGN_TO_WRITES)
  const given = options as Fields
  for (const name of ['version', 'context', 'operation'] as const)
    if (given[name] !== undefined && !honoured.includes(name))
      throw badArgument(`${call} has no option ${name}, which is for ${CONDITIONS[name]}; nothing was sent`)
  const { operation } = given
  if (operation !== undefined && !(typeof operation === 'string' && /^[!-~]{1,64}$/.test(operation)))
    throw badArgument('operation must be a text of 1 to 64 visible ASCII characters')
}

/** `value` is an option that may be absent. */
export function checkOption(name: string, value: unknown, isValid: boolean, wanted: string): void {
  if (!isValid && value !== undefined && value !== null) throw badArgument(`${name} must be ${wanted}`)
}

/** A lone surrogate has no UTF-8 form, so it would arrive as a different text. */
function isTextOrBytes(value: unknown): boolean {
  return typeof value === 'string' ? !/\p{Surrogate}/u.test(value) : isBytes(value)
}

function canBeSent(name: string, value: unknown): boolean {
  if (name === 'bucket' || name === 'key') return isTextOrBytes(value)
  if (name === 'allow') return Array.isArray(value) && value.every((entry) => canBeSent('meta', entry))
  if (name === 'meta') return Object.values(value ?? {}).every((text) => canBeSent('', text))
  if (typeof value === 'number' || typeof value === 'boolean')
    return !/^(prefix|start|end|context|value)$/.test(name)
  return value === undefined || isTextOrBytes(value)
}

/** Throws BAD_KEY or BAD_PARAM. Programs without types may give anything. */
export function checkFields(fields: Fields): void {
  for (const name in fields) {
    if (canBeSent(name, fields[name])) continue
    const message = `${name} has a value that cannot be sent to a node`
    if (name !== 'bucket' && name !== 'key') throw new RotundaError({ code: 'BAD_PARAM', message })
    throw new RotundaError({
      code: 'BAD_KEY',
      message: `${message}: it must be a well-formed string or a Uint8Array`,
    })
  }
}

/** The key as it is now. The caller may use its buffer again while the call waits. */
export function ownKey(key: string | Uint8Array): string | Uint8Array {
  return typeof key === 'object' && isBytes(key) ? Uint8Array.prototype.slice.call(key) : key
}

/** The time limit, the signal and these of a call's options, for a call that it makes in turn. */
export function only<Options extends object>(options: Options, ...names: string[]): Options {
  const given = ['timeoutMs', 'signal', ...names].filter((name) => name in options)
  return Object.fromEntries(given.map((name) => [name, options[name as never]])) as Options
}
