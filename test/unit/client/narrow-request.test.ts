/** The client's request for a narrow token during an upgrade. upgrade.test.ts plays it with real nodes of 0.10.0. */
import test from 'ava'
import { RotundaError } from '../../../src/client/errors.js'
import { askForToken } from '../../../src/client/narrow-request.js'

const PLAIN = { bucket: 'b', key: 'k' }
const ATOMIC = { ...PLAIN, atomic: true }

const refusal = (message: string) => new RotundaError({ code: 'BAD_PARAM', message, isRetryable: false })
const OLD = refusal('allow[0] takes bucket, key, prefix and write, not "atomic"; no token was made.')

/** Nodes that give these answers in turn. */
function nodes(...answers: (Error | Record<string, unknown>)[]) {
  const asked: object[] = []
  async function ask(allow: readonly object[]) {
    asked.push(...allow)
    const answer = answers.shift()!
    if (answer instanceof Error) throw answer
    return answer
  }
  return { asked, ask }
}

test('atomic is left out for a node of 0.10.0', async (t) => {
  const { asked, ask } = nodes(OLD, { token: 'both' })
  t.like(await askForToken([ATOMIC], ask), { token: 'both' })
  t.deepEqual(asked, [ATOMIC, PLAIN])
})

test('a token without atomic is dropped if the upgrade has ended meanwhile', async (t) => {
  const { asked, ask } = nodes(OLD, { token: 'plain', separatesAtomic: true }, { token: 'atomic' })
  t.like(await askForToken([ATOMIC], ask), { token: 'atomic' })
  t.deepEqual(asked, [ATOMIC, PLAIN, ATOMIC])
})

test('other refusals, and an atomic that is no boolean, reach the caller', async (t) => {
  const other = refusal('allow[0].bucket is a text of 1 to 247 bytes; no token was made.')
  await t.throwsAsync(askForToken([ATOMIC], nodes(other).ask), { is: other })
  await t.throwsAsync(askForToken([{ atomic: 'yes' as never }], nodes(OLD).ask), { is: OLD })
})
