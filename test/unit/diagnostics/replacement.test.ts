/** What the doctor and the dashboard say while a new node takes the place of a dead one. */
import test from 'ava'
import { findingsOf } from '../../../src/diagnostics/checks.js'
import { surveyMembers } from '../../../src/diagnostics/survey.js'
import type { Changed } from '../../../src/node/1-base/api/administration.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import { clusterJson } from '../../../src/server/http/routes/cluster.js'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

/** The urgent problems, as n1 and n2 would tell them. */
async function alarmsOf({ hosts }: ScriptedCluster): Promise<string[]> {
  const views = hosts.flatMap(({ node }) =>
    node ? { cluster: clusterJson((node as RotundaNode).cluster(), null), askedMs: 0, answeredMs: 0 } : [],
  )
  const surveys = await Promise.all(
    views
      .slice(0, 2)
      .map((own) => surveyMembers(own, async (id) => views.find(({ cluster }) => cluster.self === id))),
  )
  return surveys
    .flatMap((survey) => (typeof survey === 'string' ? [] : findingsOf(survey)))
    .flatMap(({ urgency, problem }) => (urgency === 'now' ? problem : []))
}

test('a replacement that starts a minute after its reservation raises no alarm, until it dies', async (t) => {
  const cluster = ScriptedCluster.formed(4, {}, 3)
  const [first, , dead, next] = cluster.hosts
  cluster.kill([dead!])
  cluster.wait(5_000)
  const request = { kind: 'replace', member: 'n3', by: 'n4' } as const
  cluster.ask<Changed>(first!, (node, deadlineMs, done) => node.change({ ...request, deadlineMs }, done))
  cluster.wait(60_000)
  const alarms = new Set(await alarmsOf(cluster))
  cluster.start([next!], [first!])
  for (let look = 0; look < 300; look++) {
    cluster.wait(look < 200 ? 5 : 200)
    for (const alarm of await alarmsOf(cluster)) alarms.add(alarm)
  }
  t.deepEqual([...alarms], [])
  cluster.kill([next!])
  cluster.wait(6_000)
  t.regex((await alarmsOf(cluster)).join(), /n4 has been unreachable/)
})
