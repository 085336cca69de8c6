/** Which report on a gap a watch gets, when a hurried question and a full one overlap. */
import test from 'ava'
import { GapReports, type GapReportsDeps } from '../../../../src/node/6-features/watch/gap-reports.js'

test('a watch that is not ready gets the report that was asked for last', (t) => {
  let nowMs = 0
  const answer: (() => void)[] = []
  const reports = new GapReports({
    clock: { monotonicMs: () => nowMs },
    scheduler: { after: (_ms: number, work: () => void) => work() },
    membership: { ring: { moving: new Set() } },
    reads: {
      askAboutGap: (_of: string, _asked: string[], done: (all: unknown[]) => void) =>
        answer.push(() => done([])),
    },
  } as unknown as GapReportsDeps)
  const askedMs = (isHurried: boolean) => reports.on('a', ['a', 'b'], isHurried)?.askedMs

  t.is(askedMs(false), undefined)
  reports.tick(nowMs)
  nowMs = 1_000
  reports.hurry('a', () => {})
  answer.pop()!()
  answer.pop()!()
  t.deepEqual([askedMs(true), askedMs(false)], [1_000, 0], 'the older question has ended later')

  nowMs = 1_500
  reports.tick(nowMs)
  answer.pop()!()
  t.deepEqual([askedMs(true), askedMs(false)], [1_500, 1_500])
})
