/**
 * The operations of clients. Both transports of the server, the client, the metrics and the OpenAPI document are made
 * from this table, and the compiler names what a new entry still lacks (docs/internals/architecture.md).
 */

export interface OperationEntry {
  readonly method: 'GET' | 'PUT' | 'PATCH' | 'POST' | 'DELETE'
  /** What its URL names: one value, an atomic key, a lock, the keys of a bucket, the clearing of a bucket, all buckets, narrow tokens, indexes, or transactions. */
  readonly path:
    | 'value'
    | 'atomic'
    | 'lock'
    | 'keys'
    | 'clear'
    | 'buckets'
    | 'narrow'
    | 'index'
    | 'indexes'
    | 'transactions'
  readonly scope: 'status' | 'read' | 'write' | 'admin'
  /**
   * The keys that it reaches: that of `key`, those of `prefix`, `start` and `end`, or those in its lists, for each of
   * which the handler checks the scope. Without this, narrow tokens are refused.
   */
  readonly keys?: 'key' | 'range' | 'lists'
  /** A failure then says whether something may have been written. */
  readonly writes: boolean
  /** Query parameters over HTTP, and fields of the same names over WebSocket. */
  readonly parameters: readonly string[]
}

const ATOMIC_WRITE = { path: 'atomic', scope: 'write', keys: 'key', writes: true } as const
const ATOMIC_PUT = {
  ...ATOMIC_WRITE,
  method: 'PUT',
  parameters: ['timeout', 'ttl', 'expiresAt', 'age'],
} as const
const LOCK_WRITE = {
  path: 'lock',
  scope: 'write',
  writes: true,
  keys: 'key',
} as const

const INDEX_CHANGE = {
  path: 'index',
  scope: 'admin',
  writes: true,
  parameters: ['atomic', 'grouped', 'timeout'],
} as const

/** Which keys a listing or a live window has. */
const OF_RANGE = [
  'prefix',
  'start',
  'end',
  'reverse',
  'limit',
  'cursor',
  'index',
  'grouped',
  'equals',
  'oneOf',
  'from',
  'below',
  'startsWith',
  'aside',
] as const

export const OPERATIONS = {
  get: {
    method: 'GET',
    path: 'value',
    scope: 'read',
    keys: 'key',
    writes: false,
    parameters: ['r', 'timeout'],
  },
  put: {
    method: 'PUT',
    path: 'value',
    scope: 'write',
    keys: 'key',
    writes: true,
    parameters: ['replace', 'w', 'timeout', 'ttl', 'expiresAt', 'seen', 'age', 'strict'],
  },
  delete: {
    method: 'DELETE',
    path: 'value',
    scope: 'write',
    keys: 'key',
    writes: true,
    parameters: ['w', 'timeout', 'ordered', 'age', 'strict'],
  },
  touch: {
    method: 'PATCH',
    path: 'value',
    scope: 'write',
    keys: 'key',
    writes: true,
    parameters: ['ttl', 'w', 'timeout', 'age'],
  },
  /** Over HTTP it shares the route of `touch`, and is told from it by its body. */
  change: {
    method: 'PATCH',
    path: 'value',
    scope: 'write',
    keys: 'key',
    writes: true,
    parameters: ['w', 'timeout', 'ttl', 'return', 'age', 'create', 'ordered'],
  },
  list: {
    method: 'GET',
    path: 'keys',
    scope: 'read',
    keys: 'range',
    writes: false,
    parameters: [...OF_RANGE, 'values', 'conflicts', 'positions', 'r', 'timeout'],
  },
  clear: {
    method: 'POST',
    path: 'clear',
    scope: 'write',
    keys: 'range',
    writes: true,
    parameters: ['prefix', 'cursor', 'w', 'timeout'],
  },
  buckets: {
    method: 'GET',
    path: 'buckets',
    scope: 'status',
    writes: false,
    parameters: ['prefix', 'limit', 'cursor', 'timeout', 'atomic'],
  },
  /** Over HTTP its fields are those of a JSON body. */
  narrow: {
    method: 'POST',
    path: 'narrow',
    scope: 'status',
    writes: false,
    parameters: ['timeout'],
  },
  /** Its answer is a stream. Over HTTP it shares the routes of `get` and `list`. */
  watch: {
    method: 'GET',
    path: 'keys',
    scope: 'read',
    keys: 'range',
    writes: false,
    parameters: [...OF_RANGE, 'initial', 'page'],
  },
  'index.create': { ...INDEX_CHANGE, method: 'PUT' },
  'index.drop': { ...INDEX_CHANGE, method: 'DELETE' },
  'index.list': {
    ...INDEX_CHANGE,
    method: 'GET',
    path: 'indexes',
    parameters: ['atomic', 'timeout'],
    scope: 'read',
    writes: false,
  },
  'atomic.get': {
    method: 'GET',
    path: 'atomic',
    scope: 'read',
    keys: 'key',
    writes: false,
    parameters: ['timeout'],
  },
  /** Over HTTP these two share a route, and differ by their condition. */
  'atomic.create': ATOMIC_PUT,
  'atomic.replace': {
    ...ATOMIC_PUT,
    parameters: [...ATOMIC_PUT.parameters, 'unconditional'],
  },
  'atomic.delete': {
    ...ATOMIC_WRITE,
    method: 'DELETE',
    parameters: ['timeout', 'unconditional', 'return'],
  },
  'atomic.increment': {
    ...ATOMIC_WRITE,
    method: 'POST',
    parameters: ['increment', 'ttl', 'timeout'],
  },
  /** Over HTTP its lists are those of a JSON body. Without writes it is a read. */
  transaction: {
    method: 'POST',
    path: 'transactions',
    scope: 'write',
    keys: 'lists',
    writes: true,
    parameters: ['timeout', 'age'],
  },
  'lock.acquire': {
    ...LOCK_WRITE,
    method: 'POST',
    parameters: ['ttl', 'wait', 'label', 'timeout'],
  },
  'lock.renew': {
    ...LOCK_WRITE,
    method: 'PUT',
    parameters: ['lease', 'ttl', 'timeout'],
  },
  'lock.release': {
    ...LOCK_WRITE,
    method: 'DELETE',
    parameters: ['lease', 'timeout'],
  },
  'lock.holder': {
    ...LOCK_WRITE,
    method: 'GET',
    scope: 'read',
    writes: false,
    parameters: ['timeout'],
  },
} as const satisfies Readonly<Record<string, OperationEntry>>

export type OperationName = keyof typeof OPERATIONS

/** The operations that have one answer. */
export type RequestName = Exclude<OperationName, 'watch'>

export const OPERATION_NAMES = /* @__PURE__ */ Object.keys(OPERATIONS) as readonly OperationName[]

/** Undefined for anything that is not in the table, such as a ping. */
export function operationNamed(name: unknown): OperationEntry | undefined {
  return typeof name === 'string' && Object.hasOwn(OPERATIONS, name)
    ? OPERATIONS[name as OperationName]
    : undefined
}

/** True if a request with these fields is about atomic keys, as those of locks and transactions are. */
export function isAtomicRequest({ op, atomic }: Readonly<Record<string, unknown>>): boolean {
  const path = operationNamed(op)?.path
  return atomic === true || path === 'atomic' || path === 'lock' || path === 'transactions'
}
