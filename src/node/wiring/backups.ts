/** Backup and restore, and the proxy that passes an operator's request on to another member. */

import { Backups } from '../backups/backups.js'
import { MemberProxy } from '../peers/member-proxy.js'
import type { Base } from './base.js'
import type { Atomic } from './clients.js'
import type { Cluster } from './cluster.js'
import type { Gc } from './gc.js'
import type { Repair } from './repair.js'

export function wireBackups(
  base: Base,
  { membershipService, wireWith }: Cluster,
  { atomicKeys }: Atomic,
  { tableRepair }: Repair,
  { tombstoneGc }: Gc,
) {
  const { guard, membership, peers, governor, requests } = base
  const { clock, scheduler } = base.ports
  const { conversations, perform, post } = requests
  const { view, enter, lacksMembership } = base.hooks
  const memberProxy: MemberProxy = new MemberProxy({
    clock,
    scheduler,
    membership,
    peers,
    governor,
    conversations,
    perform,
    post,
    wireWith,
    answer: (...asked) => backups.answer(...asked),
  })
  const backups = new Backups({
    clock,
    scheduler,
    guard,
    membership,
    governor,
    requests,
    membershipService,
    atomicKeys,
    tableRepair,
    tombstoneGc,
    memberProxy,
    view,
    enter,
    lacksMembership,
  })
  return { memberProxy, backups }
}
