import type { OperationName } from '../common/operations.js'

/** The label of each operation in metrics. Clients need none, so it stays out of their bundle. */
export const LABEL_OF = {
  get: 'get',
  put: 'put',
  delete: 'delete',
  touch: 'touch',
  change: 'change',
  list: 'list',
  clear: 'clear',
  buckets: 'bucket',
  narrow: 'narrow',
  watch: 'watch',
  'index.create': 'bucket',
  'index.drop': 'bucket',
  'index.list': 'bucket',
  'atomic.get': 'atomic_get',
  'atomic.create': 'atomic_put',
  'atomic.replace': 'atomic_put',
  'atomic.delete': 'atomic_delete',
  'atomic.increment': 'atomic_increment',
  transaction: 'transaction',
  'lock.acquire': 'lock_acquire',
  'lock.renew': 'lock_renew',
  'lock.release': 'lock_release',
  'lock.holder': 'lock_holder',
} as const satisfies Readonly<Record<OperationName, string>>
