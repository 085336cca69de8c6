import test from 'ava'
import type { TokenChanged } from '../../../../src/node/1-base/api/administration.js'
import { GRACE_MS } from '../../../../src/node/3-cluster/tokens/host-tokens.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { hashOf } from '../../../../src/server/access.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

for (const kind of ['leave', 'remove'] as const)
  test(`a host's tokens end a minute after its ${kind}, but not one that was made meanwhile`, (t) => {
    const cluster = ScriptedCluster.formed(4)
    const [first, last] = [cluster.hosts[0]!, cluster.hosts[3]!]
    const nodes = cluster.hosts.slice(0, 3).map(({ node }) => node as RotundaNode)
    const add = (name: string) => {
      const grants = [{ scope: 'admin', prefix: '' }] as const
      const record = { name, hash: hashOf(name), madeMs: 1, endsMs: 0, revoked: false, grants }
      const outcome = cluster.ask<TokenChanged>(first, (node, deadlineMs, done) =>
        node.changeToken({ kind: 'add', record, deadlineMs }, done),
      )
      t.is(outcome.status, 'ok')
    }
    const live = () => nodes.map(({ tokenBook }) => `${tokenBook.live.map(({ name }) => name).sort()}`)
    for (const name of ['admin-n1', 'admin-n4', 'shop']) add(name)
    if (kind === 'remove') cluster.kill([last])
    cluster.wait(15_000)
    cluster.ask(first, (node, deadlineMs, done) => node.change({ kind, member: 'n4', deadlineMs }, done))
    cluster.until('n4 is gone', () =>
      nodes.every((node) => node.cluster().members.some(({ status }) => status === 'removed')),
    )
    cluster.wait(GRACE_MS / 2)
    add('status-n4')
    t.is(live()[0], 'admin-n1,admin-n4,shop,status-n4')
    cluster.wait(GRACE_MS)
    t.deepEqual(live(), Array(3).fill('admin-n1,shop,status-n4'))
  })
