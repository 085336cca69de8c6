/** Nodes as the cluster's JSON shows them, for tests of the server. */
/** A single member, without name and addresses. */
export const ALONE = {
  zone: '',
  weight: 1,
  status: 'member',
  liveness: 'self',
  incomplete: false,
  silentSeconds: 0,
  replacedBy: undefined,
  speaks: { wire: { min: 1, max: 2 }, storage: { min: 1, max: 1 } },
} as const
/** A node that was refused. */
export const REFUSED = {
  id: 'f'.repeat(32),
  name: 'n9',
  peerAddress: '127.0.0.1:7509',
  build: '9.0.0',
  why: 'no-common-version',
  reason: 'n9 is too new for n1',
} as const
