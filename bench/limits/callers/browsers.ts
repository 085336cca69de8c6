/** A server that writes and holds a lock, beside twice as many browsers as its node has room for (Linux). */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, open } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { printTable } from '../../support/harness/report.js'
import { atEnd, fail, options } from '../../support/harness/run.js'
import { createToken, OPEN, rotunda } from './stage.js'

/** With 1,024 files. */
const PLACES = 576
const given = options({
  browsers: option.whole(2 * PLACES, 'browsers, each with a narrow token and a mirror'),
  seconds: option.seconds(30),
  build: option.text(undefined, 'the folder of another build of Rotunda, to run instead of this one'),
})
/** Longer than a connection needs to count as idle. */
const PAUSE_MS = 1_500

const cluster = await Cluster.start({
  nodes: 1,
  build: given.build,
  moreArguments: [OPEN],
  prefixes: [['prlimit', '--nofile=1024:1024']],
})
const { urls } = cluster
const token = await createToken(cluster, 'shop')
const server = await connect(urls, { token })
atEnd(() => server.close())
const lock = await server.atomic('locks').lock('billing', { ttlMs: 15_000 })
const tokens: string[] = []
for (let user = 0; user < given.browsers; user++) {
  const allow = [{ bucket: 'carts', key: `user${user}` }]
  tokens.push((await server.narrowToken({ subject: `user${user}`, allow })).token)
}
for (const [user, token] of tokens.entries()) {
  const browser = open(urls, { token, direct: false })
  atEnd(() => browser.close())
  await browser.documents('carts').mirror({ key: `user${user}`, wait: false })
  await sleep(4)
}

/** Another process of the server, which starts while the node is full. */
async function newcomer(transport: 'http' | 'websocket'): Promise<void> {
  const db = await connect(urls, { token, transport })
  await db
    .bucket('orders')
    .set(transport, 1)
    .finally(() => db.close())
}

const calls: PromiseSettledResult<unknown>[] = []
for (
  const endMs = performance.now() + given.seconds * 1_000;
  performance.now() < endMs;
  await sleep(PAUSE_MS)
) {
  const write = server.bucket('orders').set('order', 1)
  calls.push(...(await Promise.allSettled([write, newcomer('websocket'), newcomer('http')])))
}
const failed = calls.filter(({ status }) => status === 'rejected').length
printTable(
  `A server beside ${given.browsers} browsers on ${PLACES} places`,
  ['calls', 'failed', 'its lock'],
  [[`${calls.length}`, `${failed}`, lock.signal.aborted ? 'lost' : 'held']],
)
console.log(`\n${await rotunda(cluster, 'doctor')}`)
if (failed > 0 || lock.signal.aborted) fail('The browsers have harmed their server.')
