import test from 'ava'
import { Conversations } from '../../../../src/node/2-local/peers/conversations.js'
import { AskAll } from '../../../../src/protocol/ask-all.js'

/** How many conversations an abort ends, if the end of each begins another, up to `chained` in all. */
function aborted(chained: number): number {
  const conversations = new Conversations(
    0,
    () => {},
    (error) => {
      throw error
    },
  )
  const question = (id: number) => ({ type: 'ping', id }) as const
  const asking = { members: ['b'], question, answerTypes: ['pong'], deadlineMs: 1_000 } as const
  let ended = 0
  const begin = (): void =>
    conversations.begin(new AskAll(conversations.nextId(), asking), 0, () => ++ended < chained && begin())
  begin()
  conversations.abort()
  return ended
}

test('Conversations.abort also ends what a callback begins, but does not follow endless retries', (t) => {
  t.is(aborted(3), 3)
  t.true(aborted(1_000) < 10)
})
