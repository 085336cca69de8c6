/** Services get only the events that they handle, in the order of their list. */

import test from 'ava'
import { type Service, Services } from '../../../src/node/1-base/service.js'
import { Waits } from '../../../src/node/1-base/waits.js'
import type { BackgroundTask } from '../../../src/protocol/background/governor.js'

/** Records events in order. A slice is listed before the work done in it. */
function world(...services: ((told: (what: string) => void) => Service)[]) {
  const told: string[] = []
  const run = <T>(task: string, slice: () => T): T => {
    told.push(`slice of ${task}`)
    return slice()
  }
  const all = services.map((make) => make((what) => told.push(what)))
  return { told, services: new Services({ run }, all) }
}

const ticking =
  (name: string, task?: BackgroundTask) =>
  (told: (what: string) => void): Service => ({
    ...(task === undefined ? {} : { task }),
    tick: (nowMs) => told(`${name} ticks at ${nowMs}`),
  })

test('ticks come in the order of the list, and work is counted under its task', (t) => {
  const { told, services } = world(ticking('a'), ticking('b', 'handoff'), () => ({}), ticking('c'))
  services.tick(25, 0)
  t.deepEqual(told, ['a ticks at 25', 'slice of handoff', 'b ticks at 25', 'c ticks at 25'])
})

test('a message goes to the service that names it, and an answer is known as one', (t) => {
  const { told, services } = world((say) => ({
    task: 'reaping',
    handlers: { gcFlush: (from, { id }) => say(`question ${id} of ${from}`) },
    replyHandlers: { pong: (from, { id }) => say(`answer ${id} of ${from}`) },
  }))
  const [question, answer] = [services.routeOf('gcFlush')!, services.routeOf('pong')!]
  t.deepEqual([question.isAnswer, answer.isAnswer], [false, true])
  question.handle('n2', { type: 'gcFlush', id: 7 })
  answer.handle('n3', { type: 'pong', id: 8 })
  t.deepEqual(told, ['slice of reaping', 'question 7 of n2', 'slice of reaping', 'answer 8 of n3'])
  t.is(services.routeOf('ping'), undefined)
})

test('two services cannot take the same message', (t) => {
  const takesPing = (): Service => ({ handlers: { ping: () => {} } })
  const hearsPing = (): Service => ({ replyHandlers: { ping: () => {} } })
  t.throws(() => world(takesPing, hearsPing), { message: 'two services take ping: only one of them may' })
})

test('an input reaches the service that has the conversation, and no other', (t) => {
  const owner =
    (own: number) =>
    (told: (what: string) => void): Service => ({
      owns: (id) => id === own,
      step: (id, { kind }) => told(`${id} hears ${kind}`),
    })
  const { told, services } = world(ticking('a'), owner(1), owner(2))
  services.step(2, { kind: 'late' })
  services.step(3, { kind: 'late' })
  t.deepEqual(told, ['2 hears late'])
  t.deepEqual(
    [1, 2, 3].map((id) => services.owns(id)),
    [true, true, false],
  )
})

test('one busy service keeps the node awake', (t) => {
  let isBusy = false
  const { services } = world(ticking('a'), () => ({
    get isBusy() {
      return isBusy
    },
  }))
  t.false(services.isBusy)
  isBusy = true
  t.true(services.isBusy)
})

test('Services gives up a wait at its deadline, and all others when the run ends', (t) => {
  const told: string[] = []
  const waits = new Waits<{ deadlineMs: number }>(({ deadlineMs }, isAborted) =>
    told.push(`${deadlineMs} ${isAborted ? 'aborted' : 'late'}`),
  )
  for (const deadlineMs of [30, 10, 20, Number.POSITIVE_INFINITY]) waits.add({ deadlineMs })
  const services = new Services({ run: (_, slice) => slice() }, [{ waits, abort: () => told.push('abort') }])
  t.is(waits.take(({ deadlineMs }) => deadlineMs === 20).length, 1)
  for (const nowMs of [9, 10, 29]) services.tick(nowMs, 0)
  t.deepEqual(told.splice(0), ['10 late'])
  services.abort()
  t.deepEqual([told, waits.all], [['abort', '30 aborted', 'Infinity aborted'], []])
})
