/** The list in examples/board: its page in two browsers while nodes die, and its server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isPortFree } from '../../../../src/assembly/listen.js'
import { connect } from '../../../../src/client/node.js'
import { Browser, browserName, type Page } from '../../../support/model/browser.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { until } from '../../../support/processes/until.js'
import { started } from './started.js'

const MARKUP = '<img src=x onerror=alert(1)>'
const FIRST_TEXT = '#items .text'

const element = (selector: string): string => `document.querySelector('${selector}')`
const click = (page: Page, selector: string): Promise<void> => page.run(`${element(selector)}.click()`)

/** Replaces the text of a field, and leaves the focus in it. */
async function type(page: Page, selector: string, text: string): Promise<void> {
  await page.run(`${element(selector)}.focus(), ${element(selector)}.select()`)
  await page.send('Input.insertText', { text })
}

async function enter(page: Page): Promise<void> {
  await page.send('Input.dispatchKeyEvent', { type: 'keyDown', key: 'Enter', text: '\r' })
}

async function add(page: Page, text: string): Promise<void> {
  await type(page, 'form input', text)
  await enter(page)
}

/** Waits until each page lists these items. One that is ticked begins with `+`. */
async function see(pages: readonly Page[], ...items: string[]): Promise<void> {
  const shown = `[...document.querySelectorAll('#items li')]
    .map(({ children: [done, text] }) => (done.checked ? '+' : '') + text.value).join()`
  for (const page of pages)
    await until(`a page lists ${items}`, async () => (await page.run(shown)) === String(items))
}

const seeNext = (page: Page, ...items: string[]): Promise<void> =>
  until(
    `${items} are next`,
    async () => (await page.run(`${element('#next-up')}.textContent`)) === `Next up: ${items.join(', ')}`,
  )

const meet = (page: Page, count: number): Promise<void> =>
  until(`${count} are here`, () => page.run(`document.querySelectorAll('#people li').length === ${count}`))

async function press(page: Page, node: string, state: 'up' | 'down'): Promise<void> {
  await click(page, `#${node} button`)
  await until(`${node} is ${state}`, () => page.run(`${element(`#${node}.${state}`)} !== null`))
}

async function refuseStrangers(port: number): Promise<void> {
  const statusOf = async (method: string, path: string, headers: Record<string, string>) => {
    const sent = request({ host: '127.0.0.1', port, method, path, headers }).end()
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    return response.resume().statusCode
  }
  const kill = '/nodes/n1/kill'
  const foreign = `shop.example:${port}`
  assert.equal(await statusOf('POST', kill, { origin: 'http://shop.example' }), 403)
  assert.equal(await statusOf('POST', kill, { origin: `http://${foreign}`, host: foreign }), 403)
  assert.equal(await statusOf('POST', kill, {}), 403)
  assert.equal(await statusOf('GET', kill, {}), 404)
  assert.equal(await statusOf('GET', '/../server.js', {}), 404)
  assert.equal(await isPortFree('127.0.0.1', port + 1), false)
}

/** A program renames an item through one node, and at the same moment ticks it through another. */
async function editAtOnce(port: number): Promise<void> {
  const clients = await Promise.all(
    [1, 2].map((node) => connect(`http://127.0.0.1:${port + node}`, { direct: false })),
  )
  const [one, other] = clients.map((db) => db.documents('items'))
  await one!.change('z', { set: { text: 'tea', done: false } })
  await Promise.all([
    one!.change('z', { set: { text: 'green tea' } }),
    other!.change('z', { set: { done: true } }),
  ])
  await Promise.all(clients.map((db) => db.close()))
}

async function useInTwoBrowsers(t: TestContext, port: number): Promise<void> {
  const name = browserName()
  if (name === undefined) return t.skip('not run: there is no Chromium')
  const open = async () => {
    const page = await (await Browser.start(name, (end) => t.after(end))).open(`http://localhost:${port}`)
    await page.send('Emulation.setFocusEmulationEnabled', { enabled: true })
    return page
  }
  const both = await Promise.all([open(), open()])
  const [anna, ben] = both
  for (const page of both) await meet(page, 2)
  await add(anna, 'milk')
  await see(both, 'milk')
  await add(ben, MARKUP)
  await see(both, 'milk', MARKUP)

  // Each node dies once, so the one that serves a watch does. Its return restarts the watches.
  await type(anna, FIRST_TEXT, 'oat mi')
  await anna.run(`window.removed = 0
    new MutationObserver((all) => { for (const one of all) removed += one.removedNodes.length })
      .observe(${element('#items')}, { childList: true })`)
  const others = [MARKUP]
  const db = await connect(
    [1, 2, 3].map((node) => `http://127.0.0.1:${port + node}`),
    { timeoutMs: 30_000 },
  )
  t.after(() => db.close())
  const items = db.documents('items')
  for (const node of ['n1', 'n2', 'n3']) {
    await press(ben, node, 'down')
    assert.ok(await isPortFree('127.0.0.1', port + Number(node[1])), `${node} has ended`)
    others.push(`without ${node}`)
    await add(ben, others.at(-1)!)
    await see([anna], 'oat mi', ...others)
    // The window is full from the first round on. An older item pushes the last one out, and its removal brings that back.
    await seeNext(anna, 'milk', MARKUP, 'without n1')
    await items.set('0', { text: node, done: false })
    await seeNext(anna, node, 'milk', MARKUP)
    await see([anna], node, 'oat mi', ...others)
    await items.delete('0')
    await see([anna], 'oat mi', ...others)
    await seeNext(anna, 'milk', MARKUP, 'without n1')
    await press(ben, node, 'up')
  }
  await see([ben], 'milk', ...others)
  await click(ben, '#items .done')
  await see([anna], '+oat mi', ...others)
  await seeNext(anna, ...others.slice(0, 3))
  assert.equal(await anna.run('removed'), 3, 'only the three older items were removed')
  await anna.send('Input.insertText', { text: 'lk' })
  await enter(anna)
  await see(both, '+oat milk', ...others)

  // An edit outlives a removal that happens while it is typed.
  await type(anna, FIRST_TEXT, 'soy milk')
  await click(ben, '#items button')
  await see([ben], ...others)
  await click(ben, '#items button')
  await see([anna], '+soy milk', ...others.slice(1))
  await enter(anna)
  await editAtOnce(port)
  await see(both, '+soy milk', ...others.slice(1), '+green tea')

  await ben.send('Page.navigate', { url: 'about:blank' })
  await meet(anna, 1)
}

test('the board', { timeout: 600_000 }, async (t) => {
  const [port] = (await freePorts(1)) as [number]
  const temporary = mkdtempSync(join(tmpdir(), 'rotunda-example-'))
  t.after(() => rmSync(temporary, { recursive: true, force: true }))
  const directories = () => readdirSync(temporary).filter((name) => name.startsWith('rotunda-'))

  await t.test('while it runs', async (t) => {
    await started(t, 'board', { PORT: String(port), TMPDIR: temporary }, /The board is at/)
    assert.equal(directories().length, 1)
    await t.test('only its own page may kill a node', () => refuseStrangers(port))
    await t.test('two browsers edit it while nodes die', (t) => useInTwoBrowsers(t, port))
  })
  await t.test('Ctrl-C leaves no node and no directory', async () => {
    for (let offset = 0; offset < 7; offset++) assert.ok(await isPortFree('127.0.0.1', port + offset))
    assert.deepEqual(directories(), [])
  })
})
