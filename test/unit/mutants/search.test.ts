/** The search blames a mutant only for what it does alone. */

import test from 'ava'
import { search } from '../../generated/mutants/search.js'

async function caughtIf(fails: (on: string) => boolean): Promise<string> {
  const play = async (reached: readonly string[]) => ({
    reached,
    failure: fails(reached.join('')) ? 'it fails' : undefined,
  })
  const { caught, ownFailure } = await search(play, new Map([...'abcdefg'].map((id) => [id, 1])))
  return ownFailure ?? [...caught.keys()].join('')
}

test('search finds each mutant that fails a trial, but no pair, and none for a trial that always fails', async (t) => {
  t.is(await caughtIf((on) => /[adg]/.test(on)), 'adg')
  t.is(await caughtIf((on) => /b.*e|f/.test(on)), 'f')
  t.is(await caughtIf(() => true), 'it fails')
})
