/** The client library in a real browser, against three real nodes of which one is killed. Skipped without Chromium. */
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { delimiter, join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { startBrowser } from '../../../../support/model/browser-process.js'
import { bundleClient } from '../../../../support/model/client-bundle.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { scratchFolder } from '../../../../support/scratch.js'

const NAMES = ['chromium', 'chromium-browser', 'google-chrome']
const CHROMIUM = (process.env.PATH ?? '')
  .split(delimiter)
  .flatMap((folder) => NAMES.map((name) => join(folder, name)))
  .find((file) => existsSync(file))

/** The page's script. It sends its result to the server that it came from. */
const SCRIPT = `
const { connect, open, union } = await import('/client.js')
const urls = await (await fetch('/nodes')).json()
const say = (result) => fetch('/result', { method: 'POST', body: JSON.stringify(result) })
try {
  const db = await connect(urls)
  const carts = db.bucket('carts', { merge: union })
  await carts.set('alice', ['milk'])
  await carts.update('alice', (cart) => [...cart, 'bread'])
  // With the same URLs in each order, one watch by HTTP is on the node that is killed.
  const others = urls.map((_, turn) => open([...urls.slice(turn), ...urls.slice(0, turn)], { transport: 'http' }))
  const watches = [db, ...others].map((client) => client.bucket('numbers').watch({ initial: false }))
  await Promise.all(watches.map((watch) => watch.next()))
  await fetch('/kill', { method: 'POST' })
  const numbers = Array.from({ length: 200 }, (_, index) => 'k' + index)
  // The browser, the nodes and other tests share the cores.
  const patiently = { timeoutMs: 60000 }
  await Promise.all(numbers.map((key) => db.bucket('numbers').set(key, key, patiently)))
  const read = await db.bucket('numbers').getMany(numbers, patiently)
  const keys = []
  for await (const key of db.bucket('numbers').keys()) keys.push(key)
  const { value } = await carts.get('alice')
  const watched = await Promise.all(watches.map(async (watch) => {
    const seen = new Set()
    for await (const { key, value } of watch) if (value && value === key && seen.add(key).size === 200) break
    return seen.size
  }))
  // All of the HTTP transport, with a token, which makes each request need a preflight.
  const byHttp = await connect(urls, { transport: 'http', token: 'unused' })
  const notes = byHttp.bucket('notes', { merge: union })
  const mirror = await notes.mirror()
  for (const text of ['a', 'b']) await notes.put('k', [text], { context: null, ttlMs: 600000 })
  const note = await notes.update('k', (texts) => [...texts, 'c'])
  const http = [note.value, 'expiresAt' in await notes.get('k'), await notes.touch('k', { ttlMs: 700000 })]
  while (mirror.get('k')?.length !== 3) await new Promise((resolve) => mirror.subscribe(resolve))
  http.push((await notes.keys().next()).value, await notes.clear(), (await notes.get('k')).found)
  http.push(await notes.get('k', { r: 9 }).catch(({ code }) => code))
  await notes.delete('k')
  await db.bucket('long').set('k', 'x'.repeat(500000))
  http.push((await db.bucket('long').get('k')).value.length)
  await db.close()
  await say({ value, http, watched, read: read.filter(({ value }, index) => value === numbers[index]).length, keys: keys.length })
} catch (error) {
  await say({ code: error.code, message: error.message, stack: error.stack })
}`

class Page {
  readonly #answers: Readonly<Record<string, () => Promise<string> | string>>
  readonly #server = createServer((request, response) => {
    let body = ''
    request.on('data', (part) => {
      body += part
    })
    request.on('end', async () => {
      if (request.url === '/result') this.#told(JSON.parse(body))
      const answer = await this.#answers[request.url!]?.()
      response.setHeader('Content-Type', request.url === '/client.js' ? 'text/javascript' : 'text/html')
      response.end(answer)
    })
  })
  #told: (result: unknown) => void = () => {}

  constructor(answers: Readonly<Record<string, () => Promise<string> | string>>) {
    this.#answers = answers
  }

  async listen(t: ExecutionContext): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
    t.teardown(() => this.#server.close())
    return (this.#server.address() as AddressInfo).port
  }

  /** Opens the page in a browser of its own and resolves with what its script says. */
  async result(t: ExecutionContext, url: string): Promise<unknown> {
    const flags = ['--headless', '--no-sandbox', '--disable-gpu', '--no-first-run', url]
    const browser = startBrowser(CHROMIUM!, flags, 'ignore')
    t.teardown(() => browser.end())
    return await Promise.race([
      new Promise((resolve) => {
        this.#told = resolve
      }),
      browser.ended.then((code) => `the browser ended (${code})`),
    ])
  }
}

const inChromium = CHROMIUM === undefined ? test.skip : test.serial

inChromium(
  'pages of allowed origins use and watch a cluster, also when a node is killed; others may not (needs Chromium)',
  async (t) => {
    const folder = scratchFolder(t)
    const { text } = bundleClient(join(folder, 'client.js'))
    const page = new Page({
      '/': () => `<!doctype html><script type="module">${SCRIPT}</script>`,
      '/client.js': () => text,
      '/nodes': () => JSON.stringify(cluster.nodes.map(({ url }) => url)),
      '/kill': async () => {
        await cluster.nodes[2]!.kill()
        return ''
      },
    })
    const port = await page.listen(t)
    // Browsers resolve any name under localhost to this host, but nodes do not.
    const cluster: ProcessCluster = await ProcessCluster.start(t, {
      flags: ['--allow-origin', `http://shop.localhost:${port}`],
    })
    t.like(await page.result(t, `http://other.localhost:${port}`), { code: 'UNREACHABLE' })
    t.deepEqual(await page.result(t, `http://shop.localhost:${port}`), {
      value: ['milk', 'bread'],
      http: [['a', 'b', 'c'], true, true, 'k', 1, false, 'BAD_PARAM', 500_000],
      watched: [200, 200, 200, 200],
      read: 200,
      keys: 200,
    })
  },
)
