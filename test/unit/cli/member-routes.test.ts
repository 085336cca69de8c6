/** The addresses at which a command asks a member. */
import { once } from 'node:events'
import test from 'ava'
import { MemberRoutes } from '../../../src/cli/remote/member-routes.js'
import { SPEAKS } from '../../../src/wire/versions.js'
import { json, node } from './answering-server.js'

test('a member that has missed its probe is probed again once --url is gone', async (t) => {
  const body = JSON.stringify({ self: 'id2', members: [], versions: { wire: SPEAKS.wire.max } })
  let probes = 0
  const own = await node(() => (probes++ === 0 ? { status: 503 } : { status: 200, headers: json, body }))
  const given = await node({ status: 200 })
  const [url, ownUrl] = [new URL(given.url), new URL(own.url)]
  const routes = new MemberRoutes(url)
  const member = { id: 'id2', address: ownUrl.host, tls: false } as Parameters<MemberRoutes['to']>[0]
  const hosts = async () => (await routes.to(member)).map(({ host }) => host)
  t.deepEqual([await hosts(), await hosts(), probes], [[url.host], [url.host], 1])

  await once(given.server.close(), 'close')
  t.is(await routes.ask(url, member.id, { method: 'GET', path: '/v1/cluster' }), undefined)
  t.deepEqual([await hosts(), await hosts(), probes], [[ownUrl.host, url.host], [ownUrl.host, url.host], 2])
})
