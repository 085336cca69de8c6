/** The tools' verdicts against the truth, in a few simulated states. `npm run part -- verdicts` draws fresh ones. */
import test from 'ava'
import { judge } from '../../generated/verdicts/judge.js'
import { sized } from '../../support/full-run.js'

/** States in which a verdict was wrong. The pattern shows that the seed still draws that state. */
const FOUND = [
  ['a fast clock beside a slightly slow disk', 20072, /^clock-drift .* 5; pause .*; slow-disk .* 50$/],
  ['a member that is up, but cannot be asked', 51461, /^partition-bridge .*; damaged-frames/],
  ['a full disk that only another member reaches', 53534, /^partition-bridge .*; full-disk/],
  ['two disks that are slow in different ways', 55798, /slow-disk .* 300.*slow-sync .* 900/],
] as const

for (const [what, seed, faults] of FOUND)
  test.serial(`the verdicts are right about ${what}`, async (t) => {
    const { story, errors } = await judge(seed, false)
    t.regex(story.join('; '), faults)
    t.deepEqual(errors, [])
  })

for (let seed = 1; seed <= sized(12, 100); seed++)
  test.serial(`ok-to-stop, the doctor and the dashboard are right about state ${seed}`, async (t) => {
    const { story, errors } = await judge(seed)
    t.deepEqual(errors, [], story.join('; '))
  })
