/** The proxy that passes an operator's request on to another member, and its users: backup, restore, disk space, activity, the search for open members and the check of the first token. */

import { encodeSpaceReport } from '../../../wire/space.js'
import { MemberProxy } from '../../2-local/peers/member-proxy.js'
import { FirstToken } from '../../3-cluster/tokens/first-token.js'
import { HostTokens } from '../../3-cluster/tokens/host-tokens.js'
import { OpenMembers } from '../../4-upkeep/health/open-members.js'
import { ClusterActivity } from '../../6-features/activity/cluster-activity.js'
import { Backups } from '../../6-features/backups/backups.js'
import type { Listing } from '../../6-features/listing/listing.js'
import type { Base } from './base.js'
import type { Atomic, Settings } from './clients.js'
import type { Cluster } from './cluster.js'
import type { Gc } from './gc.js'
import type { Health } from './health.js'
import type { Handoff, Repair } from './repair.js'
import { wireSpace } from './space.js'

export function wireBackups(
  base: Base,
  cluster: Cluster,
  { atomicKeys, transactions, tokens, listing }: Atomic & Settings & { readonly listing: Listing },
  repair: Repair & Handoff & Health,
  { tombstoneGc }: Gc,
) {
  const { guard, membership, peers, governor, requests } = base
  const { membershipService } = cluster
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
    answer: (request, deadlineMs, done) => {
      if (request.kind === 'activity') done({ status: 'ok', body: activity.encodeOwn() })
      else if (request.kind === 'space')
        space.spaceReports.answer(request, (report) =>
          done({ status: 'ok', body: encodeSpaceReport(report) }),
        )
      else backups.answer(request, deadlineMs, done)
    },
  })
  const backups = new Backups({
    clock,
    scheduler,
    nextStart: base.ports.nextStart,
    guard,
    membership,
    governor,
    requests,
    membershipService,
    atomicKeys,
    records: {
      list: (request, done) => listing.begin(request, clock.monotonicMs(), done),
      finish: (id, done) => transactions.finish(id, done),
    },
    tableRepair: repair.tableRepair,
    tombstoneGc,
    memberProxy,
    view,
    enter,
    lacksMembership,
  })
  const space = wireSpace(base, repair, memberProxy, membershipService.versions)
  const { activitySource: source, busyPercent } = base.hooks
  const thread = () => ({ busyPercent: busyPercent(), lateMs: requests.admission.meanLateMs })
  const activity = new ClusterActivity({ membership, peers, memberProxy, source, thread })
  const openMembers = new OpenMembers({ membership, peers, memberProxy, tokens, options: base.options })
  const isOpenByDefault = base.options.tokenRule?.isOpenByDefault === true
  const firstToken = new FirstToken({ clock, membership, peers, memberProxy, tokens, isOpenByDefault })
  const hostTokens = new HostTokens({ membership, tokens })
  return { memberProxy, backups, activity, openMembers, firstToken, hostTokens, ...space }
}
