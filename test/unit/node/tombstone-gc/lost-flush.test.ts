import test from 'ava'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

test('a round that loses a member during the flush blames that member, and not its own node', (t) => {
  const cluster = ScriptedCluster.formed(3, { gcEveryMs: 1_000, gcAfterMs: 0, exchangeEveryMs: 0 })
  let leader = cluster.hosts[0]!
  let lost = undefined as typeof leader | undefined
  cluster.write(leader, 'put', 'k', 'all')
  cluster.write(leader, 'delete', 'k')
  cluster.filter(({ type }, from, to) => {
    if (type === 'gcAsk' && lost === undefined) [leader, lost] = [from, to]
    return (type === 'gcFlushed' || type === 'gcAnswer') && from === lost
  })
  cluster.until('a round begins', () => lost !== undefined)
  cluster.wait(100)
  cluster.kill([lost!])
  const stoppedBy = () =>
    leader.node!.cluster().reapingStoppedBy.map(({ name, reason }) => `${name} ${reason}`)
  cluster.until('it is stopped', () => stoppedBy().length > 0)
  t.deepEqual(stoppedBy(), [`${lost!.name} away`])
})
