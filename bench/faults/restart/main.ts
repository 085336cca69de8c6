/** What a start costs: the time to the first put, the first puts beside later ones, and a rolling restart. */
import * as option from '../../support/harness/options.js'
import { options } from '../../support/harness/run.js'
import type { Build } from './builds.js'
import { measureFirstPuts } from './first-puts.js'
import { measureRollingRestart } from './rolling.js'
import { measureTimeToServe } from './time-to-serve.js'

const PARTS = ['start', 'puts', 'rolling'] as const

const given = options({
  only: option.someOf(PARTS, PARTS, 'parts'),
  build: option.listOf(option.text('', 'the folders of other builds of Rotunda, to compare with'), []),
  starts: option.whole(15, 'starts of one node, for the time to its first put'),
  rounds: option.whole(5, 'restarts of each cluster, in turns'),
  rate: option.whole(300, 'requests a second; latencies count from when one was due'),
  puts: option.whole(1_000, 'puts that count as the first ones', 100),
  seconds: option.real(4, 'seconds from the stop of one node to the stop of the next', 0.1),
  warmup: option.real(10, 'seconds of full load, after which a cluster counts as warm'),
})
const builds: Build[] = [
  { name: 'this build', folder: undefined },
  ...given.build.map((folder) => ({ name: folder, folder })),
]

if (given.only.includes('start')) await measureTimeToServe(builds, given.starts)
if (given.only.includes('puts')) await measureFirstPuts(builds, given)
if (given.only.includes('rolling')) await measureRollingRestart(builds, given)
