/** Plays the table of incidents on three real nodes, while a client writes and lists through the first. */
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { readableLine } from '../../../../src/io/readable-line.js'
import { IS_FULL } from '../../../support/full-run.js'
import { needing } from '../../../support/needing.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'
import { firingAlerts, HAS_PROMTOOL, scrape } from '../../incidents/alerts.js'
import { type Cell, INCIDENTS, type Incident } from '../../incidents/table.js'

/** Members notice an incident only after a moment, so this asks until the tool says all that it must. */
async function check(t: ExecutionContext, { says, never }: Cell, read: () => Promise<string>): Promise<void> {
  let text = ''
  const saysAll = async () => {
    text = await read()
    return says.every((pattern) => pattern.test(text))
  }
  await until('it is said', saysAll).catch((error) => t.log(error))
  for (const pattern of says) t.regex(text, pattern)
  if (never !== undefined) t.notRegex(text, never)
}

async function play(t: ExecutionContext, incident: Incident): Promise<void> {
  const { nodes, directory } = await ProcessCluster.start(t, { flags: ['--partitions', '16'] })
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode]
  let keys = 0
  const call = async () => {
    const [put] = await Promise.all([
      n1.request('PUT', `/v1/kv/b/${keys++}?ttl=3600`, { body: 'x' }),
      n1.request('GET', '/v1/kv/b?limit=1'),
      sleep(200),
    ])
    return put.status
  }
  const logs = async () => {
    await call()
    return nodes
      .flatMap(({ lines }) => lines.filter((line) => line.startsWith('{')).map(readableLine))
      .join('')
  }
  const command = (name: string) => async () => `${(await rotunda([name, '--url', n1.url])).stdout}`
  const targets = incident.n3 === 'retired' ? [n1, n2] : nodes
  const metrics = () => scrape(targets, (node) => node.isRunning && (node !== n3 || incident.n3 !== 'frozen'))
  for (const node of nodes) await node.untilSettled()
  await until('a write is taken', async () => (await call()) === 204)
  await until('the conditions of a slow start are over', async () => {
    const text = await logs()
    return text.split('condition-began').length === text.split('condition-ended').length
  })
  for (const { lines } of nodes) lines.length = 0

  const scrapes = [await scrape(targets, () => true)]
  const end = await incident.begin({ t, n1, n2, n3 })
  await check(t, incident.logs, logs)
  await check(t, incident.doctor, command('doctor'))
  await check(t, incident.status, command('status'))
  scrapes.push(await metrics())
  for (let calls = 0; calls < 10; calls++) await call()
  scrapes.push(await metrics())
  // Calls do fail while a loaded host stalls n1 or n2, and the alerts are right to say so.
  const wasStalled = n1.lines.some((line) => /"stood-still"|"peer-suspected".*"name":"n2"/.test(line))
  const counts = (alert: string) =>
    !wasStalled || !alert.endsWith('RequestsFail') || incident.alerts.includes(alert)
  t.deepEqual(firingAlerts(scrapes, directory).filter(counts), incident.alerts)
  await check(t, incident.logs, logs)

  if (incident.afterwards === undefined) return
  if (typeof end === 'function') await end()
  for (const node of nodes) if (!node.isRunning) node.launch()
  await check(t, incident.afterwards, logs)
}

for (const [name, incident] of Object.entries(INCIDENTS)) {
  if (!IS_FULL && !incident.isUsual) continue
  const [what, isThere] = (HAS_PROMTOOL && incident.needs) || ['promtool', HAS_PROMTOOL]
  needing(what, isThere, test.serial)(`the tools tell the truth about ${name}`, (t) => play(t, incident))
}
