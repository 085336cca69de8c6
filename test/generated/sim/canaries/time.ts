/** Bugs in the cluster's time. */
import { type Canary, CROWD, plus } from './canary.js'

const TIME = 'src/protocol/time/cluster-time.js'
const CLOCK = 'src/node/3-cluster/time/cluster-clock.js'

/** Leases on three nodes, of which one has a wrong clock. */
const LEASES = plus(CROWD, ['atomic', 'wrong-clock'], {
  clients: 0,
  writes: 0,
  atomicKeys: 3,
  atomicThinkMs: 100,
})

function caughtByTest(
  name: string,
  description: string,
  title: string,
  ...patches: Canary['patches']
): Canary {
  return { name, description, patches, test: { file: 'unit/protocol/time/cluster-time', title } }
}

export const TIME_CANARIES: readonly Canary[] = [
  {
    name: 'own-clock-is-a-majority',
    description: 'A node that has measured no other clock takes its own for the median.',
    breaks: ['time'],
    focus: LEASES,
    patches: [{ file: TIME, find: 'quorum(count)', replace: '1' }],
  },
  {
    name: 'lease-ends-by-own-clock',
    description: "A lease ends by the clock of its coordinator's host, as in 0.2.0.",
    breaks: ['atomic'],
    focus: LEASES,
    patches: [
      {
        file: CLOCK,
        find: 'return expiryMs <= ',
        replace: 'return expiryMs <= this.hostMs() || expiryMs <= ',
      },
    ],
  },
  {
    name: 'future-lease-ends-at-once',
    description: 'After the clock has gone far back, a lease from before ends instead of beginning again.',
    breaks: ['atomic'],
    focus: { ...LEASES, only: ['locks', 'clock-jump'], nodes: 1, n: 1, lockWorkers: 12 },
    patches: [
      {
        file: 'src/protocol/atomic/decide.js',
        find: 'expiryMs: wallMs + expiryMs - writtenMs',
        replace: 'expiryMs: wallMs',
      },
    ],
  },
  caughtByTest(
    'serves-before-it-has-measured',
    'A node that starts does not wait for the clocks of its peers.',
    'a node that starts with a wrong clock serves nothing before it knows the time',
    { file: 'src/node/7-assembly/running.js', find: ' && !clocks.awaitsAnswers', replace: '' },
  ),
  caughtByTest(
    'doubt-ends-leases',
    'A node that cannot tell the time ends leases by its own clock.',
    'two nodes that start with different clocks say so, and end no lease early',
    {
      file: TIME,
      find: "this.basis === 'unknown' ? this.#doubt.low : this.offsetMs",
      replace: 'this.offsetMs',
    },
  ),
  caughtByTest(
    'step-ends-leases',
    'A step of the time shortens the leases that are held.',
    'two minutes after a step, older leases go by the new time',
    { file: TIME, find: 'if (!hasCaughtUp)', replace: 'if (false)' },
  ),
]
