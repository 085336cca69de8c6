/** A node with `tls: auto`, as its clients see it. It is embedded, so that the test sets its clock and its limits. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import { limits } from '../../../../src/common/limits.js'
import type { NodeSettings } from '../../../../src/embedded/settings.js'
import { startNode } from '../../../../src/embedded/start-node.js'
import { keyPem, newAuthority, newKey } from '../../../../src/io/x509.js'
import { http } from '../../../support/processes/http.js'
import { scratchFolder } from '../../../support/scratch.js'

const YEAR_MS = 365 * 86_400_000
const folder = scratchFolder()
const key = newKey()
const ca = String(newAuthority(key, { fromMs: 0, untilMs: Date.now() + YEAR_MS }))
for (const [name, text] of Object.entries({ 'ca.pem': ca, 'ca.key': keyPem(key), secret: 's'.repeat(32) }))
  writeFileSync(join(folder, name), text, { mode: 0o600 })

async function start(t: ExecutionContext, more: Partial<NodeSettings> = {}) {
  const node = await startNode({
    ...{ name: 'n1', data: join(folder, 'data'), secretFile: join(folder, 'secret'), tls: 'auto' },
    ...{ listen: '127.0.0.1:0', peerListen: '127.0.0.1:0', partitions: 8, durability: 'os', ...more },
  })
  t.teardown(() => node.stop())
  return node
}

test.serial(
  'a node that was off until its certificate had expired serves at once, also at a new address',
  async (t) => {
    const { now } = Date
    Date.now = () => now() - 2 * YEAR_MS
    const before = await start(t).finally(() => Object.assign(Date, { now }))
    await t.throwsAsync(http('GET', `${before.url}/health/live`, { ca }), { code: 'CERT_HAS_EXPIRED' })
    await before.stop()
    // Only Linux has more than one loopback address.
    const after = await start(t, { listen: process.platform === 'linux' ? '127.0.0.2:0' : '127.0.0.1:0' })
    t.is((await http('GET', `${after.url}/health/ready`, { ca })).status, 200)
  },
)

test.serial('renewals fail no request, on old connections or new ones', async (t) => {
  Object.assign(limits, { certificateReloadMs: 20, issuedRenewalMs: 0 })
  let renewals = 0
  const count = (...said: unknown[]) => {
    if (JSON.stringify(said).includes('certificate-renewed')) renewals++
  }
  const node = await start(t, { log: { debug() {}, info: count, warn() {}, error() {} } })
  const db = await connect(node.url, { tls: { ca } })
  t.teardown(() => db.close())
  renewals = 0
  const work = async (name: string) => {
    for (let at = 0; renewals < 10; at++) {
      await db.bucket('load').set(`${name}-${at}`, at)
      t.is((await http('GET', `${node.url}/v1/kv/load/${name}-${at}`, { ca })).status, 200)
    }
  }
  await Promise.all(['a', 'b', 'c', 'd'].map(work))
})
