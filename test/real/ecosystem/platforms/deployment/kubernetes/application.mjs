/**
 * Runs in a pod, and writes in four ways without retries of its own. Its port 8000 takes orders: /start begins the
 * writes, /stop ends them, and /report reads all acknowledged ones back and tells the failures since the last report.
 */
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'

const { open } = createRequire('/usr/local/lib/')('rotunda/client')
const SERVICE = 'https://rotunda-clients:7400'
const PAUSE_MS = 250

const [written, failures] = [[], []]
let [calls, count, isWriting, stopped] = [0, 0, false, undefined]

function start(token) {
  const [direct, balanced] = [open(SERVICE, { token }), open(SERVICE, { token, direct: false })]
  const ways = {
    direct: (key) => direct.bucket('calls').set(key, key),
    balanced: (key) => balanced.bucket('calls').set(key, key),
    async fetch(key) {
      const answer = await fetch(`${SERVICE}/v1/kv/calls/${key}`, {
        method: 'PUT',
        headers: { Authorization: `Bearer ${token}` },
        body: JSON.stringify(key),
        signal: AbortSignal.timeout(5_000),
      })
      if (!answer.ok) throw new Error(await answer.text())
    },
    async increment() {
      const { value } = await direct.atomic('counts').increment('calls')
      if (value <= count) throw new Error(`the count went from ${count} to ${value}`)
      count = value
    },
  }
  isWriting = true
  const loops = Object.entries(ways).map(([way, write]) => keepWriting(way, write))
  stopped = Promise.all(loops).then(() => Promise.all([direct.close(), balanced.close()]))
}

async function keepWriting(way, write) {
  while (isWriting) {
    const key = `${way}-${calls++}`
    try {
      await write(key)
      if (way !== 'increment') written.push(key)
    } catch (error) {
      failures.push(`${new Date().toISOString()} ${key}: ${error.message} ${error.cause ?? ''}`)
    }
    await sleep(PAUSE_MS)
  }
}

function stop() {
  isWriting = false
  return stopped
}

async function report(token) {
  const client = open(SERVICE, { token, direct: false })
  const [lost, counted] = [new Set(written), count]
  try {
    for await (const [key, value] of client.bucket('calls').entries()) if (value === key) lost.delete(key)
    if (!((await client.atomic('counts').get('calls')).value >= counted)) lost.add('the count')
    return { calls, lost: [...lost], failures: failures.splice(0) }
  } finally {
    await client.close()
  }
}

const ORDERS = { '/start': start, '/stop': stop, '/report': report }

createServer(async ({ url, headers }, answer) => {
  try {
    answer.end(JSON.stringify((await ORDERS[url](headers.token)) ?? null))
  } catch (error) {
    answer.writeHead(500).end(error.stack)
  }
}).listen(8000)
