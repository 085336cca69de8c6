/** Bugs of exact updates. */
import { type Canary, CROWD, type Patch, plus } from './canary.js'

const RIVALS = plus(CROWD, ['updates', 'anti-entropy', 'partition-bridge', 'partition-single', 'retries'], {
  clients: 1,
  writes: 10,
  updateClients: 5,
  updateRequests: 150,
})

const at = (name: string) => `src/protocol/updates/${name}.js`

function bySeed(name: string, description: string, focus: typeof RIVALS, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['updates'], focus, patches }
}

function byTest(name: string, description: string, title: string, ...patches: Patch[]): Canary {
  return { name, description, test: { file: 'unit/node/updates/exact-updates', title }, patches }
}

export const UPDATE_CANARIES: readonly Canary[] = [
  bySeed('no-promise', 'An owner counts a ballot below one that it has promised.', RIVALS, {
    file: at('promises'),
    find: 'if (ballot < promised)',
    replace: 'if (false)',
  }),
  byTest(
    'promises-have-no-floor',
    'A restart forgets the promises.',
    'a restarted owner counts no ballot below one that it had promised',
    {
      file: at('promises'),
      find: 'this.#floor = this.#highest = ceilingOf(membership.state)',
      replace: 'ceilingOf(membership.state); this.#floor = this.#highest = 0',
    },
    { file: at('promises'), find: 'if (mayLack)', replace: 'if (false)' },
  ),
  byTest(
    'update-keeps-own-dot',
    'An update has the dot of its node, so a failed one stays beside the next.',
    'a failed update leaves nothing beside one that has passed it over',
    { file: at('round'), find: '{ ...derived, dot: this.#ballot.dot }', replace: 'derived' },
  ),
  byTest(
    'update-builds-on-unsettled-row',
    'An update replaces a value that a higher ballot need not find.',
    'a put that only a failed update has read outlasts that update',
    { file: at('round'), find: 'this.isReadAgreed ||', replace: 'true ||' },
  ),
  byTest(
    'failed-update-is-not-overruled',
    "A failed update's values meet those of a higher ballot with equal stamps.",
    'a change that has built on a failed update stays, and the fields of the resolved update too',
    {
      file: 'src/protocol/documents/updates/failed-updates.js',
      find: 'isWritten(own, theirs) ?',
      replace: 'false ?',
    },
  ),
  byTest(
    'failed-update-keeps-its-name',
    'The repeat of an update that was passed over counts as applied.',
    'the repeat of an update that was passed over does not resolve, though a change has kept its name',
    {
      file: 'src/protocol/documents/updates/failed-updates.js',
      find: '{ ...part, names,',
      replace: '{ ...part,',
    },
  ),
  byTest(
    'update-stamped-by-clock',
    "An update's values are stamped with the clock.",
    'an update hides no change that it has not seen, though it is later',
    { file: 'src/protocol/documents/apply.js', find: 'if (this.#isExact)', replace: 'if (false)' },
  ),
  byTest(
    'repeat-keeps-its-ballot',
    'A repeat that finds its first attempt resolves without writing it again.',
    'a repeat that finds its first attempt resolves, and no ballot between the two undoes it',
    {
      file: at('unchanged-put'),
      find: 'attempt !== undefined && !isExact',
      replace: 'attempt !== undefined',
    },
  ),
]
