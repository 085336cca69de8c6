/** Bugs in the readiness probe of Kubernetes. */
import type { Canary } from './canary.js'

const READINESS = 'src/node/4-upkeep/health/readiness.js'
const TESTS = 'unit/node/health/readiness'

export const READINESS_CANARIES: readonly Canary[] = [
  {
    name: 'last-pod-leaves-the-service',
    description: 'A sick member fails its readiness probe although no other passes.',
    test: { file: TESTS, title: 'the last settled member passes the readiness probe with a full disk' },
    patches: [{ file: READINESS, find: '.slice(0, -1)', replace: '' }],
  },
]
