/** `ok-to-stop` and the doctor, for a node whose files have changed since its start. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { Certificates } from '../../../support/model/certificates.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { despiteStall } from '../../../support/processes/stalls.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

test('ok-to-stop says no at once, through any member, while a file would fail the next start', async (t) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const [shared, own, other] = [made.make('shared'), made.make('own'), made.make('other')]
  const authority = made.authority.certificate
  const ca = readFileSync(authority, 'utf8')
  const cluster = await ProcessCluster.prepare(t, { flags: ['--partitions', '8'], ca })
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode]
  const [config, clientCa] = [made.path('config.json'), made.path('clients.pem')]
  const secret = join(cluster.directory, 'secret')
  const settings = (more = {}) =>
    JSON.stringify({ tlsClientCa: clientCa, tlsClientAuth: 'optional', ...more })
  writeFileSync(clientCa, ca)
  writeFileSync(config, settings())
  for (const node of [first, second]) node.launch('--tls-cert', shared.certificate, '--tls-key', shared.key)
  third.launch('--tls-cert', own.certificate, '--tls-key', own.key, '--config', config)
  await cluster.untilWhole()
  const verdict = async (node: TestNode, member = 'n3') =>
    JSON.parse(`${(await node.request('GET', `/v1/cluster/ok-to-stop?member=${member}`)).body}`)
  // n3 gives no result while it is suspected, or if a check takes a second.
  const checked = <Answer>(ask: () => Promise<Answer>, isRight: (answer: Answer) => boolean) =>
    despiteStall([third], ask, isRight, cluster.nodes)
  await until('n3 may stop', async () => (await verdict(first)).okToStop)

  const faults: [string, string | Buffer | undefined, RegExp][] = [
    [own.key, readFileSync(other.key), /does not belong to the certificate/],
    [own.key, undefined, /the key file .* does not exist/],
    [own.certificate, 'half', /holds no certificate/],
    [clientCa, undefined, /clients' CAs .* does not exist/],
    [secret, undefined, /the secret file .* does not exist/],
    [secret, 'x'.repeat(32), /none of the keys/],
    [config, undefined, /the configuration file .* does not exist/],
    [config, '{"zone": }', /is not JSON/],
    [config, settings({ zoen: 'a' }), /unknown key "zoen"/],
    [config, settings({ engine: 'log' }), /give the engine log/],
    [config, settings({ tlsClientCa: own.key }), /holds a key and no certificate/],
    [config, settings({ auditLog: made.path('no/audit') }), /the audit log .* cannot be written/],
  ]
  for (const [at, [path, broken, reason]] of faults.entries()) {
    const [good, asked] = [readFileSync(path), at % 2 === 0 ? first : third]
    if (broken === undefined) rmSync(path)
    else writeFileSync(path, broken)
    const fault = new RegExp(`^n3 could not start again: .*${reason.source}`)
    const ask = (): Promise<{ okToStop: boolean; reasons: string[] }> => verdict(asked)
    const { okToStop, reasons } = await checked(ask, (it) => fault.test(`${it.reasons.at(-1)}`))
    t.false(okToStop, `${reason}`)
    t.regex(`${reasons.at(-1)}`, fault)
    writeFileSync(path, good, { mode: 0o600 })
    const mended = await checked(ask, (it) => !/could not start/.test(it.reasons.join()))
    t.notRegex(mended.reasons.join(), /could not start/)
  }

  // Both are changes that a restart is meant to apply.
  writeFileSync(secret, `${'x'.repeat(32)}\n${readFileSync(secret)}`)
  writeFileSync(config, settings({ auditLog: made.path('audit') }))
  await until('n3 may stop with valid changes', async () => (await verdict(first)).okToStop)
  t.false(existsSync(made.path('audit')))

  rmSync(own.key)
  const run = async (...words: string[]) => {
    const { code, stdout } = await rotunda([...words, '--url', second.url, '--ca', authority])
    return `${code} ${stdout}`
  }
  for (const [words, expected] of [
    [['doctor'], /^1 .*n3 could not start again/s],
    [['ok-to-stop', 'n3', '--wait'], /^1 .*Not ok to stop: n3 could not start again/s],
  ] as const) {
    const ask = () => run(...words)
    t.regex(await checked(ask, (said) => expected.test(said)), expected)
  }
  t.regex(await run('ok-to-stop', 'n1', '--wait'), /^0 /)
})
