/** The pictures of the README, made anew from a real cluster: the dashboard's views Cluster and Data, and a terminal. */

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { connect } from '../../src/client/node.js'
import { Browser, browserName, type Page } from '../../test/support/model/browser.js'
import { Cluster, ROTUNDA } from '../support/harness/cluster.js'
import { manualFolder } from '../support/harness/manual.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, isSmoke, Missing, options } from '../support/harness/run.js'
import { type Typed, terminalPicture } from './terminal.js'

const SIZES = { page: { width: 1100, height: 750 }, data: { width: 1280, height: 852 } }
const CALM = {
  page: /All is well.*stock.*60 keys/s,
  data: /about 60 keys.*Columns.*All hold the same.*No conflicts\./s,
}
const SESSIONS = 3_000
/** Until the others have noticed that a node is gone, and the doctor with them. */
const NOTICED_MS = 5_000

const run = promisify(execFile)

/** Runs a command, and shows it as a user would type it with the default port. */
async function typed(url: string, ...words: string[]): Promise<Typed> {
  const environment = { ...process.env, ROTUNDA_URL: url, NO_COLOR: '1', COLUMNS: '100' }
  const { stdout, stderr } = await run(process.execPath, [ROTUNDA, ...words], { env: environment }).catch(
    (failed: { stdout: string; stderr: string }) => failed,
  )
  return { command: ['rotunda', ...words.map(quoted)].join(' '), output: stdout + stderr }
}

function quoted(word: string): string {
  return /^[\w./:=-]+$/.test(word) ? word : `'${word}'`
}

/** Reads and writes sessions at a varying rate. */
async function load(url: string, until: AbortSignal): Promise<void> {
  const client = await connect(url, { direct: false })
  const sessions = client.bucket<{ user: number; seen: string }>('sessions')
  for (let turn = 0; !until.aborted; turn++) {
    const reads = 2 + Math.round(2 * Math.sin(turn / 400))
    const calls = Array.from({ length: reads }, (_, i) => sessions.get(`s${(turn * 7 + i) % SESSIONS}`))
    const write = sessions.set(`s${(turn * 13) % SESSIONS}`, { user: turn, seen: 'x'.repeat(500) })
    await Promise.allSettled([...calls, write])
    await sleep(10)
  }
  await client.close()
}

/** The data of a small shop. */
async function fill(url: string): Promise<void> {
  const client = await connect(url, { direct: false, timeoutMs: 30_000 })
  for (let order = 0; order < 60; order++)
    await client.documents('orders').set(`order-${1_001 + order}`, {
      status: ['paid', 'sent', 'open', 'paid', 'sent'][order % 5],
      customer: ['alice', 'bob', 'carol', 'dave'][order % 4],
      items: { milk: 1 + (order % 3), eggs: 6 },
      gift: order % 7 === 3,
      cents: 450 + 120 * (order % 3),
    })
  await fetch(`${url}/v1/buckets/orders/indexes/status`, { method: 'PUT' })
  await client.bucket('products').set('milk', { cents: 120 })
  await client.atomic('stock').create('milk', 40)
  await client.close()
}

/** On a busy machine requests time out, and the dashboard says so. A reload asks again. */
async function untilCalm(page: Page, wanted: RegExp): Promise<void> {
  for (let looks = 1; ; looks++) {
    const text = await page.read<string>("document.body?.innerText ?? ''")
    if (wanted.test(text) && !/What to do|cannot be|building/.test(text)) return
    if (text.includes('Search the rest'))
      await page.run("document.querySelector('#conflicts button').click()")
    if (looks % 40 === 0) await page.send('Page.reload')
    await sleep(500)
  }
}

async function photograph(page: Page, name: keyof typeof SIZES, theme: 'light' | 'dark'): Promise<void> {
  await page.send('Emulation.setDeviceMetricsOverride', {
    ...SIZES[name],
    deviceScaleFactor: 1,
    mobile: false,
  })
  await page.send('Emulation.setEmulatedMedia', {
    features: [{ name: 'prefers-color-scheme', value: theme }],
  })
  await sleep(2_000)
  await untilCalm(page, CALM[name])
  const clip = { x: 0, y: 0, ...SIZES[name], scale: 1 }
  const { data } = await page.send<{ data: string }>('Page.captureScreenshot', { format: 'png', clip })
  save(`${name}-${theme}.png`, Buffer.from(data, 'base64'))
}

function save(file: string, picture: Buffer): void {
  writeFileSync(new URL(file, pictures), picture)
  printRow([file, `${picture.length}`])
}

const given = options(
  {
    port: option.whole(7_400, 'the port of the first node', 1, 65_000),
    seconds: option.real(10, 'of waiting before the pictures are taken'),
  },
  { seconds: 0 },
)
const pictures = manualFolder('pictures/')
const name = browserName()
if (name === undefined) throw new Missing('no chromium on the PATH: apt-get install chromium')
const ports = isSmoke ? undefined : [0, 1, 2, 100, 101, 102].map((more) => given.port + more)
const cluster = await Cluster.start({ ports })
const ended = new AbortController()
const url = cluster.urls[0]!
await fill(url)
const browser = await Browser.start(name, atEnd)
await sleep(given.seconds * 1_000)
const page = await browser.open(url)
await page.send('Emulation.setScrollbarsHidden', { hidden: true })
printTable('Pictures', ['file', 'bytes'])
await photograph(page, 'page', 'light')
await page.run("location.hash = '#/data/orders/order-1004'")
for (const theme of ['light', 'dark'] as const) await photograph(page, 'data', theme)
const loaded = load(url, ended.signal)
const session = [
  await typed(url, 'put', 'carts', 'alice', 'milk, eggs'),
  await typed(url, 'put', 'carts', 'alice', 'milk, bread', '--replace=false'),
  await typed(url, 'get', 'carts', 'alice'),
  await typed(url, 'explain', 'carts', 'alice'),
  await typed(url, 'put', 'carts', 'alice', 'milk, eggs, bread'),
]
await cluster.killNode(2)
await sleep(NOTICED_MS)
session.push(await typed(url, 'doctor'))
save('terminal.svg', Buffer.from(terminalPicture(session, 'A conflict, and a node that is down')))
ended.abort()
await loaded
