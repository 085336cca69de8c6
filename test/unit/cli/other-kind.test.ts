/** The look for an atomic key before a command writes a plain one. */
import test from 'ava'
import { rotunda } from '../../support/processes/run.js'
import { node, ofNode } from './answering-server.js'

for (const [timeout, allowed] of [
  ['1500ms', '1500'],
  ['30s', '2000'],
] as const)
  test(`with --timeout ${timeout}, the look for an atomic key may take ${allowed} ms`, async (t) => {
    const { url, asked } = await node({ status: 204, headers: ofNode })
    await rotunda(['put', 'b', 'k', 'v', '--timeout', timeout, '--url', url])
    const looks = asked.filter(({ method }) => method === 'HEAD')
    t.deepEqual(
      looks.map((look) => new URL(look.url, url).searchParams.get('timeout')),
      [allowed],
    )
  })

for (const [status, isSent] of [
  [404, false],
  [503, true],
] as const)
  test(`beside an atomic key, a put is ${isSent ? 'sent' : 'refused'} if the plain key answers ${status}`, async (t) => {
    const headers = { ...ofNode, 'Rotunda-Api': '1' }
    const { url, asked } = await node((path) => {
      const isPut = asked.at(-1)!.method === 'PUT'
      return { status: isPut ? 204 : path.startsWith('/v1/atomic/') ? 200 : status, headers }
    })
    const { code } = await rotunda(['put', 'b', 'k', 'v', '--url', url])
    t.deepEqual([code === 0, asked.some(({ method }) => method === 'PUT')], [isSent, isSent])
  })
