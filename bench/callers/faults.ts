/** Five ordinary bugs of applications. Each repeats a step in several loops, as fast as the cluster answers. */
import type { connect } from '../../src/client/node.js'

interface Fault {
  readonly loops: number
  /** What `rotunda top` should put first, besides the token. */
  readonly key?: string
  readonly subject?: string
  step(db: Awaited<ReturnType<typeof connect>>, turn: number): Promise<unknown>
}

export const VALUE = { text: 'x'.repeat(500) }

export const FAULTS: Readonly<Record<string, Fault>> = {
  'hot-key': {
    loops: 100,
    key: 'flags',
    step: (db, turn) =>
      turn % 100 === 0 ? db.bucket('config').set('flags', VALUE) : db.bucket('config').get('flags'),
  },
  counts: { loops: 20, step: (db) => db.bucket('orders').count() },
  exports: {
    loops: 4,
    async step(db) {
      for await (const _ of db.bucket('orders').entries());
    },
  },
  document: {
    loops: 8,
    key: 'events',
    step: (db, turn) =>
      db
        .documents<Record<string, string>>('logs')
        .change('events', { set: { [`event${turn % 5_000}`]: `${turn}`.padEnd(60) } }),
  },
  browser: {
    loops: 100,
    subject: 'mallory',
    step: (db, turn) => db.bucket('notes').set(`mallory/${turn}`, VALUE),
  },
}
