/** The doctor's commands for members that are missing, doubled, misplaced or in a second cluster. */
import { join } from 'node:path'
import { Advice } from './advice.js'
import { FLOOR_BYTES, KEYS, type VirtualStage, virtually } from './virtual-stage.js'

const MOVING = /^(treeRoots|partitionRead|rangeRows|transfer)/

for (const n of [3, 2]) {
  virtually(
    `remove ends the finding of a dead member, with N = ${n}`,
    { n, isUsual: true },
    async (stage) => {
      stage.kill('n3')
      const dead = await stage.advice(/^n3 has been unreachable/)
      await dead.run(', or rotunda remove ')
      await dead.ends()
      stage.settle()
      stage.t.true(stage.hasAllKeys())
      if (n === 2) return
      const few = await stage.advice(/fewer than N = 3/)
      await few.run('this warning with: rotunda ring copies')
      await stage.untilAllIsWell()
    },
  )

  virtually(`replace ends the finding of a dead member, with N = ${n}`, { n, spare: 1 }, async (stage) => {
    stage.kill('n3')
    const dead = await stage.advice(/^n3 has been unreachable/)
    await dead.run('Only then: rotunda replace ', { NEW: 'n4' })
    await dead.ends()
    await stage.advice(/^n4 is to replace a dead member/)
    stage.start('n4')
    stage.settle()
    stage.t.true(stage.hasAllKeys())
    if (n === 3) await stage.untilAllIsWell()
  })
}

virtually('the other side of a network partition can be asked', { members: 4 }, async (stage) => {
  const sides = [
    ['n1', 'n2'],
    ['n3', 'n4'],
  ] as [string[], string[]]
  stage.cut(...sides)
  const partition = await stage.advice(/^There may be a network partition/)
  const said = await partition.run('ask the other side: rotunda doctor', {}, { code: 1 })
  stage.t.regex(said, /n3 cannot reach n1 and n2/)
  stage.cut(...sides, false)
  await stage.untilAllIsWell()
})

virtually('a member that does not report can be asked directly', {}, async (stage) => {
  stage.cluster.filter(
    ({ type }, from, to) => type === 'proxyAnswer' && from?.name === 'n3' && to?.name === 'n1',
  )
  const silent = await stage.advice(/^n3 is up, but did not report/)
  stage.t.regex(await silent.run('Ask it directly: rotunda doctor'), /^All is well with 3 members/)
  stage.cluster.filter()
  await silent.ends()
})

virtually('status shows what listings and atomic keys wait for', { members: 5 }, async (stage) => {
  stage.kill('n4', 'n5')
  const listings = await stage.advice(/^Listings, queries, exports and new watches fail/)
  stage.cluster.filter(({ type }) => MOVING.test(type))
  await stage.must('remove', 'n4,n5', '--force')
  const atomic = await Advice.on(stage, /^(The a|A)tomic keys .* removed/)
  stage.t.regex(await listings.run('wait until "rotunda status"'), /partitions still moving/)
  stage.t.regex(await atomic.run('rebalancing ("rotunda status"'), /partitions still moving/)
  stage.cluster.filter()
  await listings.ends()
  await atomic.ends()
})

/** Each side of a network partition admits a node named n9: the machines n4 and n5. */
function admitTwins(stage: VirtualStage): void {
  const sides = [
    ['n1', 'n2', 'n4'],
    ['n3', 'n5'],
  ] as [string[], string[]]
  stage.cut(...sides)
  stage.start('n4', { name: 'n9' }, ['n1'])
  stage.start('n5', { name: 'n9' }, ['n3'])
  stage.wait(20_000)
  stage.cut(...sides, false)
  stage.wait(20_000)
}

virtually('leave ends the finding of two members with one name', { spare: 2 }, async (stage) => {
  admitTwins(stage)
  const twice = await stage.advice(/^Two members are named n9,/)
  await twice.run('an empty directory: rotunda leave')
  await stage.untilAllIsWell()
  stage.t.true(stage.hasAllKeys())
})

virtually('remove ends the finding of a dead member whose name another has', { spare: 2 }, async (stage) => {
  admitTwins(stage)
  stage.kill('n5')
  const twice = await stage.advice(/^n9 is a member twice/)
  await twice.run('Only then: rotunda remove')
  await stage.untilAllIsWell()
  stage.t.true(stage.hasAllKeys())
})

async function loseJoiners(stage: VirtualStage): Promise<void> {
  stage.cluster.filter(({ type }) => MOVING.test(type))
  for (const name of ['n4', 'n5']) stage.start(name)
  stage.wait(10_000)
  stage.kill('n4', 'n5')
  stage.cluster.filter()
}

virtually('remove --force ends the finding of joiners that have died', { spare: 2 }, async (stage) => {
  await loseJoiners(stage)
  const dead = await stage.advice(/^n4 and n5 became unreachable while they joined/)
  await dead.run('this loses no data: rotunda remove')
  await stage.untilAllIsWell()
  stage.t.true(stage.hasAllKeys())
})

virtually('remove --force ends a move that waits for dead joiners', { spare: 2 }, async (stage) => {
  await loseJoiners(stage)
  const stalled = await stage.advice(/^The move of partitions stands still/)
  await stalled.run('gone for good: rotunda remove')
  await stage.untilAllIsWell()
})

virtually('leave --cancel ends a move that has no room', { members: 4 }, async (stage) => {
  for (const key of KEYS)
    stage.cluster.write(stage.host('n1'), 'put', `large-${key}`, 'all', { value: Buffer.alloc(20_000) })
  for (const { disk } of stage.processes('n1', 'n2', 'n3'))
    disk.sizeBytes = disk.usedBytes + FLOOR_BYTES + 15_000
  stage.wait(2_000)
  await stage.must('leave', 'n4', '--force')
  const stalled = await stage.advice(/^The move of partitions stands still/)
  await stalled.run('take the leave back: rotunda leave')
  stage.settle()
  await stalled.ends()
})

for (const given of [{ zone: 'rack-2' }, { weight: 2 }])
  virtually(
    `the command for an ignored --${Object.keys(given)} applies it`,
    { members: 4 },
    async (stage) => {
      stage.kill('n2')
      stage.start('n2', { ...given, given })
      const ignored = await stage.advice(/^n2 was started with --/)
      await ignored.run('or move the data: rotunda ')
      await ignored.ends()
      stage.settle()
      stage.t.true(stage.hasAllKeys())
    },
  )

/** n3 and n4 have lost their disks, and have run as a cluster of their own for long. It has the key `other`. */
function foundSecondCluster(stage: VirtualStage): void {
  stage.wipe('n3', 'n4')
  stage.cut(['n1', 'n2'], ['n3', 'n4'])
  for (const name of ['n3', 'n4']) stage.start(name, {}, ['n3', 'n4'])
  stage.settle(['n3', 'n4'])
  stage.addToken(undefined, undefined, { machine: 'n3' })
  stage.cluster.write(stage.host('n3'), 'put', 'other', 'all', { wallMs: stage.nowMs })
  stage.suspend(3_600_000)
  stage.cut(['n1', 'n2'], ['n3', 'n4'], false)
}

function rejoin(stage: VirtualStage): void {
  stage.wipe('n3', 'n4')
  for (const name of ['n3', 'n4']) stage.start(name)
  stage.settle()
}

virtually('backup and restore save the writes of a second cluster', { members: 4, n: 4 }, async (stage) => {
  foundSecondCluster(stage)
  const split = await stage.advice(/^Two clusters/)
  const OUT = join(stage.directory, 'other')
  await split.run('run "rotunda backup OUT" there', { OUT }, { env: { ROTUNDA_URL: stage.urlOf('n3') } })
  rejoin(stage)
  await split.run('"rotunda restore OUT" here', { OUT })
  await split.ends()
  stage.t.true(stage.hasAllKeys([...KEYS, 'other']))
})

virtually(
  'backup saves the writes of a member that another cluster knows',
  { members: 4, n: 4 },
  async (stage) => {
    foundSecondCluster(stage)
    stage.asked = 'n3'
    const known = await stage.advice(/^another cluster has n3 as a member/)
    const OUT = join(stage.directory, 'other')
    await known.run('save them with "rotunda backup', { OUT })
    rejoin(stage)
    await stage.must('restore', OUT)
    await known.ends()
    stage.t.true(stage.hasAllKeys([...KEYS, 'other']))
  },
)
