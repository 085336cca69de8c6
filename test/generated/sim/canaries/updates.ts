/** Bugs of exact updates. */
import { type Canary, CROWD, type Patch, plus } from './canary.js'

const RIVALS = plus(CROWD, ['updates', 'anti-entropy', 'partition-bridge', 'partition-single', 'retries'], {
  clients: 1,
  writes: 10,
  updateClients: 5,
  updateRequests: 150,
})

/** Held attempts and lost answers need no fault. */
const RETRIES = plus(CROWD, ['updates'], {
  isSmall: true,
  clients: 1,
  writes: 10,
  updateClients: 4,
  updateRequests: 60,
})
/** Little but the stories of scenarios/late-stories.ts. */
const STORIES = { ...RETRIES, updateClients: 1, updateRequests: 1 }

const VERDICT = 'src/protocol/documents/verdict.js'
const at = (name: string) => `src/protocol/updates/${name}.js`

function bySeed(name: string, description: string, focus: typeof RIVALS, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['updates'], focus, patches }
}

function byStory(name: string, description: string, focus: typeof RIVALS, ...patches: Patch[]): Canary {
  return { name, description, breaks: ['late'], focus, patches }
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
    'A failed update stays in the fields that the higher ballot has not written.',
    'a change that has built on a failed update stays, and nothing of that update',
    {
      file: 'src/protocol/documents/updates/failed-updates.js',
      find: 'return isTraced ?',
      replace: 'return false ?',
    },
  ),
  byTest(
    'failed-update-keeps-its-name',
    'The repeat of an update that was passed over counts as applied.',
    'the repeat of an update that was passed over does not resolve, though a change has kept its name',
    {
      file: 'src/protocol/documents/updates/failed-updates.js',
      find: '{ ...part, names }',
      replace: 'part',
    },
  ),
  byTest(
    'update-stamped-by-clock',
    "An update's values are stamped with the clock.",
    'an update hides no change that it has not seen, though it is later',
    { file: 'src/protocol/documents/edit.js', find: 'if (this.isExact)', replace: 'if (false)' },
  ),
  byTest(
    'repeat-keeps-its-ballot',
    'A repeat that finds its first attempt resolves without writing it again.',
    'a repeat that finds its first attempt resolves, and no ballot between the two undoes it',
    {
      file: at('unchanged-put'),
      find: '? { refusal: undefined }',
      replace: "? 'repeat'",
    },
  ),
  bySeed('plain-key-keeps-no-names', 'A plain key knows only its last update.', RETRIES, {
    file: at('unchanged-put'),
    find: 'withUpdate(namesUnder(dot.actor, row), id, dot)',
    replace: 'withUpdate({ ...namesUnder(dot.actor, namedRow(NOTHING)), horizon: dot.counter - 1 }, id, dot)',
  }),
  bySeed('stale-retry-stays-in-doubt', 'A document does not say that no attempt has counted.', RETRIES, {
    file: VERDICT,
    find: 'return asUncounted(order, grounds, draft) ?? unmet',
    replace: 'return unmet',
  }),
  bySeed(
    'counted-update-is-called-void',
    'A retry overlooks an attempt that others have built on.',
    RETRIES,
    {
      file: at('unchanged-put'),
      find: 'if (isListed ||',
      replace: 'if (',
    },
  ),
  byStory('exact-retry-leaves-no-mark', 'A held attempt counts once its document is back.', STORIES, {
    file: VERDICT,
    find: 'grounds.object.length > 0 && hasRetryMark(',
    replace: '!grounds.isExact && grounds.object.length > 0 && hasRetryMark(',
  }),
  byStory(
    'ended-round-writes',
    'An update that has timed out is applied when the disk has read its row.',
    plus(STORIES, ['late-reads']),
    { file: at('round'), find: 'if (this.isOver)', replace: 'if (false)' },
    {
      file: 'src/node/5-requests/write-runner.js',
      find: 'turn.wanted()',
      replace: 'turn.changes',
    },
  ),
  {
    name: 'round-has-name-of-its-update',
    description: 'A round takes the operation of a change for its own, and ends without a verdict.',
    breaks: ['crash'],
    focus: STORIES,
    patches: [
      { file: 'src/node/5-requests/exact-updates.js', find: 'operation: NO_NAME,', replace: '' },
      { file: 'src/node/5-requests/exact-updates.js', find: 'content: undefined,', replace: '' },
    ],
  },
  byStory(
    'document-inherits-its-age',
    'A late clear takes a document for its expired predecessor.',
    STORIES,
    {
      file: 'src/protocol/documents/document-write.js',
      find: '{ ...base.document, begunMs: NEVER_MS,',
      replace: '{ ...base.document,',
    },
  ),
  byStory(
    'change-answers-with-all',
    'The context of a change covers fields that its client never saw.',
    STORIES,
    {
      file: 'src/node/5-requests/documents/change-writer.js',
      find: 'order === fullyKnownTo ? context : NOTHING',
      replace: 'context',
    },
  ),
]
