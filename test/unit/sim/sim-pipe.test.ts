import test from 'ava'
import { Link } from '../../generated/sim/link.js'
import { Pipe } from '../../generated/sim/pipe.js'
import { Prng } from '../../generated/sim/prng.js'
import { Timeline } from '../../generated/sim/timeline.js'
import { Trace } from '../../generated/sim/trace.js'

const NUMBERS = Array.from({ length: 200 }, (_, number) => number)

/** A pipe on which all of `NUMBERS` are under way. */
function sending(dropChance: number) {
  const prng = new Prng('pipe')
  const timeline = new Timeline(prng.split('timeline'), new Trace(false))
  const link = new Link(prng, { minMs: 1, meanMs: 1, dropChance, repeatChance: 0, overtakeChance: 0 })
  const arrived: (number | 'closed')[] = []
  const pipe = new Pipe(
    timeline,
    link,
    'pipe',
    (frame) => arrived.push(frame[0]!),
    () => {},
  )
  for (const number of NUMBERS) pipe.send(Uint8Array.of(number), false)
  const wait = (ms: number) => timeline.runUntil(timeline.nowMs + ms, () => false)
  return { link, pipe, arrived, wait }
}

test('a lost packet delays its frame and those behind it, and loses none', (t) => {
  const { arrived, wait } = sending(0.1)
  wait(100)
  t.true(arrived.length < NUMBERS.length)
  wait(60_000)
  t.deepEqual(arrived, NUMBERS)
})

test('frames that were sent before a close arrive before it', (t) => {
  const { pipe, arrived, wait } = sending(0)
  pipe.drain(() => arrived.push('closed'))
  pipe.send(Uint8Array.of(255), false)
  wait(1_000)
  t.deepEqual(arrived, [...NUMBERS, 'closed'])
})

test('a close does not wait for a link that is cut', (t) => {
  const { link, pipe, arrived, wait } = sending(0)
  pipe.drain(() => arrived.push('closed'))
  link.cut = true
  wait(1_000)
  t.deepEqual(arrived, ['closed'])
})
