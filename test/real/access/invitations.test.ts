/** What a member tells an invited host about its name. */
import test from 'ava'
import { hashOf } from '../../../src/server/access.js'
import { Invitations } from '../../../src/server/invitations.js'
import { SECRET, TestServer } from '../../support/model/test-server.js'

test('a member that is down has a directory to keep, and a reserved place has none', async (t) => {
  const code = 'c'.repeat(64)
  const ports = { stored: [], save: async () => {}, authority: () => ({ ca: '', caKey: '' }), settings: {} }
  const stored = [new Invitations(ports, [SECRET], Date.now).add(hashOf(code), 3, 3_600_000)]
  const server = await TestServer.during(t, { invitations: { ...ports, stored } })
  const view = server.database.cluster()
  const down = { ...view.members[0]!, liveness: 'down' } as const
  const members = [...view.members, { ...down, name: 'dead' }, { ...down, name: 'reserved', address: '' }]
  server.database.cluster = () => ({ ...view, members })
  const told = []
  for (const name of ['dead', 'reserved', 'new']) {
    const body = JSON.stringify({ code, key: hashOf(name), name })
    told.push((await server.send('POST', '/v1/invitations/redeem', { body })).json.isMember)
  }
  t.deepEqual(told, [true, false, false])
})
