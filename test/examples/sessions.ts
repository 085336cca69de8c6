/** The application in examples/sessions goes on counting while its nodes die one after another. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from '../cluster/free-ports.js'
import { until } from '../cluster/until.js'
import { started } from './started.js'

const NODE = /^ *(n\d) +http:\S+ +pid (\d+)$/

test('sessions outlive any node', { timeout: 90_000 }, async (t) => {
  const [port, first] = (await freePorts(2)) as [number, number]
  const urls = [0, 1, 2].map((place) => `http://localhost:${first + place}`)
  const env = { PORT: String(port), ROTUNDA_PORT: String(first), NODES: urls.join() }
  const lines = await started(t, 'sessions', env, /^Ready to serve/)

  let cookie = ''
  let visits = 0
  const visit = async (): Promise<void> => {
    const response = await fetch(`http://localhost:${port}`, { headers: { cookie } })
    cookie ||= response.headers.get('set-cookie')!.split(';')[0]!
    visits++
    assert.equal(await response.text(), `Visit ${visits}\n`)
  }
  await visit()
  const nodes = lines.flatMap((line) => NODE.exec(line) ?? [])
  assert.equal(nodes.length, 9, lines.join('\n'))
  for (const place of [0, 1]) {
    const [, name, pid] = nodes.slice(3 * place)
    process.kill(Number(pid), 'SIGKILL')
    for (let count = 0; count < 20; count++) {
      await visit()
      await pause(20)
    }
    await until(`${name} is back`, () => lines.some((line) => line.startsWith(`${name} is back`)))
  }
  await visit()
  const other = await fetch(`http://localhost:${port}`)
  assert.equal(await other.text(), 'Visit 1\n')
  await fetch(`http://localhost:${port}/logout`, { method: 'POST', headers: { cookie } })
  visits = 0
  await visit()
})
