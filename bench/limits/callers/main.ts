/** A light caller beside each of five faulty ones: its reads, and whether the operator is told who does it. */
import type { ActivityJson } from '../../../src/common/status/activity-json.js'
import { CpuQuota, defaultParentGroup } from '../../cluster/scale-out/cpu-quota.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable } from '../../support/harness/report.js'
import { fail, options, withCleanup } from '../../support/harness/run.js'
import { FAULTS } from './loads.js'
import { rotunda, startStage } from './stage.js'

const NAMES = Object.keys(FAULTS)
const given = options({
  faults: option.someOf(NAMES, NAMES, 'the faulty clients'),
  nodes: option.whole(3, 'members of the cluster'),
  seconds: option.seconds(12),
  loops: option.listOf(
    option.whole(1, 'also plays each fault with so many calls at a time, as a cap would'),
    [],
  ),
  cpu: option.real(undefined, 'the share of a core that each node gets (Linux, as root)', 0.05),
  build: option.text(undefined, 'the folder of another build of Rotunda, to run instead of this one'),
})
const THINK_MS = 5
const SHORT_SECONDS = 2

const quotas = Array.from({ length: given.cpu ? given.nodes : 0 }, () => new CpuQuota(defaultParentGroup()))
const { cluster, behave, playerOf } = await startStage({ nodes: given.nodes, build: given.build })
await behave(SHORT_SECONDS, 0)
for (const [node, quota] of quotas.entries()) {
  quota.add(cluster.pidsOf(node))
  quota.limit(given.cpu)
}

/** The earlier faults are still within the minute of `top`, so this one need not be its first. */
async function namedBy(name: string): Promise<string> {
  const { key, subject } = FAULTS[name]!
  const [doctor, top] = await Promise.all([rotunda(cluster, 'doctor'), rotunda(cluster, 'top', '--json')])
  const { callers, keys } = JSON.parse(top || '{}') as Partial<ActivityJson>
  const hasCaller = callers?.some((one) => one.token === name && one.subject === subject)
  const isListed = hasCaller && (key === undefined || keys!.some((one) => one.key === key))
  return (
    [isListed && 'top', doctor.includes(`token ${name}`) && 'doctor'].filter(Boolean).join(', ') || 'nothing'
  )
}

printTable('A light caller beside a faulty one', [
  'fault',
  'calls at a time',
  'failed calls',
  'median read alone, ms',
  '× alone',
  'p99, ms',
  "the fault's steps a second",
  'named by',
])
for (const name of given.faults)
  await withCleanup(async () => {
    const play = await playerOf(name)
    const alone = await behave(SHORT_SECONDS, THINK_MS)
    for (const loops of [undefined, ...given.loops]) {
      const isOwn = loops === undefined
      const [{ rate }, [{ p50, p99, failed }, named]] = await play(
        async () =>
          [
            await behave(isOwn ? given.seconds : SHORT_SECONDS, THINK_MS),
            isOwn ? await namedBy(name) : '',
          ] as const,
        loops,
      )
      const figures = [alone.p50, p50 / alone.p50, p99, rate].map((one) => figure([one]))
      printRow([name, `${loops ?? FAULTS[name]!.loops}`, `${failed}`, ...figures, named])
      if (failed > 0) fail(`${failed} calls failed beside ${name}.`)
    }
  })
