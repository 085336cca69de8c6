/** What clients use besides plain reads and writes: buckets, tokens, atomic keys and listing. */

import { limits } from '../../../common/limits.js'
import { presentMembers } from '../../../protocol/membership/state.js'
import { BucketSettings } from '../../3-cluster/buckets/bucket-settings.js'
import { GroupsFirstUse } from '../../3-cluster/groups/first-use.js'
import { LargeGroups } from '../../3-cluster/groups/large-groups.js'
import { LastUses } from '../../3-cluster/tokens/last-uses.js'
import { TokenMonitor } from '../../3-cluster/tokens/token-monitor.js'
import { TokenService } from '../../3-cluster/tokens/tokens.js'
import type { Rebuilder } from '../../4-upkeep/repair/rebuilder.js'
import { Adoptions } from '../../6-features/atomic/adoptions.js'
import { AtomicKeys } from '../../6-features/atomic/atomic-keys.js'
import { Electorates } from '../../6-features/atomic/electorates.js'
import { askBucketNames } from '../../6-features/listing/bucket-names.js'
import { KeyLister } from '../../6-features/listing/key-lister.js'
import { Listing } from '../../6-features/listing/listing.js'
import { SpareMembers } from '../../6-features/listing/spare-members.js'
import { Sweeper } from '../../6-features/transactions/sweeper.js'
import { Transactions } from '../../6-features/transactions/transactions.js'
import type { Base } from './base.js'
import type { Cluster } from './cluster.js'

interface Later {
  readonly rebuilder: Rebuilder
  readonly listing: Listing
}

export type Settings = ReturnType<typeof wireSettings>
export type Atomic = ReturnType<typeof wireAtomic>

export function wireSettings(base: Base, { membershipService }: Cluster) {
  const { guard, membership, peers, started, hooks } = base
  const { tokenRule } = base.options
  const { clock, log } = base.ports
  const { outbox, wake } = base.requests
  const buckets = new BucketSettings(membership, peers, (bucket, properties) =>
    membershipService.setBucket(bucket, properties),
  )
  const tokens = new TokenService({
    clock,
    log,
    guard,
    peers,
    membership,
    outbox,
    others: () => presentMembers(membership.latest).flatMap(({ id }) => (id === membership.self ? [] : id)),
    wake,
    start: tokenRule && {
      hadHeard: tokenRule.isUpgrade && !started.freshlyJoined,
      isOver: () => !hooks.isStarting(),
      knowsMembers: () => started.event === 'greet' || ['greeting', 'serving'].includes(hooks.phase()),
    },
  })
  const lastUses = new LastUses({ clock, guard, peers, membership, tokens, send: base.send })
  const tokenMonitor = new TokenMonitor(clock, tokens, lastUses)
  const groups = new GroupsFirstUse({
    clock,
    guard,
    membership,
    peers,
    membershipService,
    send: base.send,
  })
  const largeGroups = new LargeGroups({ guard, membership, trees: base.started.trees })
  return { buckets, tokens, tokenMonitor, groups, largeGroups }
}

export function wireAtomic(base: Base, { membershipService, peerMonitor }: Cluster, later: Later) {
  const { guard, options, membership, peers, startupMembers } = base
  const { clock, scheduler, random } = base.ports
  const { admission, conversations, coordinator, forwards, replica, outbox, reads, reply } = base.requests
  const adoptions = new Adoptions({ clock, membership, reply })
  const raiseFloor = (floor: number) => membershipService.raiseFloor(floor)
  const electorates = new Electorates(membership)
  const transactions = new Transactions({
    bugs: base.bugs,
    clock,
    scheduler,
    random,
    guard,
    membership,
    electorates,
    peers,
    peerMonitor,
    versions: membershipService.versions,
    offer: (state) => membershipService.offer(state),
    atomicKeys: { request: (request, done): void => atomicKeys.request(request, done) },
  })
  const sweeper = new Sweeper({
    bugs: base.bugs,
    clock,
    membership,
    peers,
    transactions,
    list: (request, done) => later.listing.begin(request, clock.monotonicMs(), done),
  })
  const atomicKeys: AtomicKeys = new AtomicKeys({
    bugs: base.bugs,
    clock,
    scheduler,
    random,
    guard,
    membership,
    peers,
    peerMonitor,
    conversations,
    replica,
    reads,
    reply,
    forwards,
    outbox,
    admission,
    startupMembers,
    startingCores: base.requests.startingCores,
    adoptions,
    raiseFloor,
    spareOwners: coordinator.spareOwners,
    electorates,
    holdEnder: transactions,
    sawRecord: (id, object) => sweeper.saw(id, object),
    durability: options.durability,
    versions: membershipService.versions,
    allLead: options.atomicAllLead === true,
    holdsWrites: () => membershipService.holdsWrites,
    suspect: (rowKey) => later.rebuilder.suspect(rowKey),
  })
  return { adoptions, atomicKeys, transactions, sweeper, raiseFloor }
}

export function wireListing(base: Base, { membershipService }: Cluster, { atomicKeys }: Atomic) {
  const { guard, membership, peers, bugs } = base
  const { clock } = base.ports
  const { conversations, coordinator, replica, perform, reply } = base.requests
  const { steadyMs = limits.steadyMs } = base.options
  const holdsHintsFor = (owner: string) => replica.hints.count.hintsFor(owner) > 0
  const spareMembers = new SpareMembers({ membership, peers, steadyMs, holdsHintsFor })
  return {
    spareMembers,
    bucketNames: askBucketNames.bind(undefined, { clock, membership, conversations }),
    keyLister: new KeyLister({ bugs, clock, guard, replica, membership, reply }),
    listing: new Listing({
      bugs,
      clock,
      membership,
      peers,
      versions: membershipService.versions,
      coordinator,
      spareMembers,
      atomicKeys,
      conversations,
      perform,
    }),
  }
}
