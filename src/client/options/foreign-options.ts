/**
 * Options of other stores that have no counterpart of the same call here. To ignore one would lose data, or hide keys
 * that exist. Names are matched in lower case, without `_` and `-`.
 */

export type ForeignOption = readonly [
  name: RegExp,
  /** False if the call does what this value asks for anyway. */
  matters: (value: unknown, call: string) => boolean,
  advice: string,
]

const isOn = (value: unknown): boolean => value !== false && value !== null
const CREATE = 'to write only a missing key, use create of an atomic key'
const EXISTING = 'to write only an existing key, return SKIP from an update'

export const FOREIGN_TO_WRITES: readonly ForeignOption[] = [
  [
    /^(nx|(only)?if(notexists?|absent|missing|new|nonematch)|createonly|nooverwrite)$/,
    (value, call) => isOn(value) && !/create|lock/i.test(call),
    CREATE,
  ],
  [/^(allow)?overwrite$/, (value, call) => value === false && call !== 'create', CREATE],
  [
    /^(xx|(only)?if(exists?|present)|mustexist|updateonly)$/,
    (value, call) => isOn(value) && !/delete|take|touch|replace/.test(call),
    EXISTING,
  ],
  [/^create$/, (value, call) => value === false && call !== 'change', EXISTING],
  [/^(upsert|createifmissing)$/, (value, call) => value === false && call !== 'replace', EXISTING],
  [
    /^(cas|rev|if(eq|unmodifiedsince|generationmatch)?|onlyif(match)?|where|(pre)?condition(expression)?|expected(value)?|prev(ious)?(value|index|seq|exist)|versionstamp)$/,
    (value) => value !== null,
    'for a condition, use version or update of an atomic key',
  ],
  [
    /^(merge(fields)?|partial|patch|append)$/,
    (value, call) => (value === true || Array.isArray(value)) && !/change|update/.test(call),
    'to keep the rest of the value, use update, or change of a document',
  ],
  [
    /^keepttl$/,
    (value, call) => isOn(value) && !/change|update|increment/.test(call),
    'update keeps the expiry',
  ],
  [
    /^(get|return(old|values?)?|prevkv)$/,
    (value, call) => isOn(value) && value !== 'NONE' && /set|put|delete|replace/.test(call),
    'to get the old value, use update, or take of an atomic key',
  ],
  [
    /^(custom)?meta(data)?$/,
    (value, call) => isOn(value) && !/delete|take|touch|lock/i.test(call),
    'store it as a part of the value',
  ],
  [/^(prefix|recurs(e|ive))$/, (value) => value === true, 'to delete many keys, use clear({ prefix })'],
  [/^(transaction|txn?|trx)$/, isOn, 'there are no transactions over several keys'],
  [/^dryrun$/, isOn, 'every write is carried out'],
]

/** For a plain bucket, a bucket of documents, and their calls. */
export const FOREIGN_TO_PLAIN: readonly ForeignOption[] = [
  [
    /^(atomic|linearizable)$/,
    (value) => value === true,
    'atomic keys are in db.atomic(name), and each is written alone',
  ],
  [
    /^(consistent(read)?|consistency(level)?|strong|quorum|(read|write)concern|pr|pw|dw)$/,
    (value) => isOn(value) && value !== 'eventual',
    'use r and w, or an atomic key',
  ],
  [/^sloppy$/, (value) => value === false, 'it is a property of the bucket: PUT /v1/buckets/NAME'],
]

export const FOREIGN_TO_WATCHES: readonly ForeignOption[] = [
  [/^(index|equals|oneof|below|query)$/, () => true, 'follow a prefix, or use index(field).mirror'],
]

/** For an index, and its `create` and `drop`. */
export const FOREIGN_TO_INDEXES: readonly ForeignOption[] = [
  [/^(is)?unique$/, isOn, 'to reserve a value, use create of an atomic key'],
  [/^(fields?|columns|sort(by|key)?|include)$/, isOn, 'for two fields, store a combined one'],
  [
    /^(where|filter|partial.*|collation|case.*|ignorecase|fulltext)$/,
    isOn,
    'store a field with just the terms that you need',
  ],
  [/^expireafterseconds$/, isOn, 'give each write ttlMs'],
]

/** For a client or a bucket. Tenants that rely on one of these would overwrite and clear each other's keys. */
export const FOREIGN_SCOPES: readonly ForeignOption[] = [
  [/^((key)?prefix|namespace)$/, Boolean, 'put it into the name of the bucket, or into each key'],
]
