/** Calls beside sick members, in a few simulated states. `npm run part -- liveness` draws fresh ones. */
import test from 'ava'
import { IS_FULL, inFullRun, sized } from '../../support/full-run.js'
import { judge, LONG_ONSET_SHARE } from './judge.js'
import { play } from './play.js'
import { drawSickOwners, drawState, stateNamed } from './states.js'

const NAMED = {
  'no call keeps failing or waiting beside a frozen member': stateNamed('aaa:long-pause'),
  'no call keeps failing or waiting beside a member that keeps pausing': {
    ...stateNamed('aaa:pause'),
    seed: 1,
  },
  'no call keeps failing or waiting beside slow links': stateNamed('aaa:peer-delay-1500'),
  'no call keeps failing or waiting beside links of 400 ms': stateNamed('aaa:peer-delay-400'),
  'no call keeps failing or waiting beside a full disk and a cut link': stateNamed(
    'aaa:nearly-full+partition-bridge',
  ),
  'no call keeps failing or waiting beside two disks whose reads hang': stateNamed(
    'aaaaa:hung-reads,hung-reads',
  ),
  'no call keeps failing or waiting beside two members with slow links': stateNamed(
    'aaaaa:peer-delay-1500,peer-delay-1500',
  ),
  'no call keeps failing or waiting beside two members that are cut off': stateNamed(
    'aaaaa:partition-halves,partition-halves',
  ),
  'no call keeps failing or waiting beside a slow link that keeps breaking': drawState(5029),
  'no call keeps failing or waiting beside a refill with a cut link': drawState(5076),
  'no call keeps failing or waiting beside a slow disk and a cut link': {
    ...stateNamed('abc:partition-bridge+disk-100'),
    seed: 2,
  },
  'no call keeps failing or waiting beside a member that has lost rows': stateNamed('aaa:revert'),
  'a member is back within a minute after failed writes and a table repair': drawState(8400400),
  'no call keeps failing or waiting beside two owners that are slow to read': drawSickOwners(7),
}

/** In virtual time, by the faults of a named state. */
const LONGEST_AT_ONSET_MS: Record<string, number> = {
  'long-pause': 1_500,
  'peer-delay-400': 600,
  'peer-delay-1500': 600,
}

for (const [title, state] of Object.entries(NAMED))
  test.serial(title, async (t) => {
    const { broken, lateTakeover, longAtOnset, slow, longestCutShortMs } = judge(await play(state))
    // A call may wait for two sick members in turn. `broken` bounds that.
    const metBoth = (line: string) => state.faults.length > 1 && !line.endsWith(' in 1 attempts')
    t.deepEqual([...broken, ...lateTakeover, ...longAtOnset.filter((line) => !metBoth(line)), ...slow], [])
    const mostMs = LONGEST_AT_ONSET_MS[`${state.faults}`] ?? Number.POSITIVE_INFINITY
    t.true(longestCutShortMs <= mostMs, `a call at the onset took ${longestCutShortMs} ms`)
  })

const HEALTHY = {
  'no update is lost and no call leaves its site with a slow link and short timeouts':
    'aaa:slow-link+short-timeouts',
  'no update is lost and no call leaves its site with downloads over a narrow line': 'abc:downloads',
  'no update is lost and no call leaves its site with a line full of short answers': 'abc:full-line',
  ...(IS_FULL && {
    'no update is lost and no call leaves its site with a full line to two nodes': 'aabbc:full-line',
    'no update is lost and no call leaves its site with a slow link and a hot key': 'aaa:slow-link+hot-key',
    'no update is lost and no call leaves its site with short stalls of all disks': 'abc:stalls',
    'no update is lost and no call leaves its site with short timeouts in a site': 'aab:short-timeouts+local',
  }),
}

for (const [title, name] of Object.entries(HEALTHY))
  test.serial(title, async (t) => {
    // This seed draws the longest downloads.
    t.deepEqual(judge(await play({ ...stateNamed(name), seed: 3 })).broken, [])
  })

const FOUND = [
  // The first attempt of a write without a context arrives when a cut ends.
  8000138,
  // The first owner comes back to one member two seconds before the other.
  ...[8000134, ...inFullRun(8000114)],
  // Two owners are slow, and flap or lose packets.
  ...[2264, ...inFullRun(1095)],
  // Two members lack their links to two others, and all still reach a majority.
  4490,
]

const SEEDS = [...FOUND, ...Array.from({ length: sized(1, 30) }, (_, at) => at + 1)]
const longOnsets: string[] = []

for (const seed of SEEDS)
  test.serial(`no call keeps failing in state ${seed}`, async (t) => {
    const played = await play(drawState(seed))
    const { broken, longAtOnset } = judge(played)
    if (longAtOnset.length > 0) longOnsets.push(`state ${seed}, ${played.story}: ${longAtOnset}`)
    t.deepEqual(broken, [], played.story)
  })

test.serial('few of these states have a call of over 2.5 s at the onset', (t) => {
  t.true(longOnsets.length <= Math.round(LONG_ONSET_SHARE * SEEDS.length), longOnsets.join('\n'))
})

for (const fault of ['disk-100', ...inFullRun('peer-delay-100', 'crowd')])
  test.serial(`no result is sloppy or unordered if all members have ${fault}`, async (t) => {
    const { calls } = await play(stateNamed(`aaaaa:${Array(5).fill(fault)}`))
    t.deepEqual(
      calls.filter(({ isMarked, error }) => isMarked || error),
      [],
    )
  })
