/** Bugs in the GC history, and in restores that rely on it. */
import { type Canary, CROWD, plus } from './canary.js'

/** Backups are taken, and many of their keys are then deleted and collected. Little else happens. */
const BACKED = plus(CROWD, ['backups', 'deletes', 'tombstone-gc'], {
  keys: 4,
  clients: 4,
  thinkMs: 40,
  deletes: 0.4,
  blindness: 0.05,
  gcEveryMs: 100,
  gcAfterMs: 0,
  unusedEntries: 8,
  backups: 4,
})

export const HISTORY_CANARIES: readonly Canary[] = [
  {
    name: 'vouches-before-it-is-written',
    description:
      'A member gives its word for a round, and writes down later what may go because of it; a crash in between, and it has never been.',
    breaks: ['histories'],
    focus: plus(BACKED, ['power-cut', 'slow-sync']),
    patches: [
      {
        file: 'src/node/4-upkeep/tombstone-gc/gc-responder.js',
        find: 'this.saveHistory(history, (isSaved) => {',
        replace: 'this.saveHistory(history, () => { });\n        ((done) => done(true))((isSaved) => {',
      },
    ],
  },
  {
    name: 'history-outlives-lost-rows',
    description:
      'A directory that lost the end of its log goes on with the history that is left of it, under the same name.',
    breaks: ['histories'],
    focus: plus(BACKED, ['lost-tail'], { thinkMs: 300, calmMs: 3_000, spanMs: 8_000 }),
    patches: [
      {
        file: 'src/node/2-local/startup.js',
        find: " || validStamp('gcHistory', report) === NO_STAMP",
        replace: '',
      },
      // The marks of GC rounds would have most such directories set aside.
      {
        file: 'src/node/3-cluster/identity/progress-book.js',
        find: 'rounds: this.#nextMark.rounds + 1',
        replace: 'rounds: this.#nextMark.rounds',
      },
    ],
  },
  {
    name: 'newcomer-knows-it-all',
    description:
      'A member that joined later, or lost its rows, says that its history goes back to the foundation.',
    breaks: ['histories', 'A3'],
    focus: plus(BACKED, ['join-leave', 'wipe'], { nodes: 4, changes: 2, calmMs: 3_000 }),
    patches: [
      {
        file: 'src/node/2-local/startup.js',
        find: 'this.#history ?? new GcHistory(this.#hex(8), false, report.boot)',
        replace: 'this.#history ?? new GcHistory(this.#hex(8), true, report.boot)',
      },
    ],
  },
  {
    name: 'restores-without-a-look',
    description:
      'A restore joins every row of a backup with what is there, and does not ask whether it may have been deleted since.',
    breaks: ['A3', 'A1', 'A2'],
    focus: BACKED,
    patches: [
      {
        file: 'src/node/6-features/backups/restorer.js',
        find: 'return request.allowReaped',
        replace: 'return true || request.allowReaped',
      },
    ],
  },
  {
    name: 'leaves-out-in-silence',
    description:
      'A restore leaves out what may have been deleted since, and says that the cluster had it already: nobody learns that something is missing.',
    breaks: ['histories'],
    focus: BACKED,
    patches: [
      {
        file: 'src/node/6-features/backups/restorer.js',
        find: "done('held')",
        replace: "done('known')",
      },
    ],
  },
]
