/**
 * The options that each method takes. Any other is refused, because ignoring it would give a wrong result: a misspelt
 * `ttlMs` keeps a value for ever. test/unit/client/client-option-table.test.ts holds each row against the method's type.
 */

const CALL = 'timeoutMs signal'
const RANGE = `prefix start end reverse limit ${CALL}` as const
const QUERY = `equals oneOf from below startsWith ${RANGE}` as const

const OF_ALL_KEYS = {
  index: 'grouped',
  watch: `key prefix initial cursor ${CALL}`,
  mirror: `key wait cursor ${RANGE}`,
} as const

export const OPTION_TABLE = {
  /** `connect` also stands for `open`. */
  client: { connect: 'timeoutMs token tls direct zone r w rerun transport maxPending onEvent' },
  db: {
    bucket: 'codec schema takes merge r w rerun',
    documents: 'schema takes merge r w rerun',
    atomic: 'codec schema takes',
    transaction: CALL,
    buckets: `prefix atomic ${CALL}`,
    narrowToken: `allow subject ttlMs ${CALL}`,
  },
  /** Plain keys and documents. */
  bucket: {
    get: `r ${CALL}`,
    getMany: `r onError ${CALL}`,
    versions: `r ${CALL}`,
    set: `ttlMs operation w ${CALL}`,
    put: `context ttlMs operation w ${CALL}`,
    update: `ttlMs operation rerun r w ${CALL}`,
    touch: `ttlMs w ${CALL}`,
    delete: `context operation w ${CALL}`,
    setMany: `ttlMs w ${CALL}`,
    deleteMany: `w ${CALL}`,
    clear: `prefix onProgress w ${CALL}`,
    migrate: `prefix overwrite onProgress ${CALL}`,
    keys: `r onError ${RANGE}`,
    entries: `r onError cursor ${RANGE}`,
    page: `r onError cursor ${RANGE}`,
    count: `r ${RANGE}`,
    ...OF_ALL_KEYS,
  },
  documents: { change: `ttlMs operation return create w ${CALL}` },
  atomic: {
    get: CALL,
    getMany: `onError ${CALL}`,
    create: `ttlMs ${CALL}`,
    replace: `version ttlMs ${CALL}`,
    set: `ttlMs ${CALL}`,
    update: `ttlMs operation ${CALL}`,
    increment: `ttlMs ${CALL}`,
    delete: `version ${CALL}`,
    take: CALL,
    lock: `ttlMs label ${CALL}`,
    tryLock: `ttlMs label ${CALL}`,
    holder: CALL,
    clear: `prefix onProgress ${CALL}`,
    migrate: `prefix overwrite onProgress ${CALL}`,
    keys: `onError ${RANGE}`,
    entries: `onError cursor ${RANGE}`,
    page: `onError cursor ${RANGE}`,
    count: RANGE,
    ...OF_ALL_KEYS,
  },
  tx: { set: 'ttlMs' },
  index: {
    create: CALL,
    drop: CALL,
    keys: `r onError ${QUERY}`,
    entries: `r onError cursor ${QUERY}`,
    page: `r onError cursor ${QUERY}`,
    count: `r ${QUERY}`,
    mirror: `wait cursor ${QUERY}`,
  },
} as const
