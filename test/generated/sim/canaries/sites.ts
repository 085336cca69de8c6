/** Bugs of the quorums `local` and `zones`. */
import { type Canary, CROWD, plus } from './canary.js'

const QUORUM = 'src/protocol/coordinator/quorum.js'
const SITES = plus(CROWD, ['sites'], { nodes: 6, n: 4, clients: 1, writes: 20, sites: 2, sitesApartMs: 40 })

export const SITE_CANARIES: readonly Canary[] = [
  {
    name: 'local-is-one',
    description: 'A local read or write is answered by one owner of its zone, so the two need not meet.',
    breaks: ['sites'],
    focus: plus(SITES, ['clog', 'partition-single', 'kill'], { hintBytes: 0 }),
    patches: [
      { file: QUORUM, find: 'needed: quorum(voters.length)', replace: 'needed: 1' },
      {
        file: 'src/node/5-requests/coordinator.js',
        find: 'quorumOf(order.r, withinZone(placement, order.zone).owners.length)',
        replace: 'order.zone === undefined ? quorumOf(order.r, placement.owners.length) : 1',
      },
    ],
  },
  {
    name: 'zones-is-quorum',
    description: 'A write with w=zones is acknowledged by a quorum within one zone.',
    breaks: ['sites'],
    focus: { ...SITES, n: 3 },
    patches: [
      { file: QUORUM, find: 'this.#spanning.length > 0 && !this.#spansZones(false)', replace: 'false' },
    ],
  },
  {
    name: 'zones-counts-any-hint',
    description:
      'A hint counts for the zone of its owner, although it is kept in the zone that has the other copies.',
    test: { file: 'unit/node/sites', title: 'w=zones counts a hint only in the zone of its owner' },
    patches: [
      { file: QUORUM, find: '.some((node) => zones.of(node) === zones.of(owner))', replace: '.length > 0' },
    ],
  },
  {
    name: 'local-in-one-list',
    description:
      'While a key moves, a local write needs the majority of its zone only among the owners that are read.',
    test: {
      file: 'unit/node/sites',
      title: 'while a key moves, a local write needs the majority of its zone in each list',
    },
    patches: [
      {
        file: QUORUM,
        find: '[...others, { owners: holders, needed: 0 }]',
        replace: '[{ owners: holders, needed: 0 }]',
      },
    ],
  },
]
