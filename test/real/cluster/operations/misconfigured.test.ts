/** Members of two processes that start with a dangerous setting: the log, the metrics and the doctor must all tell. */
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Finding } from '../../../../src/diagnostics/finding.js'
import { Certificates } from '../../../support/model/certificates.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

test('an open member and a certificate without the advertised address are reported until they are mended', async (t: ExecutionContext) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const right = made.make('right')
  const wrong = made.make('wrong', { extensions: 'subjectAltName=DNS:localhost' })
  const live = { certificate: made.path('live.pem'), key: made.path('live.key') }
  const install = (pair: typeof live) => {
    for (const file of ['certificate', 'key'] as const) copyFileSync(pair[file], live[file])
  }
  const tls = ({ certificate, key }: typeof live) => ['--tls-cert', certificate, '--tls-key', key]
  const { nodes, directory } = await ProcessCluster.prepare(t, {
    nodes: 2,
    flags: ['--cores', '2', '--partitions', '16'],
    ca: readFileSync(made.authority.certificate, 'utf8'),
  })
  const [n1, n2] = nodes as [TestNode, TestNode]
  const exposed = ['--listen', `0.0.0.0:${n2.setup.port}`, '--advertise', `127.0.0.1:${n2.setup.port}`]
  install(right)
  n1.launch('--require-auth', ...tls(right))
  n2.launch(...exposed, ...tls(live), '--require-auth=false')
  for (const node of nodes) await node.untilSettled(120_000)

  const at = ['--url', n1.url, '--ca', made.authority.certificate]
  const secret = ['--secret-file', join(directory, 'secret')]
  const token =
    `${(await rotunda(['token', 'create', 'root', '--scope', 'admin', ...secret, ...at])).stdout}`.trim()
  const urgent = async (pattern: RegExp) => {
    const { stdout } = await rotunda(['doctor', '--json', ...at], { env: { ROTUNDA_TOKEN: token } })
    const findings: Finding[] = JSON.parse(`${stdout}`).findings
    return findings
      .filter(({ problem }) => pattern.test(problem))
      .map(({ urgency, members }) => `${urgency} ${members}`)
  }
  // The doctor does not ask a member that is suspected after a stall.
  const reported = async (pattern: RegExp) => {
    let found: string[] = []
    await until(`the doctor reports ${pattern}`, async () => {
      found = await urgent(pattern)
      return found.length > 0
    })
    return found
  }
  const metrics = async (node: TestNode) =>
    `${(await node.request('GET', '/metrics', { headers: { authorization: `Bearer ${token}` } })).body}`
  const logs = (node: TestNode, pattern: RegExp) =>
    until(`${node.setup.name} logs ${pattern}`, () => node.lines.some((line) => pattern.test(line)))

  for (const node of nodes) {
    await logs(node, /"warn".*"condition":"member-open","member":"n2"/)
    // Its second process may have logged that before the first one knows it.
    const isCounted = async () => /^rotunda_member_open\{member="n2"\} 1$/m.test(await metrics(node))
    await until(`${node.setup.name} counts the open member`, isCounted)
  }
  t.deepEqual(await reported(/anyone can|require-auth|certificate does/i), ['now n2'])
  t.regex(await metrics(n2), /^rotunda_tls_certificate_lacks_address 0$/m)

  const lacking = /"warn".*"node":"n2",.*does not name 127\.0\.0\.1/
  install(wrong)
  await logs(n2, lacking)
  t.deepEqual(await reported(/certificate does not name 127\.0\.0\.1/), ['now n2'])

  await n2.stop()
  n2.lines.length = 0
  n2.launch(...exposed, ...tls(live), '--require-auth')
  await logs(n2, lacking)
  await until(
    'the doctor reports it after a start',
    async () => (await urgent(/certificate does/)).length === 1,
  )
  await logs(n1, /condition-ended.*"member-open"/)
  t.deepEqual(await urgent(/anyone can|require-auth/i), [])
  t.notRegex(await metrics(n1), /^rotunda_member_open.* 1$/m)

  install(right)
  await logs(n2, /"node":"n2","event":"certificate-renewed"/)
  t.deepEqual(await urgent(/certificate does/), [])
})
