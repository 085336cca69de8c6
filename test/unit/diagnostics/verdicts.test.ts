/** The tools' verdicts against the truth, in a few simulated states. `npm run verdicts` draws fresh ones. */
import test from 'ava'
import { sized } from '../../full-run.js'
import { judge } from '../../verdicts/judge.js'

test.serial('the verdicts are right about a fast clock beside a slightly slow disk', async (t) => {
  const { story, errors } = await judge(20072)
  t.regex(story.join('; '), /^clock-drift .* 5; pause .*; slow-disk .* 50$/)
  t.deepEqual(errors, [])
})

for (let seed = 1; seed <= sized(12, 100); seed++)
  test.serial(`ok-to-stop, the doctor and the dashboard are right about state ${seed}`, async (t) => {
    const { story, errors } = await judge(seed)
    t.deepEqual(errors, [], story.join('; '))
  })
