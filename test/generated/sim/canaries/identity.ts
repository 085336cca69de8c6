/** Bugs in telling members from their clones. */
import type { ConfigOverrides } from '../swarm.js'
import { type Canary, CROWD, type Patch, plus } from './canary.js'

const IDENTITY = 'src/protocol/identity/identity.js'

const CLONES = plus(CROWD, ['clones'], { clients: 1, writes: 20 })

function canary(
  name: string,
  description: string,
  find: string,
  replace: string,
  focus: ConfigOverrides,
): Canary {
  const patches = [{ file: IDENTITY, find, replace }]
  return {
    name,
    description,
    breaks: ['identity', 'A12'],
    patches,
    focus: { ...CLONES, ...focus },
  }
}

const TRUSTS_GAPS = {
  file: IDENTITY,
  find: '#isUnrecorded({ boot, session }) {',
  replace: '#isUnrecorded({ boot, session }) { return false;',
}

/** A start from another directory is also missing from the record, so both checks have to go. */
export const TRUSTS_ANY_START: readonly Patch[] = [
  { file: IDENTITY, find: '#isForeign(known) {', replace: '#isForeign(known) { return false;' },
  TRUSTS_GAPS,
]

export const IDENTITY_CANARIES: readonly Canary[] = [
  canary(
    'clone-takes-the-link',
    'A second process of a member replaces the link of the first.',
    'isSecondProcess: isKnownClone || this.#holderInsteadOf(hello) !== undefined',
    'isSecondProcess: false',
    { clones: 'beside' },
  ),
  {
    name: 'staging-meets-production',
    description: 'A node links with a peer that knows a start of it from another directory.',
    breaks: ['identity', 'A12'],
    focus: plus(CLONES, ['kill'], { clones: 'staging', calmMs: 400 }),
    patches: TRUSTS_ANY_START,
  },
  {
    name: 'copy-calls-through-a-gap',
    description: 'A node admits a caller that knows a start which is missing from its record.',
    test: {
      file: 'unit/protocol/identity/identity',
      title: 'a peer that knows a start in a gap of the record is admitted only when it was dialled',
    },
    patches: [TRUSTS_GAPS],
  },
  canary(
    'higher-count-wins',
    'A node with a majority gives way when it hears of a later start.',
    "out.push({ kind: 'refute', boot: rival.boot + 1 });",
    "out.push({ kind: 'is-outdated', boot: rival.boot });",
    { clones: 'beside' },
  ),
  {
    name: 'halves-link-again',
    description: 'Halves that have removed each other exchange their states.',
    breaks: ['identity', 'A12'],
    patches: [
      {
        file: 'src/protocol/identity/handshake-cases.js',
        find: "(p) => p.isRemoved && standsApart(p), 'refuse', 'report-split'",
        replace: "(p) => p.isRemoved, 'link'",
      },
    ],
    focus: { ...CLONES, clones: 'beside' },
  },
  {
    name: 'founders-stay-apart',
    description:
      'Founders that have lost their disks keep their new cluster when a member of the old one calls.',
    breaks: ['identity'],
    focus: { nodes: 4, clients: 1, writes: 6, only: ['lost-founders'] },
    patches: [{ file: 'src/protocol/joining/bootstrap.js', find: '|| isYoung(state, wallMs)', replace: '' }],
  },
  {
    name: 'second-cluster-goes-unreported',
    description: "A node of another cluster at a member's address is only refused.",
    breaks: ['identity'],
    focus: { nodes: 3, clients: 1, writes: 6, only: ['lost-founders'] },
    patches: [
      {
        file: 'src/node/3-cluster/identity/identity-service.js',
        find: 'nowMs - firstMs < STRANGER_MS',
        replace: 'true',
      },
    ],
  },
  {
    name: 'change-rests-on-one-disk',
    description: 'A change of N is acknowledged before a second member has it.',
    breaks: ['A4'],
    focus: { nodes: 3, n: 3, clients: 1, writes: 6, only: ['change-n', 'wipe'] },
    patches: [
      { file: 'src/node/3-cluster/identity/second-copy.js', find: 'others.length === 0', replace: 'true' },
    ],
  },
]
