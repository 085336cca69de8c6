/** The alerts and the dashboard for Prometheus ask for metrics that a node has, and each alert has its paragraph. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { connect } from '../../../src/client/node.js'
import { startNode } from '../../../src/index.js'
import { Certificates } from '../../support/model/certificates.js'
import { http } from '../../support/processes/http.js'

const root = new URL('../../../../', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, root), 'utf8')
const rules = read('examples/monitoring/alerts.yml')
const alerts = [...rules.matchAll(/- alert: (\w+)/g)].map(([, name]) => name!)

test('they name metrics that are there', async (t) => {
  const made = new Certificates((remove) => t.teardown(remove))
  const node = await startNode({
    name: 'a',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
  })
  t.teardown(() => node.stop())
  const db = await connect(node.url)
  await db.bucket('b').set('k', 1)
  await db.close()
  const { certificate, key } = made.make('b')
  const secure = await startNode({
    name: 'b',
    engine: 'memory',
    listen: '127.0.0.1:0',
    peerListen: '127.0.0.1:0',
    tlsCert: certificate,
    tlsKey: key,
    tlsClientCa: made.authority.certificate,
    tlsClientAuth: 'optional',
  })
  t.teardown(() => secure.stop())
  const ca = readFileSync(made.authority.certificate, 'utf8')
  const pages = [await http('GET', `${node.url}/metrics`), await http('GET', `${secure.url}/metrics`, { ca })]
  const text = pages.map(({ body }) => body.toString()).join('')
  const there = new Set([...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name!))
  const named = [
    ...`${rules} ${read('examples/monitoring/dashboard.json')}`.matchAll(/\b(?:rotunda|process)_\w+/g),
  ]
  t.true(named.length > 40)
  for (const [name] of named) t.true(there.has(name.replace(/_bucket$/, '')), `no metric is called ${name}`)
})

const SECTIONS = read('docs/reference/alerts.md').split(/^### /m).slice(1)

test('docs/reference/alerts.md explains each alert, and no other', (t) => {
  t.true(alerts.length > 10)
  t.deepEqual(SECTIONS.map((text) => text.split('\n')[0]).toSorted(), alerts.toSorted())
})

test('each rule links to a section with its severity, its meaning and a first action', (t) => {
  for (const rule of rules.split('- alert: ').slice(1)) {
    const [name, severity] = [rule.split('\n')[0]!, /severity: (\w+)/.exec(rule)?.[1]]
    t.is(
      /^ {10}runbook_url: (.*)$/m.exec(rule)?.[1],
      ['docs/reference/alerts.md', name.toLowerCase()].join('#'),
      name,
    )
    const section = SECTIONS.find((text) => text.startsWith(`${name}\n`)) ?? ''
    t.regex(section, new RegExp(`^${name}\n\n\`${severity}\`: .{20,}\n\n\\*\\*First action:\\*\\* .{20,}\n`))
  }
})

const hasPromtool = spawnSync('promtool', ['--version']).status === 0
const withPromtool = hasPromtool ? test : test.skip

withPromtool('Prometheus takes the rules (needs promtool)', (t) => {
  const file = fileURLToPath(new URL('examples/monitoring/alerts.yml', root))
  const { status, stdout, stderr } = spawnSync('promtool', ['check', 'rules', file], { encoding: 'utf8' })
  t.is(status, 0, stdout + stderr)
})

withPromtool('the alerts fire for what clients get, and not for a rolling restart (needs promtool)', (t) => {
  const file = fileURLToPath(new URL('test/real/server/alert-cases.yml', root))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
  t.is(status, 0, stdout + stderr)
})

test('each rule that combines series keeps the labels that tell clusters apart', (t) => {
  const mixing = /\b(?:min|max|sum|avg|count) ?\(.*|\b(?:by|on) \((?!job, cluster, namespace, release).*/g
  t.deepEqual(rules.match(mixing), null)
})
