/** Refuses the options that a method's row of the table lacks, and says what to give instead. */
import { RotundaError } from '../errors.js'
import type { Fields } from '../transport/target.js'
import { badArgument } from './arguments.js'
import { OPTION_TABLE } from './option-table.js'

export interface OptionRow {
  /** As errors name it: `atomic.set` is the method `set` of what `db.atomic` returns. */
  readonly place: string
  readonly names: ReadonlySet<string>
  /** Those of them that select keys, terms or buckets. */
  readonly selectors: readonly string[]
}

const SELECTOR = /\b(key|prefix|start|end|equals|oneOf|from|below|startsWith)\b/g

/** A row for each method. `prefix` is put before its name. */
export function rowsOf<Method extends string>(methods: Record<Method, string>, prefix = '') {
  return Object.fromEntries(
    Object.entries<string>(methods).map(([method, names]) => [
      method,
      { place: prefix + method, names: new Set(names.split(' ')), selectors: names.match(SELECTOR) ?? [] },
    ]),
  ) as unknown as Record<Method, OptionRow>
}

export const TAKES = Object.fromEntries(
  Object.entries(OPTION_TABLE).map(([kind, methods]) => [
    kind,
    rowsOf<string>(methods, kind === 'client' ? '' : `${kind}.`),
  ]),
) as { [Kind in keyof typeof OPTION_TABLE]: Record<keyof (typeof OPTION_TABLE)[Kind], OptionRow> }

const ROWS = Object.values(TAKES).flatMap((rows) => Object.values<OptionRow>(rows))

/** What other libraries call our options, as stems. */
const SYNONYMS: Readonly<Record<string, RegExp>> = {
  ttlMs: /^([ep]x(at)?|maxage|lifetime|expir.*|(?!keep).*ttl)$/,
  timeoutMs: /timeout$/,
  version: /^(ifmatch|etag|revision|.*version)$/,
  operation: /^(idempoten|operation)/,
  prefix: /^(start|begin)swith$/,
  schema: /^validat/,
  grouped: /^group/,
  tls: /^(ssl|ca)$/,
  start: /^(gte?|from|after|since)$/,
  end: /^(lte?|to|before|until)$/,
  reverse: /^(order|sort|direction|desc)/,
  limit: /^(count|take|first|.*size)$/,
  cursor: /^(offset|skip|page|next)$/,
}

/** The way to what other libraries do with an option. Each pattern is matched against the place and the option's stem. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/ (nx|ifnotexist|ifabsent|overwrite|unique)$/, 'use create of an atomic key'],
  [/ (xx|ifexist|upsert)$/, 'return SKIP from an update'],
  [/(set|put|change|delete|increment) (cas|if.*|when|condition.*|max|min)$/, 'use update, or a version'],
  [/(set|put) (merge|keepttl)$/, 'use update'],
  [/bucket.* (atomic|consisten.*)$/, 'use db.atomic(name), or r and w'],
  [/^(connect|db\.).* ttl$/, 'give ttlMs to each write'],
  [/update normalize$/, 'use migrate()'],
  [/ index$/, 'use index(field)'],
  [/documents codec/, 'documents are JSON'],
  [/^(connect|db\.).* ((key)?prefix|namespace)$/, 'put it into the name of the bucket, or into each key'],
]

/** A name without case, separators, unit and plural. */
function stemOf(name: string): string {
  return name
    .toLowerCase()
    .replace(/[_-]/g, '')
    .replace(/(...)(ms|(milli)?seconds|s)$/, '$1')
}

/** True if they are equal, or one letter is missing, added or changed, or two are swapped. */
function isTypo(one: string, other: string): boolean {
  let at = 0
  while (at < one.length && one[at] === other[at]) at++
  const [a, b] = [one.slice(at), other.slice(at)]
  return (
    a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1) || a === `${b[1]}${b[0]}${b.slice(2)}`
  )
}

function refusalOf({ place, names }: OptionRow, name: string, others: readonly OptionRow[]): string {
  const stem = stemOf(name)
  const places = others.filter((row) => row.names.has(name)).map((row) => row.place)
  const advice = ADVICE.find(([pattern]) => pattern.test(`${place} ${stem}`))?.[1]
  const meant =
    [...names].find((own) => SYNONYMS[own]?.test(stem)) ??
    [...names].find((own) => stem.length > 2 && isTypo(stem, stemOf(own)))
  // The same method of another kind of key is nearest, and then the other methods of this kind.
  const [kind, method] = place.split('.')
  const nearest = [
    places.filter((other) => other.endsWith(`.${method}`)),
    places.filter((other) => kind !== 'db' && other.startsWith(`${kind}.`)),
    places,
  ].find(({ length }) => length > 0)
  if (meant && !nearest) return `there is no option ${name}; did you mean ${meant}?`
  const wayOut =
    advice ?? (nearest ? `give it to ${nearest.join(', ')}` : `it takes ${[...names].join(', ')}`)
  return `${name} is not an option of ${place}: ${wayOut}`
}

/** A result or an error may be passed on for the context, version, cursor or operation in it. Its other fields are no options. */
function isOfResult({ names }: OptionRow, name: string, options: Fields): boolean {
  if (options instanceof RotundaError) return names.has('operation')
  if (!['context', 'version', 'cursor'].some((passed) => names.has(passed) && passed in options)) return false
  if (/^(expiresAt|key|cursor)$/.test(name))
    return ['found', 'value', 'written'].some((own) => own in options)
  if (/^(sloppy|unordered|skipped)$/.test(name)) return options[name] === true
  return /^(found|value|written|versions|etag|tombstones|type|entries|previous)$/.test(name)
}

/**
 * Throws a TypeError for an option that the row lacks. One that is undefined counts as not given, unless it selects: a slip
 * must not widen a call to all keys. `others` are the rows in which its right place is looked for.
 */
export function checkOptions(row: OptionRow, given: unknown, others = ROWS): void {
  const tag = Object.prototype.toString.call(given)
  if (tag === '[object AbortController]' && row.names.has('signal')) return
  // A key, a list of keys or a signal in place of the options has no fields that could be refused.
  if (tag !== '[object Object]' && !(given instanceof RotundaError))
    throw badArgument(`${row.place} takes { ${[...row.names].join(', ')} } as its options, not ${tag}`)
  const options = given as Fields
  for (const name in options)
    if (!row.names.has(name) && options[name] !== undefined && !isOfResult(row, name, options))
      throw badArgument(refusalOf(row, name, others))
  for (const name of row.selectors) {
    const value = options[name]
    if (name in options && (value === undefined || (value === null && name !== 'equals')))
      throw badArgument(`${name} is ${value}; leave it out if ${row.place} should not select by it`)
  }
  const { operation } = options
  if (operation !== undefined && !(typeof operation === 'string' && /^[!-~]{1,64}$/.test(operation)))
    throw badArgument('operation must be a text of 1 to 64 visible ASCII characters')
}
