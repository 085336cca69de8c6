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
