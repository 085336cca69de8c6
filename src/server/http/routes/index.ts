/** The table of all paths and their routes. See ../route.ts for how to declare one. */

import { type OperationEntry, operationNamed, type RequestName } from '../../../common/operations.js'
import { openapiDocument } from '../openapi.js'
import { PAGE_ROUTES } from '../page.js'
import { defineRoute, type Route, type RouteAt, sendJson } from '../route.js'
import type { Json } from '../schema.js'
import {
  ATOMIC_BUCKET_PATH,
  ATOMIC_BUCKET64_PATH,
  ATOMIC_PATH,
  ATOMIC64_PATH,
  BUCKET_PATH,
  BUCKET64_PATH,
  CLEAR_PATH,
  CLEAR64_PATH,
  EXPLAIN_PATH,
  INDEX_PATH,
  INDEX64_PATH,
  INDEXES_PATH,
  INDEXES64_PATH,
  LOCK_PATH,
  LOCK64_PATH,
  PROPERTIES_PATH,
  SOCKET_PATH,
  TRANSACTIONS_PATH,
  VALUE_PATH,
  VALUE64_PATH,
} from '../url.js'
import { showActivity } from './activity.js'
import { deleteAtomic, getAtomic, incrementAtomic, putAtomic } from './atomic.js'
import { listBucketProperties, overwriteKeys, readBackupPage, recordBackup, restoreRows } from './backup.js'
import { clearBucket, dropBucket, listBuckets, putBucket, showBucket } from './buckets.js'
import { showRing } from './cluster.js'
import {
  acknowledgeLoss,
  copies,
  leave,
  remove,
  repair,
  replace,
  showPlan,
  split,
  weight,
  zone,
} from './cluster-changes.js'
import { showOrFollowCluster } from './cluster-events.js'
import { withChange } from './documents.js'
import { explainKey } from './explain.js'
import { forHaproxy, showLive, showReady, showSettled } from './health.js'
import { createIndex, dropIndex, listIndexes } from './indexes.js'
import { listInvitations, makeInvitation, redeemInvitation, revokeInvitation } from './invitations.js'
import { listKeys } from './keys.js'
import { acquireLock, releaseLock, renewLock, showLockHolder } from './locks.js'
import { showMetrics } from './metrics.js'
import { showOkToStop } from './ok-to-stop.js'
import { setPace } from './pace.js'
import { advanceRotation, redeemRotation } from './rotation.js'
import { COMPACTION_ROUTES, showUsage } from './space.js'
import { listTokens, makeToken, narrowToken, revokeToken } from './tokens.js'
import { runTransaction } from './transactions.js'
import { deleteValue, getValue, putValue, touchValue } from './values.js'
import { withWatch } from './watch.js'

/** Answers requests to the WebSocket path that are not upgrades. */
const askForUpgrade: Route = {
  method: 'GET',
  operation: 'other',
  needs: 'status',
  summary: 'Opens a WebSocket for many requests at a time',
  description: 'Subprotocols `rotunda.v1` (MessagePack) and `rotunda.v1.json`.',
  answers: { 101: { description: 'Both sides speak WebSocket from here on.' } },
  errors: ['UPGRADE_REQUIRED', 'FORBIDDEN'],
  answer: (exchange) =>
    exchange.fail('UPGRADE_REQUIRED', { headers: ['Upgrade', 'websocket', 'Connection', 'Upgrade'] }),
}

/** Built on first use. All nodes of a process have the same version. */
let document: Json | undefined

const showOpenapi = defineRoute({
  method: 'GET',
  operation: 'other',
  needs: 'status',
  summary: 'This document',
  answers: {
    200: { description: 'This document', content: { 'application/json': { schema: { type: 'object' } } } },
  },
  work({ exchange }) {
    document ??= openapiDocument(ROUTES, exchange.server.version)
    sendJson(exchange, document)
  },
})

const OF_OPERATIONS: Readonly<Record<Exclude<RequestName, 'change'>, Route>> = {
  get: withWatch(getValue, true),
  put: putValue,
  delete: deleteValue,
  touch: withChange(touchValue),
  list: withWatch(listKeys, false),
  clear: clearBucket,
  buckets: listBuckets,
  narrow: narrowToken,
  'index.create': createIndex,
  'index.drop': dropIndex,
  'index.list': listIndexes,
  'atomic.get': withWatch(getAtomic, true),
  'atomic.create': putAtomic,
  'atomic.replace': putAtomic,
  'atomic.delete': deleteAtomic,
  'atomic.increment': incrementAtomic,
  transaction: runTransaction,
  'lock.acquire': acquireLock,
  'lock.renew': renewLock,
  'lock.release': releaseLock,
  'lock.holder': showLockHolder,
}

function operationsAt(path: OperationEntry['path']): readonly Route[] {
  const routes = Object.entries(OF_OPERATIONS).flatMap(([name, route]) =>
    operationNamed(name)?.path === path ? [route] : [],
  )
  return [...new Set(routes)]
}

const BY_PATH: Readonly<Record<string, readonly Route[]>> = {
  [VALUE_PATH]: operationsAt('value'),
  [VALUE64_PATH]: operationsAt('value'),
  [BUCKET_PATH]: operationsAt('keys'),
  [BUCKET64_PATH]: operationsAt('keys'),
  [ATOMIC_PATH]: operationsAt('atomic'),
  [ATOMIC64_PATH]: operationsAt('atomic'),
  [ATOMIC_BUCKET_PATH]: operationsAt('keys'),
  [ATOMIC_BUCKET64_PATH]: operationsAt('keys'),
  [LOCK_PATH]: operationsAt('lock'),
  [LOCK64_PATH]: operationsAt('lock'),
  [TRANSACTIONS_PATH]: operationsAt('transactions'),
  [EXPLAIN_PATH]: [explainKey],
  '/v1/buckets': operationsAt('buckets'),
  [PROPERTIES_PATH]: [showBucket, putBucket, dropBucket],
  [CLEAR_PATH]: operationsAt('clear'),
  [CLEAR64_PATH]: operationsAt('clear'),
  [INDEXES_PATH]: operationsAt('indexes'),
  [INDEXES64_PATH]: operationsAt('indexes'),
  [INDEX_PATH]: operationsAt('index'),
  [INDEX64_PATH]: operationsAt('index'),
  '/v1/cluster': [showOrFollowCluster],
  '/v1/cluster/ring': [showRing],
  '/v1/cluster/plan': [showPlan],
  '/v1/cluster/ok-to-stop': [showOkToStop],
  '/v1/cluster/leave': [leave],
  '/v1/cluster/remove': [remove],
  '/v1/cluster/replace': [replace],
  '/v1/cluster/weight': [weight],
  '/v1/cluster/zone': [zone],
  '/v1/cluster/split': [split],
  '/v1/cluster/copies': [copies],
  '/v1/cluster/repair': [repair],
  '/v1/cluster/acknowledge-loss': [acknowledgeLoss],
  '/v1/cluster/pace': [setPace],
  '/v1/cluster/activity': [showActivity],
  '/v1/cluster/usage': [showUsage],
  '/v1/cluster/compact': COMPACTION_ROUTES,
  '/v1/cluster/backup': [readBackupPage],
  '/v1/cluster/backup/buckets': [listBucketProperties],
  '/v1/cluster/backup/done': [recordBackup],
  '/v1/cluster/restore': [restoreRows],
  '/v1/cluster/overwrite': [overwriteKeys],
  '/v1/tokens': [listTokens, makeToken],
  '/v1/tokens/revoke': [revokeToken],
  '/v1/tokens/narrow': operationsAt('narrow'),
  '/v1/invitations': [listInvitations, makeInvitation],
  '/v1/invitations/revoke': [revokeInvitation],
  '/v1/invitations/redeem': [redeemInvitation],
  '/v1/rotation/redeem': [redeemRotation],
  '/v1/rotation/advance': [advanceRotation],
  [SOCKET_PATH]: [askForUpgrade],
  '/metrics': [showMetrics],
  '/health/live': [showLive, forHaproxy(showLive)],
  '/health/ready': [showReady, forHaproxy(showReady)],
  '/health/settled': [showSettled, forHaproxy(showSettled)],
  '/openapi.json': [showOpenapi],
  ...PAGE_ROUTES,
}

function withHead(route: Route): readonly Route[] {
  return route.method === 'GET' ? [route, { ...route, method: 'HEAD' }] : [route]
}

export const ROUTES: readonly RouteAt[] = Object.entries(BY_PATH).flatMap(([path, routes]) =>
  routes.flatMap(withHead).map((route) => ({ ...route, path })),
)

/** The methods that a path takes, for Allow; undefined where there is no such path. */
export function methodsOf(path: string): readonly string[] | undefined {
  return METHODS.get(path)
}

const METHODS = new Map<string, string[]>()
for (const { path, method } of ROUTES) METHODS.getOrInsert(path, []).push(method)
