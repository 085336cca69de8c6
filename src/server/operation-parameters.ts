/** The parameters of each operation: its query over HTTP, and its fields of the same names over WebSocket. */

import { TEXT } from '../common/json-schema.js'
import { limits } from '../common/limits.js'
import type { OPERATIONS, OperationName } from '../common/operations.js'
import {
  AGE,
  badParameter,
  EXPIRES_AT,
  flag,
  INCREMENT,
  keyBound,
  number,
  optional,
  quorum,
  rawText,
  returnsBody,
  SEEN,
  type SharedParameter,
  TIMEOUT,
  TOUCH_TTL,
  TTL,
  text,
  withHiddenDefault,
} from './parameter.js'
import { TTL_SECONDS } from './values.js'

const R = quorum(
  'r',
  'How many distinct nodes must have answered, at most N. local: a majority of the owners in the zone of this node. Default: quorum.',
)
const W = quorum(
  'w',
  'How many distinct nodes must hold the write, at most N. local: a majority of the owners in the zone of this node. zones: a quorum with nodes in two zones. Default: quorum.',
)

const STRICT = flag('true: count no fallbacks, so that the answer is never sloppy.', false)
const ORDERED = withHiddenDefault(
  flag(
    "For a change or a delete of a document. true: the key's first owner applies it, in turn with updates that have a digest.",
    false,
  ),
)
const UNCONDITIONAL = flag('true: write whichever version the key has, however busy it is.', false)

/** The field or a condition of a query. */
function queryText(name: string, description: string): SharedParameter<string | undefined> {
  return text(description, `parameter ${name}`, limits.queryTermBytes)
}

const OF_KEYS = {
  prefix: keyBound(
    'Bytes with which the keys begin: percent-encoded UTF-8, or base64url on a kv64 or atomic64 path.',
  ),
  start: keyBound('The lowest key to list, also in reverse. Encoded like prefix.'),
  end: keyBound('Only keys below this one, also in reverse. Encoded like prefix. Empty: no bound.'),
}

/** A prefix that is empty by mistake must not widen a clear to the whole bucket. */
function clearPrefix(): SharedParameter<Uint8Array> {
  const { read, readField, description } = keyBound(
    'Bytes with which the keys begin: percent-encoded UTF-8, or base64url on a buckets64 path. Not empty: leave it out for all keys.',
  )
  const checked = (prefix: Uint8Array, isGiven: boolean): Uint8Array => {
    if (!isGiven || prefix.length > 0) return prefix
    throw badParameter('The prefix is empty; leave it out to delete all keys of the bucket')
  }
  return {
    description,
    schema: TEXT,
    read: (raw, name, texts, isBase64) => checked(read(raw, name, texts, isBase64), raw !== undefined),
    readField: (fields, name) => checked(readField(fields, name), fields[name] !== undefined),
  }
}

const OF_QUERY = {
  index: queryText(
    'index',
    'An indexed field, or several as .city,.status. Lists the keys that have a term in the first, by their terms and then by key.',
  ),
  grouped: flag(
    'With index: the grouped index of that field. prefix then begins with one group, such as acme/, and goes with every condition.',
    false,
  ),
  equals: queryText(
    'equals',
    'With index: only this term, as JSON, such as "paid" or 5. With several fields: an array with the terms of the first ones, such as ["bonn","open"]; from, below and startsWith apply to the next. Only this condition and oneOf, with a term for each field, go with prefix, start and end.',
  ),
  oneOf: queryText(
    'oneOf',
    `With index: only these terms, as a JSON array of up to ${limits.queryTerms}, such as ["open","paid"]. With several fields: arrays as in equals, all of one length.`,
  ),
  from: queryText('from', 'With index: the lowest number or text, as JSON.'),
  below: queryText('below', 'With index: only numbers or texts below this one, as JSON.'),
  startsWith: queryText('startsWith', 'With index: only texts that begin with this one, as JSON.'),
  aside: queryText(
    'aside',
    'With index, instead of a condition: lacks:FIELD for the keys that lack this field of the index, or siblings for those with several values.',
  ),
}

const OF_INDEX_LIST = {
  atomic: flag('The bucket of atomic keys that has this name.', false),
  timeout: TIMEOUT,
}
const OF_INDEX_CHANGE = {
  ...OF_INDEX_LIST,
  grouped: flag('The index that sorts by the groups of the keys first.', false),
}

const OF_ATOMIC_PUT = {
  timeout: TIMEOUT,
  ttl: { ...TTL, description: 'The value expires after this many seconds. Default: never.' },
  expiresAt: EXPIRES_AT,
  age: {
    ...AGE,
    description:
      'For the retry of a create: milliseconds since its first attempt. After a 412 without forgotten, no attempt so far has created the key, or ever will.',
  },
}

function lockText(name: string, description: string, maxBytes: number): SharedParameter<string | undefined> {
  return text(description, name, maxBytes, { ...TEXT, maxLength: maxBytes })
}

function leaseTime(description: string): typeof TTL {
  return { ...TTL, schema: TTL_SECONDS, description }
}

const LEASE = {
  ...lockText('lease', 'As the answer that granted the lock has it.', limits.operationBytes),
  required: true,
}

/** It demands every parameter that the table of operations names. */
type Declared<Name extends OperationName> = Record<string, SharedParameter<unknown>> &
  Record<(typeof OPERATIONS)[Name]['parameters'][number], unknown>

export const PARAMETERS = {
  get: { r: R, timeout: TIMEOUT },
  put: {
    w: W,
    timeout: TIMEOUT,
    return: returnsBody('body: answer with the merged result as GET shows it.'),
    replace: flag(
      'true: replace the versions that a quorum read sees now, so that consecutive puts leave one value. Not together with a context.',
      false,
    ),
    ttl: TTL,
    expiresAt: EXPIRES_AT,
    seen: SEEN,
    age: AGE,
    strict: STRICT,
  },
  delete: { w: W, timeout: TIMEOUT, ordered: ORDERED, age: AGE, strict: STRICT },
  touch: { ttl: TOUCH_TTL, w: W, timeout: TIMEOUT, age: AGE },
  change: {
    w: W,
    timeout: TIMEOUT,
    ttl: {
      ...TTL,
      description:
        'For a change: the document expires after this many seconds; none: never. Without it a document keeps its expiry, and a new one gets ttlSeconds of the bucket. A touch requires a number: versions that have an expiry live at least this long from now.',
    },
    return: returnsBody('For a change. body: answer with the document as GET shows it.'),
    age: AGE,
    ordered: ORDERED,
    create: withHiddenDefault(
      flag(
        'For a change. false: change only a document that exists, and else answer 404. A concurrent delete wins over such a change.',
        true,
      ),
    ),
  },
  list: {
    ...OF_KEYS,
    reverse: flag('From the highest key to the lowest.', false),
    values: flag(
      'Also the values, as entries. A page then holds about 4 MiB of them at most, or one key.',
      false,
    ),
    limit: number(
      `How many keys a page has at most. A live window has no default, and takes up to ${limits.windowKeys}.`,
      1,
      limits.listPageKeys,
      limits.listPageKeysDefault,
    ),
    cursor: rawText(
      'The cursor or the previous of another page; opaque, and bound to bucket, prefix, start, end, reverse and the query. Empty: from the start.',
    ),
    conflicts: flag('Only keys with siblings. A page examines `limit` keys, so most pages are empty.', false),
    ...OF_QUERY,
    positions: flag('Also a text for each key that sorts as the listing does.', false),
    r: quorum(
      'r',
      'How many owners of every key must answer. Default: local if the bucket has that, else quorum. Not for atomic keys.',
    ),
    timeout: TIMEOUT,
  },
  clear: {
    prefix: clearPrefix(),
    cursor: rawText(
      'Do a single step: empty for the first, which deletes nothing, then the cursor of the answer before.',
    ),
    w: quorum('w', 'How many nodes must store each delete.'),
    timeout: { ...TIMEOUT, description: 'How long each step may take, in milliseconds.' },
  },
  buckets: {
    prefix: keyBound('A prefix of the bucket names, percent-encoded.'),
    limit: number('How many buckets a page has at most.', 1, limits.listPageBuckets, limits.listPageBuckets),
    cursor: rawText('From the page before. Empty: from the start.'),
    atomic: flag('true: the buckets of atomic keys instead of the plain ones.', false),
    timeout: TIMEOUT,
  },
  narrow: { timeout: TIMEOUT },
  watch: {
    initial: flag('For a watch. false: show only changes, not the existing keys.', true),
    cursor: rawText('For a watch: the id of the event to resume after.'),
    ...OF_KEYS,
    ...OF_QUERY,
    reverse: optional(flag('', false)),
    limit: number('', 1, limits.windowKeys, undefined),
    page: rawText('For a live window: the cursor or the previous of a page, at which it then begins.'),
  },
  'index.create': OF_INDEX_CHANGE,
  'index.drop': OF_INDEX_CHANGE,
  'index.list': OF_INDEX_LIST,
  'atomic.get': { timeout: TIMEOUT },
  'atomic.create': OF_ATOMIC_PUT,
  'atomic.replace': { ...OF_ATOMIC_PUT, unconditional: UNCONDITIONAL },
  'atomic.delete': {
    timeout: TIMEOUT,
    unconditional: UNCONDITIONAL,
    return: returnsBody(
      'With unconditional=true. body: answer with the removed value. Needs the scope read.',
    ),
  },
  'atomic.increment': {
    increment: INCREMENT,
    ttl: { ...TTL, description: 'Only if the key is missing: it expires after this many seconds.' },
    timeout: TIMEOUT,
  },
  transaction: {
    timeout: TIMEOUT,
    age: {
      ...AGE,
      description:
        'For a repeat: milliseconds since the first attempt. After ten minutes the answer is REPEAT_TOO_LATE.',
    },
  },
  'lock.acquire': {
    ttl: leaseTime('The lease: the lock expires after this many seconds unless it is renewed. Default: 30.'),
    wait: number('How long to wait for the lock, in milliseconds.', 0, limits.lockWaitMs, 0),
    label: lockText('label', 'Tells others who holds the lock.', limits.lockLabelBytes),
    timeout: { ...TIMEOUT, description: 'How long each step may take apart from the wait, in milliseconds.' },
  },
  'lock.renew': {
    lease: LEASE,
    ttl: leaseTime('The lock expires this many seconds from now. Default: its last ttl.'),
    timeout: TIMEOUT,
  },
  'lock.release': { lease: LEASE, timeout: TIMEOUT },
  'lock.holder': { timeout: TIMEOUT },
} satisfies { readonly [Name in OperationName]: Declared<Name> }
