/** The doctor's commands for lost data, tokens, slow work and failing requests. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { limits } from '../../../src/common/limits.js'
import { TOKEN_PREFIX } from '../../../src/server/access.js'
import { Advice } from './advice.js'
import { DAY_MS, KEYS, type VirtualStage, virtually } from './virtual-stage.js'

const REFILL = /^(treeRoots|partitionRead|rangeRows)/

for (const [state, leftMs] of [
  ['is about to expire', DAY_MS / 2],
  ['has expired', 0],
] as const)
  virtually(
    `create and revoke end the finding of a token that ${state}`,
    { isUsual: leftMs === 0 },
    async (stage) => {
      const token = `${TOKEN_PREFIX}${randomBytes(32).toString('base64url')}`
      stage.addToken(token, 'shop', { endsMs: stage.nowMs + 30 * DAY_MS })
      stage.suspend(30 * DAY_MS - leftMs)
      if (leftMs === 0) stage.age()
      stage.wait(10_000)
      const use = async (token: string) => (await stage.request('GET', '/v1/kv/b/k0', { token })).status
      stage.t.is(await use(token), leftMs === 0 ? 401 : 200)
      const expiring = await Advice.on(stage, /^The API token shop is in use/)
      const [made] = (
        await expiring.run('a new one from "rotunda token create', { NAME: 'shop-2', SCOPES: 'read' })
      ).split('\n')
      await expiring.run('revoke this one: rotunda token revoke')
      stage.wait(2_000)
      stage.t.deepEqual([await use(made!), await use(token)], [200, 401])
      await expiring.ends({ atOnce: true })
      for (const machine of ['n1', 'n2', 'n3'])
        stage.t.is(stage.host(machine).node!.measurements().get('tokens_expiring'), 0)
    },
  )

const LOSSES: Readonly<Record<string, (stage: VirtualStage) => Promise<unknown>>> = {
  'a removal': (stage) => {
    stage.kill('n2', 'n3')
    return stage.must('remove', 'n2,n3', '--force', '--lose-data')
  },
  'empty disks': async (stage) => {
    stage.wipe('n2', 'n3')
    for (const machine of ['n2', 'n3']) stage.start(machine, {}, ['n1'])
  },
}

for (const [cause, lose] of Object.entries(LOSSES))
  for (const flags of [['--series', '--keep', '1d'], []])
    virtually(
      `restore from ${flags.length > 0 ? 'a series' : 'one backup'} and acknowledge-loss end a loss by ${cause}`,
      { members: 4, n: 2, isUsual: cause === 'a removal' && flags.length > 0 },
      async (stage) => {
        const DIR = join(stage.directory, 'backups')
        await stage.must('backup', DIR, ...flags)
        stage.wait(5_000)
        await lose(stage)
        const lost = await stage.advice(/^Data is lost/)
        stage.t.false(stage.hasAllKeys())
        // The hourly job has gone on.
        if (flags.length > 0) await stage.rotunda(['backup', DIR, ...flags])
        await lost.run('before the loss: rotunda restore', { DIR })
        stage.t.true(stage.hasAllKeys())
        await lost.run('#losing-every-copy). Then: rotunda acknowledge-loss')
        await lost.ends()
      },
    )

virtually('acknowledge-loss ends the finding of most copies lost', {}, async (stage) => {
  await LOSSES['empty disks']!(stage)
  const lost = await stage.advice(/^Acknowledged writes may be lost/)
  await lost.run('#losing-most-copies). Then: rotunda acknowledge-loss')
  await stage.untilAllIsWell()
})

virtually('acknowledge-loss ends the finding of a power cut', { durability: 'os' }, async (stage) => {
  for (const key of KEYS) stage.cluster.write(stage.host('n1'), 'put', `late-${key}`)
  const machines = ['n1', 'n2', 'n3']
  for (const host of stage.processes(...machines)) host.crash(true)
  for (const machine of machines) stage.start(machine)
  stage.settle()
  const lost = await stage.advice(/^Acknowledged writes may be missing/)
  await lost.run('prevents this. Then: rotunda acknowledge-loss')
  await lost.ends()
})

virtually('a run of the job ends the finding of an overdue backup', {}, async (stage) => {
  const job = ['backup', join(stage.directory, 'backups'), '--series', '--overdue-after', '3h']
  await stage.must(...job)
  stage.suspend(DAY_MS)
  const overdue = await stage.advice(/^A backup is overdue/)
  await stage.must(...overdue.words('the job that runs rotunda backup'), ...job.slice(1))
  await stage.untilAllIsWell()
})

virtually('status and pace show and hurry a refill', {}, async (stage) => {
  stage.wipe('n3')
  stage.cluster.filter(({ type }) => REFILL.test(type))
  stage.start('n3')
  const refill = await stage.advice(/^n3 lost rows, and is being refilled/)
  stage.t.regex(await refill.run('no other member while "rotunda status"'), /^n3 .*rebuilding/m)
  stage.t.regex(await refill.run('"rotunda pace" shows what limits'), /n3/)
  await refill.run('the refill, and "rotunda pace')
  stage.t.regex(await stage.must('pace'), /urgent/)
  stage.cluster.filter()
  await stage.untilAllIsWell()
})

virtually('pace hurries the refill that a job waits for', { spare: 1, n: 2 }, async (stage) => {
  stage.wipe('n3')
  stage.cluster.filter(
    ({ type }, from, to) => REFILL.test(type) && [from, to].some((host) => host?.name === 'n3'),
  )
  stage.start('n3')
  stage.wait(10_000)
  stage.start('n4')
  const stalled = await stage.advice(/stands still: .*refill/)
  await stalled.run('Wait for that refill; "rotunda pace')
  stage.t.regex(await stage.must('pace'), /urgent/)
  stage.cluster.filter()
  await stalled.ends()
})

virtually('pace and usage hurry and name an index that is being built', {}, async (stage) => {
  const slow = stage.processes('n3')
  for (const { disk } of slow) disk.lateReadMs = 1_000
  await stage.must('index', 'create', 'b', 'status')
  const building = await Advice.on(stage, /not built the index on status/)
  await building.run('Wait: "rotunda pace')
  stage.t.regex(await stage.must('pace'), /urgent/)
  for (const { disk } of slow) disk.lateReadMs = 0
  stage.t.regex(await building.run('and "rotunda usage"'), /^b .*status/ms)
  await building.ends()
})

virtually('top and explain show a slow disk and its writer', {}, async (stage) => {
  const disks = stage.processes('n2', 'n3').map(({ disk }) => disk)
  for (const disk of disks) disk.slowSyncMs = 400
  for (const key of KEYS.slice(0, 4))
    stage.t.is((await stage.request('PUT', `/v1/kv/b/${key}?timeout=100`, { body: 'x' })).status, 504)
  const late = await Advice.on(stage, /writes at n1 failed .*TIMEOUT/)
  stage.t.regex(await late.run('a heavy caller with "rotunda top"'), /token root/)
  stage.t.regex(await late.run('large packets; "rotunda explain', { BUCKET: 'b', KEY: 'k0' }), /^n2.* ms/m)
  await stage.request('PUT', '/v1/kv/b/k0', { body: 'x' })
  const slow = await Advice.on(stage, /^n2.*'s disk is slow/)
  stage.t.regex(await slow.run('with "rotunda top" for a heavy writer'), /REQUESTS|No requests/)
  for (const disk of disks) disk.slowSyncMs = 0
  await stage.untilAllIsWell()
})

virtually('explain shows the replicas that fail a quorum', {}, async (stage) => {
  stage.kill('n3')
  stage.wait(5_000)
  for (const key of KEYS.slice(0, 4))
    stage.t.is((await stage.request('GET', `/v1/kv/b/${key}?r=all`)).status, 503)
  const failing = await Advice.on(stage, /reads at n1 failed .*QUORUM_UNMET/)
  stage.t.regex(
    await failing.run('condition-began; "rotunda explain', { BUCKET: 'b', KEY: 'k0' }),
    /^n3.*no answer/m,
  )
  stage.start('n3')
  await stage.untilAllIsWell()
})

/** A dozen reads at a member whose process waits for a core. */
function crowd(stage: VirtualStage, keyOf: (at: number) => string): () => Promise<unknown> {
  stage.host('n1').clock.lateMs = 100
  return () =>
    Promise.all(Array.from({ length: 12 }, (_, at) => stage.request('GET', `/v1/kv/b/${keyOf(at)}?r=all`)))
}

virtually('top shows the load of a member that lacks CPU', {}, async (stage) => {
  const busy = await stage.adviceUnder(
    crowd(stage, (at) => `k${at}`),
    /^n1 is busy: many requests are slow/,
  )
  stage.t.regex(await busy.run('See "rotunda top", and look'), /token root/)
  stage.host('n1').clock.lateMs = 0
  await busy.ends()
})

virtually('top shows the caller that keeps a member busy', {}, async (stage) => {
  stage.cluster.write(stage.host('n1'), 'put', 'large', 'all', { value: Buffer.alloc(500_000) })
  const busy = await stage.adviceUnder(
    crowd(stage, () => 'large'),
    /^n1 is busy: \d+ % of the clients' load/,
  )
  stage.t.regex(await busy.run('See "rotunda top". If this load'), /token root.*large/s)
  stage.host('n1').clock.lateMs = 0
  await busy.ends()
})

virtually('the doctor names a large group to a token that may read it', {}, async (stage) => {
  const { groupKeys } = limits
  stage.t.teardown(() => void Object.assign(limits, { groupKeys }))
  Object.assign(limits, { groupKeys: 16 })
  const bucket = Buffer.from('g@grouped')
  for (const key of KEYS) stage.cluster.write(stage.host('n1'), 'put', `ann/${key}`, 'all', { bucket })
  const large = await stage.advice(/^A group .* has about/)
  stage.t.regex(
    await large.run('("rotunda doctor" names it', {}, { code: 1 }),
    /The group "ann\/" of the bucket "g@grouped"/,
  )
  for (const key of KEYS) stage.cluster.write(stage.host('n1'), 'delete', `ann/${key}`, 'all', { bucket })
  await large.ends()
})
