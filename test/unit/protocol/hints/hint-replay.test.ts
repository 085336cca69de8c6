import test from 'ava'
import { type HintRef, type ReplayEffect, ReplayScheduler } from '../../../../src/protocol/hints/replay.js'

const UP = () => true
const DOWN = () => false

function hints(count: number, bytes = 100): HintRef[] {
  return Array.from({ length: count }, (_, index) => ({ rowKey: Uint8Array.of(index), bytes }))
}

function tick(
  handoff: ReplayScheduler,
  nowMs: number,
  isUp: (target: string) => boolean = UP,
): ReplayEffect[] {
  const out: ReplayEffect[] = []
  handoff.tick(nowMs, ['a'], isUp, 0, out)
  return out
}

function page(
  handoff: ReplayScheduler,
  found: readonly HintRef[],
  next: Uint8Array | undefined,
  nowMs: number,
): ReplayEffect[] {
  const out: ReplayEffect[] = []
  handoff.page('a', found, next, nowMs, out)
  return out
}

function ended(
  handoff: ReplayScheduler,
  hint: HintRef,
  outcome: 'done' | 'stuck' | 'failed',
  nowMs: number,
): ReplayEffect[] {
  const out: ReplayEffect[] = []
  handoff.ended('a', hint, outcome, nowMs, 0, out)
  return out
}

const kinds = (effects: readonly ReplayEffect[]) => effects.map(({ kind }) => kind)

test('nothing is asked for while the target is away; its hints are read when it is there', (t) => {
  const handoff = new ReplayScheduler()
  t.deepEqual(tick(handoff, 0, DOWN), [])
  t.deepEqual(tick(handoff, 10), [{ kind: 'scan', target: 'a', from: undefined }])
  t.deepEqual(tick(handoff, 20), [], 'one page at a time')
})

test('a target is being handed its hints as long as it takes them', (t) => {
  const handoff = new ReplayScheduler()
  const all = hints(3)
  t.true(handoff.isReplayingTo('a'), 'it may ask before anything was tried')
  tick(handoff, 0, DOWN)
  t.true(handoff.isReplayingTo('a'), 'or before it was seen to be back')
  tick(handoff, 10)
  page(handoff, all, undefined, 20)
  ended(handoff, all[0]!, 'done', 30)
  t.true(handoff.isReplayingTo('a'))
  ended(handoff, all[1]!, 'failed', 40)
  t.false(handoff.isReplayingTo('a'), 'it did not take one')
  tick(handoff, 50, DOWN)
  t.true(handoff.isReplayingTo('a'), 'because it had gone')
  const other = new ReplayScheduler()
  tick(other, 0)
  page(other, all, Uint8Array.of(9), 0)
  ended(other, all[0]!, 'stuck', 1)
  ended(other, all[1]!, 'done', 1)
  ended(other, all[2]!, 'done', 1)
  tick(other, 2)
  page(other, [], undefined, 2)
  t.false(other.isReplayingTo('a'), 'one of a whole round could not be read')
})

test('pages are replayed in order, a bounded number and bounded bytes at a time', (t) => {
  const handoff = new ReplayScheduler()
  tick(handoff, 0)
  const all = hints(300)
  const replayed = (effects: readonly ReplayEffect[]) =>
    effects.map((effect) => effect.kind === 'replay' && effect.hint)
  t.deepEqual(replayed(page(handoff, all, Uint8Array.of(9), 0)), all.slice(0, 256))
  const next = all.slice(0, 16).map((hint) => replayed(ended(handoff, hint, 'done', 1)))
  t.deepEqual(next, [...Array<[]>(15).fill([]), all.slice(256, 272)], 'the next begin together')
  for (const hint of all.slice(16, -1)) ended(handoff, hint, 'done', 2)
  t.deepEqual(ended(handoff, all.at(-1)!, 'done', 3), [{ kind: 'scan', target: 'a', from: Uint8Array.of(9) }])
  const large = hints(4, 3 * 1024 * 1024)
  t.is(page(handoff, large, undefined, 4).length, 1, 'two would be more bytes than may be under way')
  t.is(page(new ReplayScheduler(), hints(1, 2 ** 30), undefined, 0).length, 0, 'nobody asked for this page')
})

test('a batch passes the rate limit as a whole, and holds a bounded number of bytes', (t) => {
  const asked: [number, number][] = []
  const handoff = new ReplayScheduler((count, bytes) => {
    asked.push([count, bytes])
    return asked.length !== 2
  })
  tick(handoff, 0)
  t.is(page(handoff, hints(20, 30_000), undefined, 0).length, 2)
  t.is(tick(handoff, 25).length, 18)
  t.deepEqual(asked, Array<[number, number]>(11).fill([2, 60_000]))
})

test('one larger than the bound goes alone', (t) => {
  const handoff = new ReplayScheduler()
  tick(handoff, 0)
  t.deepEqual(kinds(page(handoff, hints(2, 2 ** 30), undefined, 0)), ['replay'])
})

test('after a failure the target rests, longer each time', (t) => {
  const handoff = new ReplayScheduler()
  const rests: number[] = []
  let now = 0
  for (let round = 0; round < 12; round++) {
    while (tick(handoff, now).length === 0) now += 10
    rests.push(now)
    const all = hints(3)
    page(handoff, all, Uint8Array.of(9), now)
    for (const hint of all) ended(handoff, hint, 'failed', now)
  }
  const gaps = rests.slice(1).map((at, index) => at - rests[index]!)
  t.true(
    gaps.every((gap, index) => index === 0 || gap >= gaps[index - 1]!),
    gaps.join(' '),
  )
  t.is(gaps[0], 130, 'three that fail together are one failure')
  t.true(gaps.at(-1)! <= 30_000)
})

test('a target that comes back is tried at once, whatever rest it had earned', (t) => {
  const handoff = new ReplayScheduler()
  let now = 0
  for (let round = 0; round < 8; round++) {
    while (tick(handoff, now).length === 0) now += 100
    const [hint] = hints(1)
    page(handoff, [hint!], undefined, now)
    ended(handoff, hint!, 'failed', now)
  }
  t.deepEqual(tick(handoff, now + 10), [])
  tick(handoff, now + 20, DOWN)
  t.deepEqual(kinds(tick(handoff, now + 30)), ['scan'])
})

test('what cannot be read keeps nobody else waiting, and is not asked for all the time', (t) => {
  const handoff = new ReplayScheduler()
  const scans: number[] = []
  for (let now = 0; now < 60_000; now += 10) {
    if (tick(handoff, now).length === 0) continue
    scans.push(now)
    const [stuck, other] = hints(2)
    t.is(page(handoff, [stuck!, other!], undefined, now).length, 2)
    ended(handoff, stuck!, 'stuck', now)
    ended(handoff, other!, 'done', now)
  }
  t.true(scans.length < 12, scans.join(' '))
})

test('a hint that keeps failing leaves turns to those behind it, and is tried again', (t) => {
  const handoff = new ReplayScheduler()
  const all = hints(4, 3 * 1024 * 1024)
  const tried: number[] = []
  for (let nowMs = 0; tried.length < 5; nowMs += 10) {
    const effects = tick(handoff, nowMs)
    for (const effect of effects) {
      if (effect.kind === 'replay') {
        tried.push(all.indexOf(effect.hint))
        effects.push(...ended(handoff, effect.hint, effect.hint === all[0] ? 'failed' : 'done', nowMs))
      } else if (effect.from === undefined)
        effects.push(...page(handoff, all.slice(0, 2), all[2]!.rowKey, nowMs))
      else effects.push(...page(handoff, all.slice(2), undefined, nowMs))
    }
  }
  t.deepEqual(tried, [0, 1, 2, 3, 0])
})

test('no hint is sent during the pause after a failure, even if another one succeeds', (t) => {
  const handoff = new ReplayScheduler()
  const all = hints(3, 2 * 1024 * 1024)
  tick(handoff, 0)
  page(handoff, all, Uint8Array.of(9), 0)
  ended(handoff, all[0]!, 'failed', 0)
  t.deepEqual([ended(handoff, all[1]!, 'done', 1), tick(handoff, 100), handoff.active], [[], [], false])
})
