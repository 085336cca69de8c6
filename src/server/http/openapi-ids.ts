/** Operation ids. They become the names of functions in generated clients, so a released one must stay. */
import type { RouteAt } from './route.js'
import {
  ATOMIC_BUCKET_PATH,
  ATOMIC_PATH,
  BUCKET_PATH,
  CLEAR_PATH,
  EXPLAIN_PATH,
  INDEX_PATH,
  INDEXES_PATH,
  LOCK_PATH,
  PROPERTIES_PATH,
  TRANSACTIONS_PATH,
  VALUE_PATH,
} from './url.js'

const IDS: Readonly<Record<string, Partial<Record<RouteAt['method'], string>>>> = {
  [VALUE_PATH]: { GET: 'getValue', PUT: 'putValue', PATCH: 'patchValue', DELETE: 'deleteValue' },
  [BUCKET_PATH]: { GET: 'listKeys' },
  [ATOMIC_PATH]: { GET: 'getAtomic', PUT: 'putAtomic', POST: 'incrementAtomic', DELETE: 'deleteAtomic' },
  [ATOMIC_BUCKET_PATH]: { GET: 'listAtomicKeys' },
  [LOCK_PATH]: { GET: 'getLockHolder', POST: 'acquireLock', PUT: 'renewLock', DELETE: 'releaseLock' },
  [TRANSACTIONS_PATH]: { POST: 'runTransaction' },
  [EXPLAIN_PATH]: { GET: 'getExplanation' },
  '/v1/buckets': { GET: 'listBuckets' },
  [PROPERTIES_PATH]: {
    GET: 'getBucketProperties',
    PUT: 'putBucketProperties',
    DELETE: 'resetBucketProperties',
  },
  [CLEAR_PATH]: { POST: 'clearBucket' },
  [INDEXES_PATH]: { GET: 'listIndexes' },
  [INDEX_PATH]: { PUT: 'createIndex', DELETE: 'dropIndex' },
  '/v1/tokens': { GET: 'listTokens', POST: 'createToken' },
  '/v1/tokens/revoke': { POST: 'revokeToken' },
  '/v1/tokens/narrow': { POST: 'narrowToken' },
}

/** A route that is not in the table is named by its method and path, such as `postClusterLeave`. */
export function operationId(method: RouteAt['method'], path: string): string {
  if (method === 'HEAD') return operationId('GET', path).replace(/^[a-z]+/, 'head')
  if (path.includes('64/')) return `${operationId(method, path.replace('64/', '/'))}64`
  const words = path.replace('/v1', '').replace(/\W+(\w?)/g, (_, first: string) => first.toUpperCase())
  return IDS[path]?.[method] ?? method.toLowerCase() + words
}
