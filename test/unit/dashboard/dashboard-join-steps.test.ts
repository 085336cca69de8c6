/** The commands that the dashboard gives for a new node. */
import test from 'ava'
import type { ClusterJson } from '../../../src/common/status/cluster-json.js'
import { joinSteps } from '../../../src/dashboard/join-steps.js'

test('a cluster with its own CA is joined by an invitation', (t) => {
  const cluster = { condition: { hasClusterCa: true } } as ClusterJson
  t.deepEqual(
    joinSteps({ name: 'n4', weight: undefined, zone: "Bo's rack" }, cluster).map(([, command]) => command),
    [
      'rotunda invite',
      `rotunda join INVITATION --address ADDRESS --name n4 --zone 'Bo'\\''s rack'`,
      'systemctl enable --now rotunda',
    ],
  )
})
