/** The page for operators in a real browser: what it says while members go and come. Without Chromium it says so and does not run. */
import { join } from 'node:path'
import test from 'ava'
import { Browser, browserName, type Page } from '../model/browser.js'
import { TestCluster } from './cluster.js'
import { rotunda } from './run.js'
import { until } from './until.js'

const CHROMIUM = browserName()
const inChromium = CHROMIUM === undefined ? test.skip : test.serial

function untilText(page: Page, selector: string, wanted: RegExp, timeoutMs?: number): Promise<void> {
  const text = `document.querySelector(${JSON.stringify(selector)})?.innerText ?? ''`
  return until(`${selector} says ${wanted}`, async () => wanted.test(await page.run<string>(text)), timeoutMs)
}

inChromium(
  'it shows members that go and come, and goes on elsewhere when its own node is gone (needs Chromium)',
  async (t) => {
    const cluster = await TestCluster.prepare(t, { nodes: 4, flags: ['--engine', 'memory'] })
    const [n1, n2, n3, n4] = cluster.nodes as [(typeof cluster.nodes)[0], ...typeof cluster.nodes]
    for (const node of [n1, n2!, n3!]) {
      node.launch()
      await node.untilReady()
    }
    const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
    const page = await browser.open(n1.url)
    await untilText(page, 'h1', /^All is well/)
    t.is(await page.run("document.querySelectorAll('.members tbody tr').length"), 3)

    await n3!.kill()
    await untilText(page, 'h1', /^n3 has been away for \d+ s/)
    await untilText(page, '.verdict', /Clients go on: each key has at least 2 of its 3 copies/)
    n3!.launch()
    await untilText(page, 'h1', /^All is well/)

    n4!.launch()
    await untilText(page, '.members', /n4/)
    await untilText(page, 'h1', /^All is well/)

    await n1.kill()
    await untilText(page, 'h1', /^n1 has not answered since \d\d:\d\d:\d\d/)
    await untilText(page, 'header', /as n[234] sees it/)
    await untilText(page, 'h1', /^n1 has been away/)
  },
)

/** Presses the first button that says so. */
async function press(page: Page, words: string): Promise<void> {
  const find = `[...document.querySelectorAll('button')].find((button) => button.innerText.startsWith(${JSON.stringify(words)}))`
  await until(`there is a button ${words}`, () => page.run(`${find} !== undefined`))
  await page.run(`${find}.click()`)
}

function type(page: Page, selector: string, text: string): Promise<void> {
  return page.run(
    `void (document.querySelector(${JSON.stringify(selector)}).value = ${JSON.stringify(text)})`,
  )
}

inChromium(
  'with tokens it shows nothing without one; then versions are merged and members changed by it (needs Chromium)',
  async (t) => {
    const flags = ['--engine', 'memory', '--require-auth']
    const { nodes, directory } = await TestCluster.prepare(t, { nodes: 1, flags })
    const node = nodes[0]!
    node.launch()
    await node.untilReady()
    const secret = join(directory, 'secret')
    const made = await rotunda([
      'token',
      'create',
      'root',
      '--scope',
      'admin',
      '--secret-file',
      secret,
      '--url',
      node.url,
    ])
    const token = made.stdout.toString().trim()
    const headers = {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
      'rotunda-meta-by': 'Eve',
    }
    const path = '/v1/kv/carts/%3Cimg%20src%3Dx%3E'
    const expiresAt = '2099-01-31T12:00:00.000Z'
    for (const body of ['{"milk":10000000000000000001}', '{"note":"<img src=x>"}'])
      await node.request('PUT', `${path}?expiresAt=${expiresAt}`, { headers, body })

    const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
    const page = await browser.open(node.url)
    await untilText(page, 'h1', /^Sign in/)
    await type(page, '#token', `rotunda_${'x'.repeat(43)}`)
    await press(page, 'Show')
    await untilText(page, '#token-note', /unknown, was revoked, or has ended/)
    t.is(await page.run("document.querySelectorAll('section').length"), 0)
    await type(page, '#token', token)
    await press(page, 'Show')
    await untilText(page, '.members', /n1/)

    await untilText(page, '#buckets', /Search (again|the rest)/)
    await press(page, 'Search')
    await untilText(page, '#verdict', /1 key has siblings/)
    await untilText(page, '#buckets', /1 conflict in carts\s+<img src=x>/)
    await type(page, '#look-up-bucket', 'carts')
    await press(page, 'Look up')
    await untilText(page, '#keys', /<img src=x>/)
    await press(page, '<img src=x>')
    await untilText(page, '#keys', /has 2 siblings[\s\S]*"milk": 10000000000000000001[\s\S]*"<img src=x>"/)
    t.is(await page.run('document.images.length'), 0)
    await press(page, 'Merge by hand')
    await type(page, 'textarea', '{ "milk": 10000000000000000001, ')
    await press(page, 'Write')
    await untilText(page, '#keys', /This is no JSON any more/)
    await type(page, 'textarea', '{ "milk": 10000000000000000001, "note": "" }')
    await press(page, 'Write')
    await untilText(page, '#keys', /Written\.[\s\S]*has one value/)
    await untilText(page, '#buckets', /No conflicts\./)
    const merged = await node.request('GET', path, { headers })
    t.is(merged.body.toString(), '{"milk":10000000000000000001,"note":""}')
    t.like(merged.headers, { 'content-type': 'application/json', 'rotunda-meta-by': 'Eve' })
    t.is(merged.headers['rotunda-expires'], expiresAt)
    await untilText(page, '#keys', /expires 2099-01-31 12:00:00 UTC/)

    await page.run("void (change.value = 'weight', change.dispatchEvent(new Event('change')))")
    await type(page, '#weight-weight', '2')
    await press(page, 'Show the plan')
    await press(page, 'Give n1 the weight 2')
    await untilText(page, '#changes', /Recorded/)
    await untilText(page, '.members', /weight 2/)
  },
)

inChromium(
  'a member with two processes is one line, which names the process that is silent (needs Chromium)',
  async (t) => {
    const { nodes } = await TestCluster.prepare(t, {
      nodes: 1,
      flags: ['--engine', 'memory', '--cores', '2'],
    })
    const node = nodes[0]!
    node.launch()
    await node.untilReady()
    const second = (): number => {
      const ready = node.lines.findLast((line) => line.includes('"node":"n1/2","event":"ready"'))
      return ready === undefined ? 0 : (JSON.parse(ready) as { pid: number }).pid
    }
    await until('it has a second process', async () => second() > 0)
    const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
    const page = await browser.open(node.url)
    await untilText(page, '.members tbody', /^n1[\s\S]*up\s+256/)
    t.is(await page.run("document.querySelectorAll('.members tbody tr').length"), 1)

    process.kill(second(), 'SIGSTOP')
    await untilText(page, '.members tbody', /^n1[\s\S]*n1\/2 (silent|away) for \d+ s/)
    process.kill(second(), 'SIGCONT')
    await untilText(page, 'h1', /^All is well/)
  },
)
