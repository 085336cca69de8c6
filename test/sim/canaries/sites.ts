/** Bugs of the quorums `local` and `zones`. */
import { type Canary, CROWD, plus } from './canary.js'

const QUORUM = 'src/protocol/coordinator/quorum.js'
const SITES = plus(CROWD, ['sites'], { nodes: 6, n: 4, clients: 1, writes: 20, sites: 2, sitesApartMs: 40 })

export const SITE_CANARIES: readonly Canary[] = [
  {
    name: 'local-forwards-anywhere',
    description: 'A local request that is forwarded goes to any owner, and counts in the zone of that one.',
    breaks: ['sites'],
    focus: SITES,
    patches: [
      {
        file: 'src/node/requests/coordinator.js',
        find: 'ring.zones.of(asked ?? self)',
        replace: 'ring.zones.of(self)',
      },
      {
        file: 'src/node/requests/forwarder.js',
        find: 'withinZone(placement, write.zone)',
        replace: '{ owners: placement.owners.filter((one) => placement.zones.of(one) !== write.zone) }',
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
    test: { file: 'unit/sites', title: 'w=zones counts a hint only in the zone of its owner' },
    patches: [
      { file: QUORUM, find: '.some((node) => zones.of(node) === zones.of(owner))', replace: '.length > 0' },
    ],
  },
  {
    name: 'local-in-one-list',
    description:
      'While a key moves, a local write needs the majority of its zone only among the owners that are read.',
    test: {
      file: 'unit/sites',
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
