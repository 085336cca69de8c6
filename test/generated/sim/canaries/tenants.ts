/** Bugs in freeing dropped bucket properties and revoked tokens. */
import type { Canary } from './canary.js'

export const TENANT_CANARIES: readonly Canary[] = [
  {
    name: 'horizon-ends-live-settings',
    description: 'Freeing dropped properties does not issue the others again.',
    breaks: ['properties'],
    focus: { nodes: 2, n: 2, writes: 20, tenants: 200, only: ['tenants'] },
    patches: [{ file: 'src/protocol/buckets/dropped-buckets.js', find: ', ...kept]', replace: ']' }],
  },
  {
    name: 'horizon-without-a-member',
    description: 'Dropped properties are freed while a member is away, which ends what it has set meanwhile.',
    test: {
      file: 'unit/protocol/buckets/dropped-buckets',
      title: 'nothing is freed while a member is down, and what it sets meanwhile stays',
    },
    patches: [
      {
        file: 'src/protocol/buckets/dropped-buckets.js',
        find: 'this.#shown.get(id) ?? 0',
        replace: 'this.#shown.get(id) ?? Infinity',
      },
    ],
  },
  {
    name: 'revocation-retired-without-a-member',
    description: 'A revocation leaves the gossip before every member has it.',
    test: {
      file: 'unit/node/tokens/token-service',
      title: 'revocations stay in the gossip while a member is down',
    },
    patches: [
      {
        file: 'src/protocol/tokens/revoked-tokens.js',
        find: 'this.#shown.get(member) ?? 0',
        replace: 'Infinity',
      },
    ],
  },
]
