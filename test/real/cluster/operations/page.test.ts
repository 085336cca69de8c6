/** The page for operators in a real browser: what it says while members go and come. Without Chromium it says so and does not run. */
import { join } from 'node:path'
import test from 'ava'
import { Browser, browserName, type Page } from '../../../support/model/browser.js'
import { onPosix } from '../../../support/on-posix.js'
import { TestCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'

const CHROMIUM = browserName()
const inChromium = CHROMIUM === undefined ? test.skip : onPosix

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
    await untilText(page, 'h1', /^n3 has been unreachable for \d+ s/)
    await untilText(page, '.verdict', /Clients are served: each key has at least 2 of its 3 copies/)
    n3!.launch()
    await untilText(page, 'h1', /^All is well/)

    n4!.launch()
    await untilText(page, '.members', /n4/)
    await untilText(page, 'h1', /^All is well/)

    await n1.kill()
    await untilText(page, 'h1', /^n1 has not answered since \d\d:\d\d:\d\d/)
    await untilText(page, 'header', /as n[234] sees it/)
    await untilText(page, 'h1', /^n1 has been unreachable/)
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
    const asOwner = ['--secret-file', secret, '--url', node.url]
    const made = await rotunda(['token', 'create', 'root', '--scope', 'admin', ...asOwner])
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
    await untilText(page, '#token-note', /unknown, was revoked, or has expired/)
    t.is(await page.run("document.querySelectorAll('section').length"), 0)
    await type(page, '#token', token)
    await press(page, 'Show')
    await untilText(page, '.members', /n1/)

    await untilText(page, '#activity', /token root from 127\.0\.0\.1.*\s2\s+\d+ B\s+carts\s+<img src=x>/s)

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
    await untilText(page, '#keys', /The value was JSON/)
    await type(page, 'textarea', '{ "milk": 10000000000000000001, "note": "" }')
    await press(page, 'Write')
    await untilText(page, '#keys', /Written at [\s\S]*has one value/)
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

    await node.request('POST', '/v1/tokens/revoke', { headers, body: '{"token":"root"}' })
    await untilText(page, 'h1', /^Sign in/)
    t.is(await page.run("document.querySelectorAll('section').length"), 0)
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

    await until('it counts the reads at the second process', async () => {
      await node.request('GET', '/2/v1/kv/carts/alice')
      return /reads\s+[1-9]/.test(await page.run("document.querySelector('#traffic').innerText"))
    })

    process.kill(second(), 'SIGSTOP')
    await untilText(page, '.members tbody', /^n1[\s\S]*n1\/2 (silent|down) for \d+ s/)
    process.kill(second(), 'SIGCONT')
    await untilText(page, 'h1', /^All is well/)
  },
)

/** Collects what the page sends from now on: the URLs of requests, and the frames of its WebSocket. */
async function sentBy(page: Page): Promise<string[]> {
  const sent: string[] = []
  page.on<{ request: { url: string } }>('Network.requestWillBeSent', ({ request }) => sent.push(request.url))
  page.on<{ response: { payloadData: string } }>('Network.webSocketFrameSent', ({ response }) =>
    sent.push(Buffer.from(response.payloadData, 'base64').toString('latin1')),
  )
  await page.send('Network.enable')
  return sent
}

inChromium('keys change on screen without polling, and an edit survives that (needs Chromium)', async (t) => {
  const { nodes } = await TestCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
  const node = nodes[0]!
  const path = '/v1/kv/carts/alice'
  const write = async (method: 'PUT' | 'DELETE', body = '', query = '') => {
    const context = (await node.request('GET', path)).headers['rotunda-context']
    const headers = context === undefined ? {} : { 'rotunda-context': `${context}` }
    t.is((await node.request(method, path + query, { headers, ...(body && { body }) })).status, 204)
  }
  const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
  const page = await browser.open(`${node.url}/#carts`)
  const sent = await sentBy(page)
  await untilText(page, '#keys', /has no keys[\s\S]*as they happen/)
  await write('PUT', 'milk')
  await press(page, 'alice')
  await untilText(page, '#keys', /has one value[\s\S]*milk[\s\S]*as they happen/)

  await press(page, 'Edit')
  await type(page, 'textarea', 'milk, tea')
  await node.request('PUT', path, { body: 'eggs' })
  await untilText(page, '#keys', /has 2 siblings[\s\S]*has changed since you began[\s\S]*eggs/)
  await untilText(page, '.replicas', /n1\s+owner\s+A\s*B/)
  t.true(await page.run("document.querySelector('.action .main').disabled"))
  await write('DELETE')
  await untilText(page, '#keys', /holds nothing any more[\s\S]*was deleted or has expired since you began/)
  await write('PUT', 'rice')
  await untilText(page, '#keys', /has one value[\s\S]*rice/)
  t.true(await page.run("document.activeElement.value === 'milk, tea'"))
  await press(page, 'Continue from')

  // A hidden tab does not watch, so only the read before the write can notice this.
  await browser.open('about:blank')
  await until('it is hidden', () => page.run('document.hidden'))
  await write('PUT', 'salt')
  await press(page, 'Write')
  await untilText(page, '#keys', /Another client changed the key first[\s\S]*rice/)
  await page.send('Page.bringToFront')
  await untilText(page, '#keys', /has one value[\s\S]*salt/)
  await press(page, 'Continue from')
  await press(page, 'Write')
  await untilText(page, '#keys', /Written at[\s\S]*has one value[\s\S]*milk, tea/)
  await write('PUT', 'fish', '?ttl=2')
  await untilText(page, '#keys', /fish/)
  await untilText(page, '#keys', /holds nothing any more/)
  for (const count of [1, 2]) {
    const change = { headers: { 'content-type': 'application/json' }, body: '{"increment":{"milk":1}}' }
    await node.request('PATCH', path, change)
    await untilText(page, '#keys', new RegExp(`has one value[^]*application/json[^]*"milk": ${count}`))
  }

  const tick = async () => {
    const time = "document.querySelector('.time').innerText"
    const before = await page.run(time)
    await until('the node pushes its state', async () => (await page.run(time)) !== before)
  }
  // After two quick changes the page pauses, and then reads the key once more.
  for (let ticks = 0; ticks < 3; ticks++) await tick()
  sent.length = 0
  await tick()
  await tick()
  // The panels of disk space and of callers ask at intervals, whatever the key browser shows.
  t.deepEqual(
    sent.filter((what) => !/ping|\/v1\/cluster\/(usage|activity)/.test(what)),
    [],
  )
})

inChromium(
  'seven windows share a stream, a hidden tab has none, and a silent node shows (needs Chromium)',
  async (t) => {
    const { nodes } = await TestCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
    const node = nodes[0]!
    const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
    const pages: Page[] = []
    while (pages.length < 7) {
      const page = await browser.open(node.url)
      // Keeps a tab visible behind others.
      await page.send('Emulation.setFocusEmulationEnabled', { enabled: true })
      await untilText(page, 'h1', /^All is well/)
      pages.push(page)
    }
    const [first, last] = [pages[0]!, pages.at(-1)!]
    t.false(await first.run('document.hidden'))

    // The last one holds the stream.
    await last.send('Emulation.setFocusEmulationEnabled', { enabled: false })
    await browser.open('about:blank')
    await until('it is hidden', () => last.run('document.hidden'))
    await node.request('POST', '/v1/cluster/weight', { body: '{"member":"n1","weight":2}' })
    for (const page of pages.slice(0, -1)) await untilText(page, '.members', /weight 2/)
    t.notRegex(await last.run("document.querySelector('.members').textContent"), /weight 2/)
    await last.send('Page.bringToFront')
    await untilText(last, '.members', /weight 2/)

    process.kill(node.pid, 'SIGSTOP')
    await untilText(first, 'h1', /^n1 has not answered since/)
    process.kill(node.pid, 'SIGCONT')
    await untilText(first, 'h1', /^All is well/)
  },
)

inChromium('an atomic key is found, edited under its version, and deleted (needs Chromium)', async (t) => {
  const { nodes } = await TestCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
  const node = nodes[0]!
  const path = '/v1/atomic/hits/alice'
  const { headers } = await node.request('POST', `${path}?increment=41&ttl=3600`)
  await node.request('PUT', '/v1/kv/hits/alice', { body: 'plain' })
  const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
  const page = await browser.open(node.url)
  await press(page, 'hits (atomic)')
  await press(page, 'alice')
  await untilText(
    page,
    '#keys',
    new RegExp(
      `atomic key hits/alice[\\s\\S]*A\\s+2 B\\w*, version ${JSON.parse(`${headers.etag}`)}, expires`,
    ),
  )
  t.is(await page.run('location.hash'), '#hits/alice?atomic')

  await press(page, 'Edit')
  await type(page, 'textarea', '7')
  await node.request('POST', `${path}?increment=1`)
  await untilText(page, '#keys', /has changed since you began[\s\S]*42/)
  t.notRegex(await page.run("document.querySelector('#keys').innerText"), /Write anyway/)
  await press(page, 'Continue from')
  await press(page, 'Write')
  await untilText(page, '#keys', /Written at/)
  const edited = await node.request('GET', path)
  t.deepEqual([`${edited.body}`, edited.headers['rotunda-expires']], ['7', headers['rotunda-expires']])

  await untilText(page, '.version pre', /^7$/)
  await press(page, 'Delete the key')
  await press(page, 'Delete it')
  await untilText(page, '#keys', /holds nothing any more/)
  await page.run("document.querySelector('#look-up-atomic').click()")
  await press(page, 'Look up')
  await untilText(page, '#keys', /has one value[\s\S]*plain/)
})

inChromium('the list of keys takes a range or a query, and shows values (needs Chromium)', async (t) => {
  const { nodes } = await TestCluster.prepare(t, { nodes: 1, flags: ['--engine', 'memory'] })
  const node = nodes[0]!
  node.launch()
  await node.untilReady()
  for (const key of 'abcd')
    await fetch(`${node.url}/v1/kv/orders/${key}`, { method: 'PUT', body: `of ${key}` })
  const browser = await Browser.start(CHROMIUM!, (end) => t.teardown(end))
  const page = await browser.open(`${node.url}/#orders`)
  await untilText(page, '.looked-up .keys', /^a\s+b\s+c\s+d$/)
  await type(page, '.range [name=start]', 'b')
  await type(page, '.range [name=end]', 'd')
  await page.run("for (const box of document.querySelectorAll('.range [type=checkbox]')) box.click()")
  await press(page, 'List')
  await untilText(page, '.looked-up .keys', /^c\s*of c\s+b\s*of b$/)
  await type(page, '.range [name=prefix]', 'x')
  await press(page, 'List')
  await untilText(page, '.looked-up', /has no keys in this range/)

  for (const [key, status] of Object.entries({ x: 'paid', y: 'open', z: 7, 'acme/1': 'new' }))
    await fetch(`${node.url}/v1/kv/shop/${encodeURIComponent(key)}`, {
      method: 'PUT',
      body: JSON.stringify({ status }),
    })
  for (const grouped of [false, true])
    await fetch(`${node.url}/v1/buckets/shop/indexes/status?grouped=${grouped}`, { method: 'PUT' })
  await type(page, '#look-up-bucket', 'shop')
  await press(page, 'Look up')
  await untilText(page, '#query', /status/)
  await type(page, '#query select', 'status')
  for (const [term, shown] of Object.entries({ paid: /^x\s+Ch/, 7: /^z\s+Ch/, '"7"': /no matching keys/ })) {
    await type(page, '#query [name=equals]', term)
    await press(page, 'List')
    await untilText(page, '.looked-up', shown)
  }
  await type(page, '#query select', '.status')
  await type(page, '#query [name=equals]', '')
  await type(page, '.range [name=prefix]', 'acme/')
  await press(page, 'List')
  await untilText(page, '.looked-up', /^acme\/1\s+Ch/)
  t.pass()
})
